-- The older protocol of SETNX and GETSET, made atomic on our side. `action` is set before this.
--
-- There a lock is the time at which it ends, in ms since 1970 by this server's clock. It is taken with SETNX or, once it has ended,
-- with GETSET, by whoever is given back the very time that he has read. So what has ended is overwritten and never deleted, and
-- stays for 10 s: others may be about to compare it. Whose a lock of ours is stands in a record beside it, "<end> <who>", which is
-- good for as long as the lock is that end.
--
-- KEYS  the lock, the record, the fence counter
-- ARGV and answers are those of the script that is called like the action: acquire.lua, extend.lua, release.lua, inspect.lua,
-- for one lock
local lock, record, counter = KEYS[1], KEYS[2], KEYS[3]
-- include remember.lua
-- include common.lua

-- Who has the lock, and for how many ms more; nothing when it is free. An end that is not about now is none in ms.
local function holder()
  local form, left = call('TYPE', lock).ok, call('PTTL', lock)
  if form == 'zset' then -- a newer service's, which others take part in
    local at = look()
    return at.kind == 'conflict' and at.kind or at.kind and at.value, at.left
  end
  local text = form == 'string' and call('GET', lock) or ''
  local ends = match(text, '^%d+$') and tonumber(text)
  if form == 'none' or ends and ends > 1e12 and ends < now then
    return
  elseif not ends and text ~= '' and left >= 0 then
    return text, left -- another library's
  elseif not ends or ends < 1e12 or ends > now + 3e11 then
    return 'conflict'
  end
  local theirs, who = match(call('GET', record) or '', '^(%d+) (.*)$')
  return theirs == text and who or text, ends - now
end

local who, fence, ttl = ARGV[1], ARGV[2], tonumber(ARGV[3])
local held, left = holder()

local function write(who, ms)
  if held then
    call('PEXPIRE', lock, ms + 10000) -- for a full server then allows what follows
  end
  call('SET', lock, string.format('%.0f', now + ms), 'PX', ms + 10000)
  call('SET', record, string.format('%.0f ', now + ms) .. who, 'PX', ms + 10000)
end

local gone = { (not held or match(held, '^latchkit done')) and 'gone' or 'taken' }

if held == 'conflict' and (action == 'acquire' or action == 'inspect') then
  return { 'conflict' }
elseif action == 'acquire' then
  local last = lastFence()
  if held and held ~= who then
    return { 'refused', held, math.max(left, 1) }
  elseif not last then
    return { 'counter' }
  end
  write(who, math.max(left or 0, ttl))
  fence = math.max(micros, last + 1)
  remember(fence)
  return { 'held', fence, fence > micros }
elseif action == 'extend' then
  if held ~= who then
    return gone
  elseif left < ttl then
    write(who, ttl)
  end
  remember(fence)
  return { 'held' }
elseif action == 'release' then
  local keep, done, late = ttl, ARGV[5] or '', ARGV[6] == '1'
  if late and match(held or '', '^latchkit done') then
    done = held -- another has done the work as well, and his answer stays
    keep = math.max(keep, left)
  elseif held ~= who and not (late and not held) and not (done ~= '' and held == done) then
    return gone
  end
  if done == '' then
    call('DEL', lock, record)
  else
    write(done, keep)
  end
  remember(fence)
  return { 'held' }
elseif ARGV[4] == 'force' then
  if held then
    call('DEL', lock, record)
  end
  return { 0 }
end
return { -1, {}, held and brief(held), left }
