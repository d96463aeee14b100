-- Revokes all sessions of an owner (a subject, a client or both) by setting its revoked-before
-- time. The new value is the current time or the start of the newest session in the index,
-- whichever is later.
-- KEYS[1]: the revoked-before key. KEYS[2]: the owner's index. ARGV[1]: minimum TTL in ms.
-- Returns the new value, the previous value (0 if there was none) and the TTL.
local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)
local at, stored = now, redis.pcall('GET', KEYS[1])
local old = type(stored) == 'string' and tonumber(stored) or 0
if not (old > 0 and old <= now + 3600000) then old = 0 end -- ignore implausible values
-- The value must strictly increase, because the caller uses it to identify this revocation
-- when it counts the revoked sessions.
if old >= now then at = old + 1 end
-- Also cover sessions whose start time is in the future. This happens if the start time came
-- from another node's clock, if the clock has since been set back, or if the start was moved to
-- one millisecond after a revoked-before time that had just been set.
local newest = redis.pcall('ZRANGE', KEYS[2], string.format('%.0f', now + 3600000), '-inf', 'BYSCORE', 'REV', 'LIMIT', 0, 1, 'WITHSCORES')
at = math.max(at, math.ceil(tonumber(newest[2]) or 0))
-- Keep the key for at least as long as the index, which expires with its last session. If the
-- configuration has changed, that session may outlive the minimum TTL. Cap the TTL, because SET
-- rejects values that are too large.
local ttl = math.min(math.max(tonumber(ARGV[1]), redis.call('PTTL', KEYS[2])), 9999999999999)
setevenfull(string.format('%.0f', at), 'PX', string.format('%.0f', ttl))
return {string.format('%.0f', at), string.format('%.0f', old), string.format('%.0f', ttl)}
