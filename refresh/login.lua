-- Records a logout that an external identity provider reported. It advances the revoked-before
-- time of a name that identifies the login (see login.go). The time never moves backward.
-- KEYS[1]: the name's revoked-before key.
-- ARGV: the logout time and the key's TTL, both in ms.
local stored = tonumber(redis.call('GET', KEYS[1]) or 0) or 0
setevenfull(string.format('%.0f', math.max(stored, tonumber(ARGV[1]))), 'PX', ARGV[2])
return 1
