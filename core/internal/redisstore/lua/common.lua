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
--
-- The fraction of a heartbeat's score is the waiter's limit in 4096ths, or 0 if that is unknown.
-- Older versions neither write nor notice it.
local call, try, match = redis.call, redis.pcall, string.match

-- The clock -------------------------------------------------------------------------------------

-- Returns the time in ms as the expiry of key minus its TTL, or nil if key has no TTL.
local function timeByExpiry(key)
  local expiry = key and try('PEXPIRETIME', key)
  return type(expiry) == 'number' and expiry > 0 and expiry - call('PTTL', key) or nil
end

local time, clockIsCoarse

-- Returns the server's time in µs. It is read once, and only by scripts that need it, because some
-- managed services do not let scripts call TIME.
local function micros()
  if time then
    return time
  end

  local reply = try('TIME')
  if reply[1] then
    time = reply[1] * 1000000 + reply[2]
    return time
  end

  local ms = timeByExpiry(lock) or timeByExpiry(queue) or timeByExpiry(counter)
  if not ms then
    try('SET', counter, 0, 'NX', 'PX', 10000) -- an empty counter, only to have a key with a TTL
    ms = timeByExpiry(counter) or call('TIME') -- if there is no clock at all, fail with the reason
  end

  -- Round up, so that a token exceeds those that a client took from TIME in the same millisecond.
  time, clockIsCoarse = ms * 1000 + 999, true
  return time
end

-- Returns the server's time in ms.
local function now()
  return math.floor(micros() / 1000)
end

-- The lock --------------------------------------------------------------------------------------

-- Returns the lock mode of a value, "done" for completed work, or nil if the value is not ours.
local function kindOf(value)
  return match(value, '^latchkit (%a+) ') or match(value, '^completed:') and 'done' -- format 1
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

-- Fails on a replica. A former master keeps running scripts until they write, and its data may be
-- stale, so it must not report that a hold has ended. The write changes nothing.
local function requireMaster()
  local reply = try('ZREM', lock, 'latchkit~absent')
  local err = type(reply) == 'table' and reply.err or ''
  if match(err, 'READONLY') or match(err, 'non local key') then -- the latter on a Valkey Cluster
    call('ZREM', lock, 'latchkit~absent')
  end
end

-- Returns the reply for a caller that is not a holder.
local function lossReason(state)
  requireMaster()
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

local limitScale = 4096

-- Returns the heartbeat score of a waiter that expires in ms. limit may be nil.
local function heartbeatScore(ms, limit)
  return -(now() + ms + (limit and limit < limitScale and limit / limitScale or 0))
end

-- Returns the limit of a waiter for a permit, or nil if it is unknown.
local function limitOf(ticket)
  local limit = -(call('ZSCORE', queue, '-' .. ticket) or 0) % 1 * limitScale
  return limit > 0 and limit or nil
end

-- Callers of one key rarely disagree on the limit, so only this many waiters are checked for it.
local maxLimitChecks = 16

-- Reports whether a waiter's own limit excludes it while this many permits are taken.
local function isOverLimit(ticket, taken)
  return match(ticket, '^limited') and (limitOf(ticket) or math.huge) <= taken
end

-- Returns the ticket to wake while this many permits are taken: the first that can succeed, or else
-- the first. It returns nil if nobody waits.
local function nextWaiter(taken)
  local tickets = firstWaiters(taken > 0 and maxLimitChecks or 1)
  for _, ticket in ipairs(tickets) do
    if taken == 0 or not isOverLimit(ticket, taken) then
      return ticket
    end
  end
  return tickets[1]
end

-- The fence counter -----------------------------------------------------------------------------

-- Returns the greatest saved token, or nil if the counter cannot be ours: it is not a number, or
-- more than a year ahead of the clock.
local function lastFence()
  local last = tonumber(try('GET', counter) or 0)
  return last and last < micros() + 3.2e13 and last or nil
end
