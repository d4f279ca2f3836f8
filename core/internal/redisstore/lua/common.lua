-- Shared by the scripts: the clock, the holders of the lock, its wait queue, and the fence counter.
-- The including script declares the keys lock and counter, and queue if it has one.
--
-- A lock with one holder is a string with a TTL; value.go gives its format. A lock with several
-- holders is a sorted set of such strings, each scored by its own deadline in ms, and the set
-- expires with the last of them. A "latchkit done …" member excludes new holders but is not one
-- itself, so its score is its negated deadline.
--
-- The queue is a sorted set with two members per waiter:
--
--   "<kind> <turn>"   its ticket, scored by its arrival in µs
--   "-<kind> <turn>"  its heartbeat, scored by the negated time in ms at which the ticket expires
local call, try, match = redis.call, redis.pcall, string.match

-- The clock -------------------------------------------------------------------------------------

local clock = call('TIME')

-- Returns the server's time in µs.
local function micros()
  return clock[1] * 1000000 + clock[2]
end

-- Returns the server's time in ms.
local function now()
  return math.floor(micros() / 1000)
end

-- The lock --------------------------------------------------------------------------------------

-- Returns the lock mode of a value, "done" for completed work, or nil if the value is not ours.
local function kindOf(value)
  return match(value, '^latchkit (%a+) ')
end

local function readSet()
  -- The lowest score belongs to a "done" member, if any; the highest to the holder that ends last.
  local first, last = call('ZRANGE', lock, 0, 0, 'WITHSCORES'), call('ZRANGE', lock, -1, -1, 'WITHSCORES')
  local done, count = -first[2] > now(), call('ZCOUNT', lock, '(' .. now(), '+inf')
  local value, deadline = last[1], tonumber(last[2])
  if count == 0 then
    value, deadline = first[1], -first[2]
  end

  local kind = match(value, '^latchkit (%a+) ')
  return kind and {
    kind = (count > 0 or done) and kind or nil,
    value = value, left = deadline - now(), count = count, set = true, done = done,
  }
end

-- Returns the state of the lock:
--
--   kind         a lock mode, "done", "foreign" (another library's lock), "conflict", or nil if free
--   value, left  the value and the remaining ms of the holder that ends last
--   count        the number of holders
--   set, done    whether the lock is a sorted set, and whether that has a live "done" member
local function readLock()
  local form = call('TYPE', lock).ok
  if form == 'none' then
    return { count = 0 }
  end

  local left = call('PTTL', lock)
  if form == 'string' and left >= 0 then
    local value = call('GET', lock)
    return { kind = kindOf(value) or 'foreign', value = value, left = left, count = 1 }
  end
  return form == 'zset' and left >= 0 and readSet() or { kind = 'conflict', count = 0 }
end

-- Returns value with its stored result replaced by the result's length.
local function withoutResult(value)
  local head, resultStart = match(value, '^(latchkit done %S* %S* %S* %S* %S*) ()')
  return head and head .. ' ' .. #value - resultStart + 1 or value
end

-- Reports whether value is that of a current holder.
local function isHolder(value, state)
  if state.set then
    return tonumber(call('ZSCORE', lock, value) or 0) > now()
  end
  return value == state.value
end

-- Returns the reply for a caller that is not a holder.
local function lossReason(state)
  return (not state.kind or state.kind == 'done') and 'gone' or 'taken'
end

local function dropExpiredHolders()
  call('ZREMRANGEBYSCORE', lock, -now(), now())
end

-- Makes the key last at least ms from now.
local function extendKey(ms)
  if call('PTTL', lock) < tonumber(ms) then
    call('PEXPIRE', lock, ms)
  end
end

-- Makes a holder last at least ms from now.
local function extendHolder(value, state, ms)
  if state.set then
    dropExpiredHolders() -- first: a full server allows further writes once a script has written
    call('ZADD', lock, math.max(call('ZSCORE', lock, value) or 0, now() + ms), value)
  end
  extendKey(ms)
end

-- The queue -------------------------------------------------------------------------------------

-- Removes the waiters whose heartbeat has expired. Returns false if there was no queue.
local function dropExpiredWaiters()
  if call('EXISTS', queue) == 0 then
    return false
  end
  for _, heartbeat in ipairs(call('ZRANGEBYSCORE', queue, -now(), 0)) do
    call('ZREM', queue, heartbeat, string.sub(heartbeat, 2))
  end
  return true
end

-- Returns the tickets of the first n live waiters, in order of arrival.
local function firstWaiters(n)
  return dropExpiredWaiters() and call('ZRANGEBYSCORE', queue, 1, '+inf', 'LIMIT', 0, n) or {}
end

-- The fence counter -----------------------------------------------------------------------------

-- Returns the greatest saved token, or nil if the counter cannot be ours: it is not a number, or
-- more than a year ahead of the clock.
local function lastFence()
  local last = tonumber(try('GET', counter) or 0)
  return last and last < micros() + 3.2e13 and last or nil
end
