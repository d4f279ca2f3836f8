-- Frees those of several locks that are their one holder's, and for which nobody waits. The others are left as they are, and are to be
-- released singly: nothing that can fail comes after a lock is freed, for the error would concern all of them.
--
-- KEYS  the locks, their lines, the fence counter
-- ARGV  for each lock who; the last fence under the holds
-- Returns "held" if all are freed, or for each lock {"held"} or {"singly"}
local found = redis.call('MGET', unpack(KEYS, 1, n))
local awaited = redis.call('EXISTS', unpack(KEYS, n + 1, 2 * n)) > 0
local free, answers, held, singly = {}, {}, { 'held' }, { 'singly' }
for i = 1, n do
  answers[i] = singly
  if found[i] == ARGV[i] and not (awaited and redis.call('EXISTS', KEYS[n + i]) == 1) then
    answers[i], free[#free + 1] = held, KEYS[i]
  end
end
if #free > 0 then
  redis.call('DEL', unpack(free))
  remember(ARGV[n + 1])
end
return #free == n and 'held' or answers
