-- Reports the holders and waiters of a lock, or deletes the lock.
--
-- KEYS  the lock, its queue, the fence counter
-- ARGV  4 "force" to delete the lock; 5, 6 the maximum number of holders and of waiters to list
-- Returns {number of waiters, {first tickets}, then each holder's value and remaining ms}, or {"conflict"}
local lock, queue, counter = KEYS[1], KEYS[2], KEYS[3]
-- include common.lua
local state = readLock()
if state.kind == 'conflict' then
  return { 'conflict' }
elseif ARGV[4] == 'force' then
  call('DEL', lock)
  try('PUBLISH', queue, '')
  return { 0 }
end

local tickets = firstWaiters(ARGV[6])
local report = { call('ZCOUNT', queue, 1, '+inf'), tickets }

if state.set and state.count > 0 then
  local holders = call('ZRANGEBYSCORE', lock, '(' .. now(), '+inf', 'WITHSCORES', 'LIMIT', 0, ARGV[5])
  for i = 1, #holders, 2 do
    report[i + 2], report[i + 3] = holders[i], holders[i + 1] - now()
  end
elseif state.kind then
  -- Another library's value may be large or secret.
  report[3], report[4] = state.kind == 'foreign' and '' or withoutResult(state.value), state.left
end
return report
