-- Ends a hold, and a place in line. The first who waits is told that it is his turn.
--
-- KEYS  the lock, its line, the fence counter
-- ARGV  who, the last fence under the hold, for how many ms others are kept out, and if they are needed: "exclusive <turn>", as in line;
--       what is to keep others out, for the work is done; 1 if also when the hold has ended
-- Returns {"held", "gone" or "taken" (by another); 1 if somebody waits}
--
-- Each way begins with a command that a full server still allows, for then it allows what follows as well.
local n, counter = (#KEYS - 1) / 2, KEYS[#KEYS]
-- include remember.lua
if n > 1 then
-- include release_many.lua
end

local lock, line = KEYS[1], KEYS[2]
local who, fence, keep, place, done, late = ARGV[1], ARGV[2], ARGV[3], ARGV[4] or '', ARGV[5] or '', ARGV[6] == '1'
local alone = redis.pcall('GET', lock) == who -- as nearly always
if alone and done == '' then
  redis.call('DEL', lock)
elseif alone then
  redis.call('PEXPIRE', lock, keep)
  redis.call('SET', lock, done, 'PX', keep)
end
if alone and redis.call('EXISTS', line) == 0 then
  remember(fence)
  return 'held'
end

-- include common.lua
local answer, free = 'held', true -- free: others may have the key now, or learn that the work is done
if not alone then
  local at = look()
  local again = done ~= '' and (done == at.value or at.done and call('ZSCORE', lock, done)) -- the same release has come before
  if holds(who, at) then
    call('ZREMRANGEBYSCORE', lock, -now, now)
    free = at.count == 1 or at.kind == 'limited' or at.value == who -- the rest may end sooner than whoever waits was told
    if done ~= '' then
      call('ZADD', lock, -(now + keep), done)
      prolong(done, {}, keep)
    end
    call('ZREM', lock, who) -- last: where a slot leaves, a key that is gone cannot be touched any more
  elseif late and (not at.kind or at.kind == 'done') then -- where another has done the work as well, his answer stays
    keep = math.max(keep, at.left or 0)
    call('PEXPIRE', lock, keep)
    call('SET', lock, at.kind and at.value or done, 'PX', keep)
  elseif not again then
    answer = missing(at)
    free = at.set and not at.kind and call('DEL', lock) == 1 -- the time of all in it was over, and nobody has told
  end
end
remember(fence)

local left = call('ZREM', line, place, '-' .. place) > 0
local first = waiting(1)[1]
if first and (free or left) then
  -- It is his turn, for a second: he may be dead. All may come to learn that the work is done, and readers always.
  if (call('ZSCORE', line, '-' .. first) or 0) + 0 < -(now + 1000) then
    redis.pcall('ZADD', line, -(now + 1000), '-' .. first)
  end
  local kind, turn = match(first, '^(%a+) (.*)$')
  redis.pcall('PUBLISH', line, (done ~= '' or kind == 'shared') and '' or turn) -- who may not publish does without
end
return { answer, first and 1 or 0 }
