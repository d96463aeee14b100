-- Replaces a session's entry in its subject's index with the note of its ending; see ending.go.
-- KEYS[1]: the index.
-- ARGV: the sid, the note, how long to keep the note in ms, and how many notes to keep.
local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)
local ttl = tonumber(ARGV[3])
-- The first ending wins. Because this is the first write, a full Redis also accepts the others.
if redis.call('ZREM', KEYS[1], ARGV[1]) == 0 then return 0 end
redis.call('ZADD', KEYS[1], string.format('%.0f', -now), ARGV[2])
local surplus = redis.call('ZRANGE', KEYS[1], '-inf', '(0', 'BYSCORE', 'LIMIT', ARGV[4], 1)
if surplus[1] then redis.call('ZREM', KEYS[1], surplus[1]) end
if redis.call('PTTL', KEYS[1]) < ttl then redis.call('PEXPIRE', KEYS[1], ARGV[3]) end
return 1
