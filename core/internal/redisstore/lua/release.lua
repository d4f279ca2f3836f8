-- Ends holds, and a place in line. The first who waits for each lock is told that it is his turn.
--
-- KEYS  the locks, their lines, the fence counter
-- ARGV  for each lock who; the last fence under the holds; for how many ms others are kept out. For a single lock, if they are needed:
--       "exclusive <turn>", as in line; what is to keep others out, for the work is done; 1 if also when the hold has ended
-- Returns "held" if all were and nobody waits, or for each lock {"held", "gone" or "taken" (by another); 1 if somebody waits}
--
-- Each way begins to write with a command that a full server still allows, for then it allows what follows as well.
local n, counter = (#KEYS - 1) / 2, KEYS[#KEYS]
local fence, keep, place, done, late = ARGV[n + 1], ARGV[n + 2], ARGV[n + 3] or '', ARGV[n + 4], ARGV[n + 5] == '1'
-- include remember.lua

-- Nearly always a lock is its one holder's, and nobody waits.
local awaited = redis.call('EXISTS', unpack(KEYS, n + 1, 2 * n)) > 0
local found = n == 1 and { redis.pcall('GET', KEYS[1]) } or redis.call('MGET', unpack(KEYS, 1, n))
local own = {}
for i = 1, n do
  if found[i] == ARGV[i] then
    own[#own + 1] = KEYS[i]
  end
end
if own[1] and done then
  redis.call('PEXPIRE', own[1], keep)
  redis.call('SET', own[1], done, 'PX', keep)
elseif own[1] then
  redis.call('DEL', unpack(own))
end
if #own == n and not awaited then
  remember(fence)
  return 'held'
end

local lock, line
-- include common.lua

-- Ends a hold beside others, or one that is over. Returns the answer, and whether others may have the key now or learn that the work is done.
local function leave(who)
  local at = look()
  if holds(who, at) then
    call('ZREMRANGEBYSCORE', lock, -now, now)
    if done then
      call('ZADD', lock, -(now + keep), done)
      prolong(done, {}, keep)
    end
    call('ZREM', lock, who) -- last: where a slot leaves, a key that is gone cannot be touched any more
    return 'held', at.count == 1 or at.kind == 'limited' or at.value == who -- the rest may end sooner than whoever waits was told
  elseif late and missing(at) == 'gone' then -- where another has done the work as well, his answer stays
    keep = math.max(keep, at.left or 0)
    call('PEXPIRE', lock, keep)
    call('SET', lock, at.kind and at.value or done, 'PX', keep)
  elseif not (done and (done == at.value or at.done and call('ZSCORE', lock, done))) then -- else the same release has come before
    return missing(at), at.set and not at.kind and call('DEL', lock) == 1 -- the time of all in it was over, and nobody has told
  end
  return 'held', true
end

-- Gives up the place in line, and calls who is first. Returns 1 if somebody waits.
local function callNext(answer, free)
  local form = call('TYPE', line).ok
  if form == 'none' and answer == 'held' then
    return 0 -- other answers need a write: a replica, which may not know the lock yet, refuses that
  elseif form ~= 'none' and form ~= 'zset' then
    return 0 -- an error would concern the other locks too, which are free by now
  end
  local left = call('ZREM', line, place, '-' .. place) > 0
  local first = waiting(1)[1]
  if first and (free or left) then
    -- It is his turn, for a second: he may be dead. All may come to learn that the work is done, and readers always.
    if (call('ZSCORE', line, '-' .. first) or 0) + 0 < -(now + 1000) then
      redis.pcall('ZADD', line, -(now + 1000), '-' .. first)
    end
    local kind, turn = match(first, '^(%a+) (.*)$')
    redis.pcall('PUBLISH', line, (done or kind == 'shared') and '' or turn) -- who may not publish does without
  end
  return first and 1 or 0
end

local answers, free = {}, {}
for i = 1, n do
  lock, answers[i], free[i] = KEYS[i], 'held', true
  if found[i] ~= ARGV[i] then
    answers[i], free[i] = leave(ARGV[i])
  end
end
remember(fence)
for i = 1, n do
  line = KEYS[n + i]
  answers[i] = { answers[i], callNext(answers[i], free[i]) }
end
return answers
