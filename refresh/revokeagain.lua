-- Revokes a session again if its record has returned, and then returns 1. A missing record
-- needs no tombstone, and is normal once the tombstone has expired.
-- KEYS[1]: the session's key.
-- ARGV[3]: the tombstone's TTL in ms. ARGV[4]: the tombstone.
local stored = redis.pcall('GET', KEYS[1])
if type(stored) ~= 'string' or string.sub(stored, 1, 2) == '1r' then return 0 end
setevenfull(ARGV[4], 'PX', ARGV[3])
return 1
