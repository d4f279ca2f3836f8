-- Grants a hold in any lock mode, or reports the holder. A refused caller that waits is queued.
--
-- KEYS  the lock, its queue, the fence counter; to join a hold, also a key that never exists
-- ARGV  1 the hold's value; 2 its fencing token or 0; 3 TTL in ms; 4 lock mode; 5 limit;
--       6 turn, or "" if the caller does not wait; 7 "1" if it is fair; 8 owner of the hold to join, or "";
--       9, 10 this server's rank among the nodes of a RedLock and their number, or 0 and 1
-- Returns one of
--       {"held", token, 1 if the token is ahead of the clock}
--       {"refused", the holder's value, its remaining ms}
--       {"gone"} or {"taken"} if the hold to join has ended
--       {"conflict"} if the key is not a lock, {"counter"} if the fence counter is unusable
local lock, queue, counter = KEYS[1], KEYS[2], KEYS[3]
-- include remember.lua
-- include common.lua
local value, fence, ttl, kind = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local limit, turn, fair, join = tonumber(ARGV[5]), ARGV[6], ARGV[7] == '1', ARGV[8]
local rank, nodes = tonumber(ARGV[9]), tonumber(ARGV[10])
local ticket = kind .. ' ' .. turn
local state = readLock()

-- Reports whether the caller must let the waiter with this ticket go first, whatever room there is.
local function mustYieldTo(other)
  local otherKind = match(other, '^%a+')
  return otherKind == 'exclusive' or fair and otherKind ~= kind
end

-- Reports whether the caller must yield to any waiter in the queue, up to the score bound.
--
-- Waiters only join at the end, so a prefix of the queue that blocks nobody stays that way. A long
-- search therefore leaves a bookmark, and each waiter is examined once rather than once per call.
-- The bookmark's score is the negated arrival time in µs. That is below every heartbeat, so other
-- scripts, including those of older versions, ignore it. It expires with the queue.
local function isBlocked(bound)
  local pageSize, bookmark = 16, '~' .. (fair and kind or 'unfair')
  local after = string.sub(call('ZSCORE', queue, bookmark) or '-0', 2)

  while true do
    local page = call('ZRANGEBYSCORE', queue, '(' .. after, bound, 'WITHSCORES', 'LIMIT', 0, pageSize)
    for i = 1, #page, 2 do
      if mustYieldTo(page[i]) then
        return true
      end
    end
    if #page < 2 * pageSize then
      return false
    end

    after = page[#page]
    try('ZADD', queue, '-' .. after, bookmark) -- optional: a full server may refuse
  end
end

-- Reports whether a permit is left after those that waiters up to the score bound will take.
local function isPermitLeft(bound)
  local ahead = call('ZCOUNT', queue, 1, bound)
  if state.count + ahead < limit then
    return true
  end

  local taken = state.count
  for _, other in ipairs(call('ZRANGEBYSCORE', queue, 1, bound, 'LIMIT', 0, maxLimitChecks)) do
    if match(other, '^limited') and not isOverLimit(other, taken) then
      taken = taken + 1
    end
  end
  return taken + math.max(ahead - maxLimitChecks, 0) < limit
end

local function hasRoom()
  local compatible = not state.kind or state.kind == kind and kind ~= 'exclusive' and not state.done
  if not compatible or kind == 'limited' and state.count >= limit then
    -- The queue is left alone: a waiter that is late keeps its place while nobody could pass it.
    return false
  end

  -- A caller with a token has been granted the hold by another backend, so waiters do not count.
  local respectsQueue = (fair or kind ~= 'exclusive') and fence == 0
  if not respectsQueue or not dropExpiredWaiters() then
    return true
  end

  local arrival = call('ZSCORE', queue, ticket)
  local bound = arrival and '(' .. arrival or '+inf'
  return (kind ~= 'limited' or isPermitLeft(bound)) and not isBlocked(bound)
end

-- Adds the caller to the set of holders.
local function addHolder()
  local deadline = now() + ttl -- before the key is deleted, because the clock may be read from it

  if state.kind and not state.set then
    -- The string of the joined hold becomes a set. While a Cluster slot migrates, ZADD would fail once
    -- the key is gone. But the server does not start the script then, because KEYS[4] is missing.
    call('DEL', lock)
    call('ZADD', lock, now() + state.left, state.value)
  end

  call('ZADD', lock, deadline, value)
  dropExpiredHolders()
  call('PEXPIRE', lock, math.max(ttl, state.left or 0, call('PTTL', lock)))
end

local function isJoinTarget(holder)
  return match(holder, '^latchkit %a+ (%x+) ') == join
end

local function isJoinTargetAmong(firstRank, lastRank)
  for _, holder in ipairs(call('ZRANGE', lock, firstRank, lastRank)) do
    if isJoinTarget(holder) then
      return true
    end
  end
  return false
end

-- Reports whether the hold to join is live. A set is not indexed by owner, so its live holders are
-- searched from both ends. The one to join usually ends last, because it has just been granted or
-- renewed, or first, because all others have joined it since.
local function joinTargetIsLive()
  if not state.set then
    return isJoinTarget(state.value)
  end

  local pageSize, count = 32, state.count
  for skipped = 0, (count - 1) / 2, pageSize do
    local upTo = math.min(skipped + pageSize, count)
    if isJoinTargetAmong(-upTo, -skipped - 1) or isJoinTargetAmong(skipped - count, upTo - count - 1) then
      return true
    end
  end
  return false
end

-- Adds the caller beside the holder whose owner is join.
local function joinHolder()
  if kind ~= state.kind or not joinTargetIsLive() then
    return { lossReason(state) }
  end
  addHolder()
  return { 'held', fence }
end

-- Queues the caller, or renews its heartbeat.
local function enqueue()
  if not call('ZSCORE', queue, ticket) then
    -- Arrival times must grow even if the clock is coarse or has been set back.
    local latest = tonumber(call('ZRANGE', queue, -1, -1, 'WITHSCORES')[2] or 0)
    call('ZADD', queue, math.max(micros(), latest + 1), ticket)
  end

  -- A fair waiter retries three times a second, any other at least every 3 s.
  call('ZADD', queue, heartbeatScore(fair and 1000 or 5000, kind == 'limited' and limit), '-' .. ticket)
  call('PEXPIRE', queue, 10000)
end

local function refuse()
  if turn ~= '' and state.kind ~= 'done' then -- a caller stops waiting when the work is done
    enqueue()
  end

  local left = state.kind and math.max(state.left, 1) or 0
  if state.set and state.kind == 'limited' and kind == 'limited' then -- the first permit to expire makes room
    left = call('ZRANGEBYSCORE', lock, '(' .. now(), '+inf', 'WITHSCORES', 'LIMIT', 0, 1)[2] - now()
  end
  return { 'refused', state.kind and state.value or '', left }
end

-- Several permits may have become free, and every release has named the same waiter. So that
-- waiter passes the wake-up on.
local function wakeNextForPermit()
  if try('EXISTS', queue) ~= 1 then -- an error if the queue is gone and its slot is migrating
    return
  end
  local nextTurn = match(nextWaiter(state.count + 1) or '', '^limited (.*)$')
  if nextTurn then
    try('PUBLISH', queue, nextTurn)
  end
end

if state.kind == 'conflict' then
  return { 'conflict' }
end

local isRetry = isHolder(value, state)
if join ~= '' and not isRetry then
  return joinHolder()
elseif not isRetry and not hasRoom() then
  return refuse()
end

local last = lastFence()
if not last then
  return { 'counter' }
end

if isRetry then
  extendHolder(value, state, ttl)
elseif kind == 'exclusive' then
  call('SET', lock, value, 'PX', ttl)
else
  addHolder()
end

call('ZREM', queue, ticket, '-' .. ticket)
if kind == 'limited' and state.count + 1 < limit then
  wakeNextForPermit()
end

if join == '' then
  fence = math.max(micros(), last + 1)
  if kind == 'shared' then -- the nodes of a RedLock never give two readers the same token
    fence = fence + (rank - fence) % nodes
  end
  remember(fence)
end
return { 'held', fence, last >= micros() or clockIsCoarse or false }
