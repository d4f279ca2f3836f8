-- Ends a hold, removes the caller from the queue, and wakes the first waiter.
--
-- KEYS  the lock, its queue, the fence counter
-- ARGV  1 the hold's value; 2 the last token issued under it; 3 for how many ms to keep the key;
--       optionally 4 the caller's ticket; 5 the "done" value to store; 6 "1" to store it even if the
--       hold has ended
-- Returns {"held", "gone" or "taken"; 1 if others wait}, or just "held"
--
-- Every path begins with a write that a full server allows, because it then allows the rest too.
local n, counter = (#KEYS - 1) / 2, KEYS[#KEYS]
-- include remember.lua
if n > 1 then
-- include release_many.lua
end

local lock, queue = KEYS[1], KEYS[2]
local value, fence, keep = ARGV[1], ARGV[2], ARGV[3]
local ticket, done, late = ARGV[4] or '', ARGV[5] or '', ARGV[6] == '1'

-- The usual case, one holder and no waiter, returns before the shared code is even defined.
local isOnlyHolder = redis.pcall('GET', lock) == value
if isOnlyHolder and done == '' then
  redis.call('DEL', lock)
elseif isOnlyHolder then
  redis.call('PEXPIRE', lock, keep)
  redis.call('SET', lock, done, 'PX', keep)
end
if isOnlyHolder and redis.call('EXISTS', queue) == 0 then
  remember(fence)
  return 'held'
end

-- include common.lua

-- Makes the set expire with its last member, whether that is a holder or "done".
local function expireWithLastMember()
  local first, last = call('ZRANGE', lock, 0, 0, 'WITHSCORES'), call('ZRANGE', lock, -1, -1, 'WITHSCORES')
  call('PEXPIRE', lock, math.max(-first[2], last[2]) - now())
end

-- changed: waiters may get the key now, or learn that the work is done.
local reply, changed, permitsTaken = 'held', true, 0
if not isOnlyHolder then
  local state = readLock()
  local isRetry = done ~= '' and (done == state.value or state.done and call('ZSCORE', lock, done))
  permitsTaken = state.kind == 'limited' and state.count or 0

  if isHolder(value, state) then
    dropExpiredHolders()
    permitsTaken = math.max(permitsTaken - 1, 0)

    -- If this holder was the last to expire, the others end sooner than waiters were told.
    local endsLast = state.value == value
    changed = state.count == 1 or state.kind == 'limited' or endsLast
    if done ~= '' then
      call('ZADD', lock, -(now() + keep), done)
      extendKey(keep)
    end

    -- While a slot migrates, a key that is gone cannot be touched. So the holder leaves only now.
    call('ZREM', lock, value)
    local hasMembers = state.count > 1 or state.done or done ~= ''
    if endsLast and hasMembers then
      expireWithLastMember()
    end
  elseif late and (not state.kind or state.kind == 'done') then
    -- If another caller has completed the work too, its result stays.
    keep = math.max(keep, state.left or 0)
    call('PEXPIRE', lock, keep)
    call('SET', lock, state.kind and state.value or done, 'PX', keep)
  elseif isRetry then
    -- From Redis 7.2, WAIT returns at once on a connection that has written nothing.
    call('PEXPIRE', lock, math.max(call('PTTL', lock), 1))
  else
    -- A set whose holders have all expired frees the key without a wake-up, so send one now.
    reply = lossReason(state)
    changed = state.set and not state.kind and call('DEL', lock) == 1
  end
end
remember(fence)

local leftQueue = call('ZREM', queue, ticket, '-' .. ticket) > 0
local first = nextWaiter(permitsTaken)
if first and (changed or leftQueue) then
  -- The first waiter has one second to respond, because its process may have died.
  local heartbeat = heartbeatScore(1000, limitOf(first))
  if tonumber(call('ZSCORE', queue, '-' .. first) or 0) < heartbeat then
    try('ZADD', queue, heartbeat, '-' .. first)
  end

  -- An empty message wakes everybody: all readers can enter, and all can learn that work is done.
  -- Without the right to publish, waiters poll.
  local kind, turn = match(first, '^(%a+) (.*)$')
  try('PUBLISH', queue, (done ~= '' or kind == 'shared') and '' or turn)
end
return { reply, first and 1 or 0 }
