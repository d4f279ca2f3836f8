-- Grants a hold of any kind, or tells who is in the way. Who is refused and waits takes a place in line.
--
-- KEYS  the lock, its line, the fence counter
-- ARGV  who (its value), its fence or 0, ttl in ms, kind, limit, turn or "", 1 if it is fair, owner of the hold in which to take part or "",
--       the rank of this server among the nodes of a RedLock and their number, or 0 and 1
-- Returns {"held", fence, 1 if the clock is behind it}; {"refused", value, ms left}; {"gone"} or {"taken"}, for one that would take
--       part; {"conflict"}; {"counter"} when the fence counter is not to be believed
local lock, line, counter = KEYS[1], KEYS[2], KEYS[3]
-- include remember.lua
-- include common.lua
local who, fence, ttl, kind = ARGV[1], tonumber(ARGV[2]), tonumber(ARGV[3]), ARGV[4]
local limit, turn, fair, join = tonumber(ARGV[5]), ARGV[6], ARGV[7] == '1', ARGV[8]
local rank, nodes = tonumber(ARGV[9]), tonumber(ARGV[10])
local place = kind .. ' ' .. turn
local at = look()

-- How many of the same kind wait before this one; nil when somebody waits who must not be passed.
local function ahead()
  local count = 0
  for _, other in ipairs(waiting(-1)) do
    if other == place then
      break
    elseif match(other, '^exclusive') or fair and match(other, '^%a+') ~= kind then
      return nil
    end
    count = count + 1
  end
  return fair and count or 0
end

local function room()
  if at.kind and (at.kind ~= kind or at.done or kind == 'exclusive') then
    return false -- without a look at the line: nobody loses his place by silence while nobody could pass him
  end
  local before = 0
  if (fair or kind ~= 'exclusive') and fence == 0 then -- else it stands by the word of another store
    before = ahead()
  end
  return before and (kind ~= 'limited' or at.count + before < limit)
end

-- Adds a holder to the set at the lock.
local function add()
  if at.kind and not at.set then
    call('EXISTS', line .. '~') -- there is none: where a slot leaves, this fails, as ZADD would do when the lock is gone
    call('DEL', lock) -- a string, which becomes a set
    call('ZADD', lock, now + at.left, at.value)
  end
  call('ZADD', lock, now + ttl, who)
  call('ZREMRANGEBYSCORE', lock, -now, now)
  call('PEXPIRE', lock, math.max(ttl, at.left or 0, call('PTTL', lock)))
end

local function takePart()
  for _, value in ipairs(at.set and call('ZRANGEBYSCORE', lock, '(' .. now, '+inf') or { at.value }) do
    if match(value, '^latchkit %a+ (%x+) ') == join and kind == at.kind then
      add()
      return { 'held', fence }
    end
  end
  return { missing(at) }
end

local function refuse()
  if turn ~= '' and at.kind ~= 'done' then -- whoever hears that the work is done waits no longer
    if not call('ZSCORE', line, place) then
      call('ZADD', line, micros, place)
    end
    call('ZADD', line, -(now + (fair and 1000 or 5000)), '-' .. place) -- a fair one asks three times a second, others every 3 s
    call('PEXPIRE', line, 10000)
  end
  local left = at.kind and math.max(at.left, 1) or 0
  if at.kind == 'limited' and kind == 'limited' then -- the first of them to end makes room
    left = call('ZRANGEBYSCORE', lock, '(' .. now, '+inf', 'WITHSCORES', 'LIMIT', 0, 1)[2] - now
  end
  return { 'refused', at.kind and at.value or '', left }
end

if at.kind == 'conflict' then
  return { 'conflict' }
end
local again = holds(who, at)
if join ~= '' and not again then
  return takePart()
elseif not again and not room() then
  return refuse()
end
local last = lastFence()
if not last then
  return { 'counter' }
elseif again then
  prolong(who, at, ttl)
elseif kind == 'exclusive' then
  call('SET', lock, who, 'PX', ttl)
else
  add()
end
call('ZREM', line, place, '-' .. place)
-- Several permits may have become free, and each release has named this one. The line may be gone, and its slot on its way.
if kind == 'limited' and at.count + 1 < limit and redis.pcall('EXISTS', line) == 1 then
  local other = match(waiting(1)[1] or '', '^limited (.*)$')
  if other then
    redis.pcall('PUBLISH', line, other)
  end
end
if join == '' then
  fence = math.max(micros, last + 1)
  if kind == 'shared' then
    fence = fence + (rank - fence) % nodes
  end
  remember(fence)
end
return { 'held', fence, last >= micros }
