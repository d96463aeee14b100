-- Sets a revoked-before time to now, or to the start of the newest indexed session if later.
-- KEYS[1]: the revoked-before key. KEYS[2]: the owner's index. ARGV[1]: minimum TTL in ms.
-- Returns the new value and the previous one (or 0).
local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)
local at, stored = now, redis.pcall('GET', KEYS[1])
local old = type(stored) == 'string' and tonumber(stored) or 0
if not (old > 0 and old <= now + 3600000) then old = 0 end -- ignore implausible values
-- The value must strictly increase, because it identifies this revocation when counting.
if old >= now then at = old + 1 end
-- Also cover sessions that started after now: on another node's clock, before the clock was
-- set back, or one millisecond after a revoked-before time that was just set.
local newest = redis.pcall('ZRANGE', KEYS[2], string.format('%.0f', now + 3600000), '-inf', 'BYSCORE', 'REV', 'LIMIT', 0, 1, 'WITHSCORES')
at = math.max(at, math.ceil(tonumber(newest[2]) or 0))
-- The index expires with its last session, which may outlive new ones if the configuration
-- has changed. Cap the TTL, since SET would reject an absurd one.
local ttl = math.min(math.max(tonumber(ARGV[1]), redis.call('PTTL', KEYS[2])), 9999999999999)
setevenfull(string.format('%.0f', at), 'PX', string.format('%.0f', ttl))
return {string.format('%.0f', at), string.format('%.0f', old)}
