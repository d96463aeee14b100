-- Stores a new session, without overwriting an existing record or tombstone.
-- KEYS[1]: the session's key.
-- ARGV: the session record, and its expiry time in ms.
local stored = redis.pcall('GET', KEYS[1])
-- An identical record means that the same call was delivered twice.
if stored == ARGV[1] then return 'stored' end
if stored then return 'occupied' end
redis.call('SET', KEYS[1], ARGV[1], 'PXAT', ARGV[2])
return 'stored'
