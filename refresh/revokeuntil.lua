-- Raises a revoked-before time to a given value. The time never moves backward.
-- KEYS[1]: the revoked-before key.
-- ARGV, in ms: the TTL and the time.
-- Returns 1 if it raised the time, and 0 if there was no need.
local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)
local ttl, at = tonumber(ARGV[1]), tonumber(ARGV[2])
local stored = redis.pcall('GET', KEYS[1])
local old = type(stored) == 'string' and string.find(stored, '^%d+$') and tonumber(stored) or 0
if old > math.max(now + 3600000, at) then old = 0 end -- it would block logins; see index.lua
if old >= at then return 0 end
ttl = math.min(math.max(ttl, redis.call('PTTL', KEYS[1])), 9999999999999)
setevenfull(string.format('%.0f', at), 'PX', string.format('%.0f', ttl))
return 1
