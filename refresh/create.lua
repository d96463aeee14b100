-- Stores a new session, without overwriting an existing record or tombstone.
-- KEYS[1]: the record. ARGV: record, expiry in ms.
local stored = redis.pcall('GET', KEYS[1])
-- The same call was delivered twice.
if stored == ARGV[1] then return 'stored' end
if stored then return 'occupied' end
redis.call('SET', KEYS[1], ARGV[1], 'PXAT', ARGV[2])
return 'stored'
