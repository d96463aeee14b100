package redisstate

// SetEvenIfFull is the source of setevenfull, a Lua function that lets revocations and
// refreshes run SET on KEYS[1] even when Redis is out of memory. Redis checks the memory limit
// only on a script's first write, so if the SET fails, the function performs a no-op write and
// tries again.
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
