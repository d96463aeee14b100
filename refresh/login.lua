-- Advances the logout time for a login name. The time never moves backward.
-- KEYS[1]: the name's revoked-before key. ARGV: time, TTL, both in ms.
local stored = tonumber(redis.call('GET', KEYS[1]) or 0) or 0
setevenfull(string.format('%.0f', math.max(stored, tonumber(ARGV[1]))), 'PX', ARGV[2])
return 1
