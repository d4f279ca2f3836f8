-- What the scripts share: the clock, who holds the lock, who waits for it, and the last fence.
--
-- A lock with one holder is a string with a TTL: value.go says what is in it. Several holders are a sorted set of such strings,
-- each scored by its own deadline in ms; the set lives as long as the last of them. A "latchkit done …" among them keeps newcomers
-- out and holds nothing, so its deadline is negative.
--
-- The line is a sorted set with two members for each who waits: "exclusive <turn>", scored by its arrival in µs; and the same
-- behind a "-", scored by the negative time in ms until which it counts unless it asks again.
local call, match = redis.call, string.match
local clock = call('TIME')
local micros = clock[1] * 1000000 + clock[2]
local now = math.floor(micros / 1000)

-- What stands at the lock: its kind (nil: it is free), the value and the ms left of who ends last, whether it is a set, how many
-- hold it, and whether a "done" stands beside them.
local function look()
  local form, left = call('TYPE', lock).ok, call('PTTL', lock)
  if form == 'string' and left >= 0 then
    local value = call('GET', lock)
    return { kind = match(value, '^latchkit (%a+) ') or 'foreign', value = value, left = left, count = 1 }
  elseif form == 'zset' and left >= 0 then
    -- The lowest score is that of a "done", if there is one: minus its deadline. The highest is that of the holder who ends last.
    local first, last = call('ZRANGE', lock, 0, 0, 'WITHSCORES'), call('ZRANGE', lock, -1, -1, 'WITHSCORES')
    local done, count = -first[2] > now, call('ZCOUNT', lock, '(' .. now, '+inf')
    local value, ends = last[1], tonumber(last[2])
    if count == 0 then
      value, ends = first[1], -first[2]
    end
    local kind = match(value, '^latchkit (%a+) ')
    if kind then
      return { kind = (count > 0 or done) and kind or nil, value = value, left = ends - now, set = true, count = count, done = done }
    end
  elseif form == 'none' then
    return { count = 0 }
  end
  return { kind = 'conflict', count = 0 }
end

-- The value for who inspects: of what is kept for those who ask again the length will do, for it may be large.
local function brief(value)
  local done, result = match(value, '^(latchkit done %S* %S* %S* %S* %S*) ()')
  return done and done .. ' ' .. #value - result + 1 or value
end

-- Whether who is a holder.
local function holds(who, at)
  if at.set then
    return tonumber(call('ZSCORE', lock, who) or 0) > now
  end
  return who == at.value
end

-- What is said to who is none.
local function missing(at)
  return (not at.kind or at.kind == 'done') and 'gone' or 'taken'
end

-- Gives a holder ms from now on, unless it has more.
local function prolong(who, at, ms)
  if at.set then
    call('ZREMRANGEBYSCORE', lock, -now, now) -- first, for a full server then allows what follows
    call('ZADD', lock, math.max(call('ZSCORE', lock, who) or 0, now + ms), who)
  end
  if call('PTTL', lock) < tonumber(ms) then
    call('PEXPIRE', lock, ms)
  end
end

-- The first most of those who wait (-1: all), by their arrival. Who has not asked for too long goes.
local function waiting(most)
  for _, pulse in ipairs(call('ZRANGEBYSCORE', line, -now, 0)) do
    call('ZREM', line, pulse, string.sub(pulse, 2))
  end
  return call('ZRANGEBYSCORE', line, 1, '+inf', 'LIMIT', 0, most)
end

-- The greatest fence that is remembered, or nil when the counter is not ours to believe: more than a year ahead of the clock.
local function lastFence()
  local last = tonumber(redis.pcall('GET', counter) or 0)
  return last and last < micros + 3.2e13 and last or nil
end
