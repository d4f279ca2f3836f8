-- Grants a hold in any lock mode, or reports the holder. A refused caller that waits is queued.
--
-- KEYS  the lock, its queue, the fence counter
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

local function hasRoom()
  local compatible = not state.kind or state.kind == kind and kind ~= 'exclusive' and not state.done
  if not compatible then
    -- The queue is left alone: a waiter that is late keeps its place while nobody could pass it.
    return false
  end

  -- A caller with a token has been granted the hold by another backend, so waiters do not count.
  local respectsQueue = (fair or kind ~= 'exclusive') and fence == 0
  local ahead = 0
  for _, other in ipairs(respectsQueue and firstWaiters(-1) or {}) do
    if other == ticket then
      break
    elseif mustYieldTo(other) then
      return false
    end
    ahead = ahead + 1
  end
  return kind ~= 'limited' or state.count + (fair and ahead or 0) < limit
end

-- Adds the caller to the set of holders.
local function addHolder()
  local deadline = now() + ttl -- before the key is deleted, because the clock may be read from it

  if state.kind and not state.set then
    -- The string becomes a set. While a Cluster slot migrates, ZADD fails once the key is gone.
    -- Touching a key that never exists fails in the same way, but before anything is deleted.
    call('EXISTS', queue .. '~')
    call('DEL', lock)
    call('ZADD', lock, now() + state.left, state.value)
  end

  call('ZADD', lock, deadline, value)
  dropExpiredHolders()
  call('PEXPIRE', lock, math.max(ttl, state.left or 0, call('PTTL', lock)))
end

-- Adds the caller beside the holder whose owner is join.
local function joinHolder()
  local holders = state.set and call('ZRANGEBYSCORE', lock, '(' .. now(), '+inf') or { state.value }
  for _, holder in ipairs(holders) do
    if match(holder, '^latchkit %a+ (%x+) ') == join and kind == state.kind then
      addHolder()
      return { 'held', fence }
    end
  end
  return { lossReason(state) }
end

-- Queues the caller, or renews its heartbeat.
local function enqueue()
  if not call('ZSCORE', queue, ticket) then
    call('ZADD', queue, micros(), ticket)
  end

  -- A fair waiter retries three times a second, any other at least every 3 s.
  call('ZADD', queue, -(now() + (fair and 1000 or 5000)), '-' .. ticket)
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
  local nextTurn = match(firstWaiters(1)[1] or '', '^limited (.*)$')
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
return { 'held', fence, last >= micros() }
