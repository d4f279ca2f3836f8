-- Extends several holds, each independently. It never revives or shortens one.
--
-- KEYS  the locks, their queues, the fence counter
-- ARGV  the value of each hold; the greatest token issued under them; TTL in ms
-- Returns "held" if all are held, or else for each lock {"held"}, {"gone"} or {"taken"}
local n, counter = (#KEYS - 1) / 2, KEYS[#KEYS]
local fence, ttl = ARGV[n + 1], ARGV[n + 2]
local lock, queue
-- include remember.lua
-- include common.lua

local replies, held = {}, 0
for i = 1, n do
  lock = KEYS[i]
  local value = ARGV[i]

  -- Nearly always the caller is the only holder, and one GET shows it.
  local state = try('GET', lock) == value and { value = value } or readLock()
  if isHolder(value, state) then
    extendHolder(value, state, ttl)
    replies[i], held = { 'held' }, held + 1
  else
    replies[i] = { lossReason(state) }
  end
end

if held > 0 then
  remember(fence)
end
return held == n and 'held' or replies
