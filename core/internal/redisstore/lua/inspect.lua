-- Tells who holds a lock, or takes it from whoever does.
--
-- KEYS  the lock, its line, the fence counter
-- ARGV  from the fourth on: "force" to take it away; how many holders to tell of at most, and how many who wait
-- Returns {how many wait, {the places of the first}, and for each holder its value and the ms left}, or {"conflict"}
local lock, line, counter = KEYS[1], KEYS[2], KEYS[3]
-- include common.lua
local at = look()
if at.kind == 'conflict' then
  return { 'conflict' }
elseif ARGV[4] == 'force' then
  call('DEL', lock)
  redis.pcall('PUBLISH', line, '')
  return { 0 }
end
local report = { #waiting(-1), waiting(ARGV[6]) }
if at.set and at.count > 0 then
  for _, text in ipairs(call('ZRANGEBYSCORE', lock, '(' .. now, '+inf', 'WITHSCORES', 'LIMIT', 0, ARGV[5])) do
    report[#report + 1] = #report % 2 == 1 and text - now or text
  end
elseif at.kind then
  report[3], report[4] = at.kind == 'foreign' and '' or brief(at.value), at.left -- another's string may be large, and is nobody's business
end
return report
