package redisstate

import "github.com/redis/go-redis/v9"

// A Redis that is out of memory must reject only new sessions. Revocations therefore ignore
// the limit, and so do the writes that traffic cannot enlarge: refreshes and key metadata.

// SetEvenIfFull is the source of setevenfull, a Lua function that runs SET on KEYS[1] even
// when Redis is out of memory. Redis checks the memory limit only on a script's first write,
// so if the SET fails, the function performs a no-op write and tries again. Any other reason
// to reject a write also applies to the second attempt.
//
// Because the no-op changes nothing, the SET is persisted as a single command. Two commands
// would be persisted as a transaction, and Redis 7 drops a transaction on restart if the
// default user is not allowed to run it.
const SetEvenIfFull = `local function setevenfull(...)
  local reply = redis.pcall('SET', KEYS[1], ...)
  if type(reply) == 'table' and reply.err then
    redis.pcall('ZREM', KEYS[1], '')
    redis.call('SET', KEYS[1], ...)
  end
end
`

// hashEvenIfFull starts a script that writes to the hash at KEYS[1]. It is a no-op write, as
// in SetEvenIfFull.
const hashEvenIfFull = `redis.call('HDEL', KEYS[1], '')
`

// These scripts run SET and HSET on KEYS[1] even when Redis is out of memory.
var (
	setScript  = redis.NewScript(SetEvenIfFull + `setevenfull(unpack(ARGV)) return 1`)
	hsetScript = redis.NewScript(hashEvenIfFull + `return redis.call('HSET', KEYS[1], unpack(ARGV))`)
)
