-- Repeats a revocation by raising a revoked-before time to its original value.
-- KEYS[1]: the revoked-before key. KEYS[2]: the owner's index, only for RepeatRevokeAll.
-- ARGV, in ms: the TTL, the original time and, only with KEYS[2], the tolerance.
-- Returns 1 if it raised the time, 0 if there was no need, and -1 if the time is invalid.
local clock = redis.call('TIME')
local now = tonumber(clock[1]) * 1000 + math.floor(tonumber(clock[2]) / 1000)
local ttl, at = tonumber(ARGV[1]), tonumber(ARGV[2])
if at > now + 3600000 then return -1 end -- it would block the owner's logins; see index.lua
local stored = redis.pcall('GET', KEYS[1])
local old = type(stored) == 'string' and string.find(stored, '^%d+$') and tonumber(stored) or 0
if old > now + 3600000 then old = 0 end -- repair it, as the original revocation did
if KEYS[2] then
  -- The TTL counts from the original time, and the key must outlive the index (see
  -- revokedbefore.lua). Write even an unchanged time, so that WAIT has a write to wait for.
  ttl = math.max(at + ttl - now, redis.call('PTTL', KEYS[2]))
  if ttl <= 0 then return 0 end
  if old >= at - tonumber(ARGV[3]) then at = old end
elseif old >= at then
  return 0
end
ttl = math.min(math.max(ttl, redis.call('PTTL', KEYS[1])), 9999999999999)
setevenfull(string.format('%.0f', math.max(old, at)), 'PX', string.format('%.0f', ttl))
return old < at and 1 or 0
