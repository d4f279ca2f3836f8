-- Frees those of several locks that have one holder and no waiter. The others are left unchanged
-- and must be released singly: an error would concern the whole batch, so nothing that can fail may
-- follow the first deletion.
--
-- KEYS  the locks, their queues, the fence counter
-- ARGV  the value of each hold; the greatest token issued under them
-- Returns "held" if all are freed, or else for each lock {"held"} or {"singly"}
local values = redis.call('MGET', unpack(KEYS, 1, n))
local anyQueue = redis.call('EXISTS', unpack(KEYS, n + 1, 2 * n)) > 0

local free, replies, held, singly = {}, {}, { 'held' }, { 'singly' }
for i = 1, n do
  replies[i] = singly
  if values[i] == ARGV[i] and not (anyQueue and redis.call('EXISTS', KEYS[n + i]) == 1) then
    replies[i], free[#free + 1] = held, KEYS[i]
  end
end

if #free > 0 then
  redis.call('DEL', unpack(free))
  remember(ARGV[n + 1])
end
return #free == n and 'held' or replies
