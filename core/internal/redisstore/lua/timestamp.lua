-- The legacy SETNX and GETSET protocol, made atomic on our side. `action` is declared before this.
--
-- In that protocol a lock's value is the time at which it ends, in ms since 1970 by this server's
-- clock. A client takes it with SETNX or, once it has ended, with GETSET, and wins if it gets back
-- the time that it had read. So an ended lock is overwritten rather than deleted, and stays for
-- 10 s, because others may be about to compare it.
--
-- The protocol has no owner. Ours is in a record beside the lock, "<end> <value>", which is valid as
-- long as the lock holds that end.
--
-- KEYS  the lock, the record, the fence counter
-- ARGV and replies are those of acquire.lua, extend.lua, release.lua or inspect.lua, for one lock
local lock, record, counter = KEYS[1], KEYS[2], KEYS[3]
local queue -- this protocol has none
-- include remember.lua
-- include common.lua

-- Returns the holder's value and its remaining ms, "conflict", or nothing if the lock is free.
local function readHolder()
  local form, left = call('TYPE', lock).ok, call('PTTL', lock)
  if form == 'zset' then -- held by a service that has moved on to the Redis backend
    local state = readLock()
    return state.kind == 'conflict' and state.kind or state.kind and state.value, state.left
  end

  local text = form == 'string' and call('GET', lock) or ''
  local ends = match(text, '^%d+$') and tonumber(text)
  if form == 'none' or ends and ends > 1e12 and ends < now() then
    return
  elseif not ends and text ~= '' and left >= 0 then
    return text, left -- another library's lock
  elseif not ends or ends < 1e12 or ends > now() + 3e11 then
    return 'conflict' -- not a plausible time in ms
  end

  local recordedEnd, recordedValue = match(call('GET', record) or '', '^(%d+) (.*)$')
  return recordedEnd == text and recordedValue or text, ends - now()
end

local value, fence, ttl = ARGV[1], ARGV[2], tonumber(ARGV[3])
local held, left = readHolder()
local isDone = held and kindOf(held) == 'done'

local function lost()
  requireMaster()
  return { (not held or isDone) and 'gone' or 'taken' }
end

local function write(holder, ms)
  if held then
    call('PEXPIRE', lock, ms + 10000) -- a full server allows further writes once a script has written
  end
  local ends = string.format('%.0f', now() + ms)
  call('SET', lock, ends, 'PX', ms + 10000)
  call('SET', record, ends .. ' ' .. holder, 'PX', ms + 10000)
end

local function acquire()
  local last = lastFence()
  if held and held ~= value then
    return { 'refused', held, math.max(left, 1) }
  elseif not last then
    return { 'counter' }
  end

  write(value, math.max(left or 0, ttl))
  fence = math.max(micros(), last + 1)
  remember(fence)
  return { 'held', fence, fence > micros() or clockIsCoarse or false }
end

local function extend()
  if held ~= value then
    return lost()
  elseif left < ttl then
    write(value, ttl)
  end
  remember(fence)
  return { 'held' }
end

local function release()
  local keep, done, late = ttl, ARGV[5] or '', ARGV[6] == '1'
  local isRetry = done ~= '' and held == done
  local mayComplete = late and not held

  if late and isDone then
    -- Another caller has completed the work too, and its result stays.
    done, keep = held, math.max(keep, left)
  elseif held ~= value and not mayComplete and not isRetry then
    return lost()
  end

  if done == '' then
    call('DEL', lock, record)
  else
    write(done, keep)
  end
  remember(fence)
  return { 'held' }
end

if held == 'conflict' and (action == 'acquire' or action == 'inspect') then
  return { 'conflict' }
elseif action == 'acquire' then
  return acquire()
elseif action == 'extend' then
  return extend()
elseif action == 'release' then
  return release()
elseif ARGV[4] == 'force' then
  if held then
    call('DEL', lock, record)
  end
  return { 0 }
end
return { -1, {}, held and withoutResult(held), left }
