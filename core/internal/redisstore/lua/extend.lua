-- Gives holders more time, each by itself. It brings back nothing that has ended, and never shortens.
--
-- KEYS  the locks, their lines, the fence counter
-- ARGV  for each lock who; the last fence under the holds, ttl in ms
-- Returns "held" if all are, or for each lock {"held"}, {"gone"}, or {"taken"} (by another)
local n, counter = (#KEYS - 1) / 2, KEYS[#KEYS]
local fence, ttl = ARGV[n + 1], ARGV[n + 2]
local lock, line
-- include remember.lua
-- include common.lua

local answers, held = {}, 0
for i = 1, n do
  lock = KEYS[i]
  local who = ARGV[i]
  local at = redis.pcall('GET', lock) == who and { value = who } or look() -- nearly always it is one holder's
  if holds(who, at) then
    prolong(who, at, ttl)
    answers[i], held = { 'held' }, held + 1
  else
    answers[i] = { missing(at) }
  end
end
if held > 0 then
  remember(fence)
end
return held == n and 'held' or answers
