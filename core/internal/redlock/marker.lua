-- Reports whether a RedLock node still has its data, and enrols a node that has lost it.
--
-- The marker contains the replication ID under which it was written. FLUSHALL deletes the marker.
-- A restart or a promotion changes the ID, and so invalidates a marker that was restored from a
-- snapshot or received from a master.
--
-- The ID also changes when a master gets its first replica (redis-cli --rdb is one), and when it
-- frees its replication backlog. It has lost nothing then. To recognize that, the epoch of an
-- enrolled node ends in ".<run ID>", which names the server process.
--
-- A new epoch contains "@<seconds>" if the node has lost nothing since the server started, at that
-- time at the latest. Older versions treat it as a part of the name.
--
-- KEYS[1]  the marker: "<replication ID> <epoch> new", or "... enrolled"
-- KEYS[2]  exists during the quarantine
-- ARGV[1]  a random name for a new epoch
-- ARGV[2]  the epoch to enrol, or ""
-- ARGV[3]  its quarantine in milliseconds
-- Returns  "<marker> <milliseconds of quarantine left> <seconds> <microseconds>"
local replication = redis.call('INFO', 'replication')
local replid = string.match(replication, 'master_replid:(%x+)')
local marker = redis.call('GET', KEYS[1]) or ''
local markerReplid, epoch, state = string.match(marker, '^(%x+) (%S+) (%a+)$')

local function runID()
  return string.match(redis.call('INFO', 'server'), 'run_id:(%x+)')
end

-- Reports whether the statistics show that the server process has run none of the commands.
local function neverRan(commands)
  local stats = redis.call('INFO', 'commandstats')
  -- Redis 6 does not count subcommands, so there any CONFIG may have been a reset.
  for _, command in ipairs({ 'config|resetstat', 'config', unpack(commands) }) do
    if string.find(stats, 'cmdstat_' .. command .. ':', 1, true) then
      return false
    end
  end
  return string.find(stats, 'cmdstat_info:', 1, true) ~= nil -- otherwise the statistics are hidden
end

-- Reports whether the server process has always been a master. master_replid2 alone does not prove
-- that: a promotion sets it, but the first replica afterwards clears it. A master becomes a replica
-- only by a command.
local function wasAlwaysMaster()
  return string.find(replication, 'master_replid2:0+\r') and neverRan({ 'replicaof', 'slaveof', 'failover' })
end

-- Reports whether the process that was enrolled has been a master ever since.
local function keptItsData()
  local enrolledRun = state == 'enrolled' and string.match(epoch, '%.(%x+)$')
  return enrolledRun and enrolledRun == runID() and wasAlwaysMaster()
end

-- Returns the name of a new epoch. The time of the loss is known only if nothing can have removed a
-- lock since the server started. That is decided here and not at the enrolment, because a rollback
-- runs DEL too.
local function newEpoch()
  local uptime = string.match(redis.call('INFO', 'server'), 'uptime_in_seconds:(%d+)')
  local removedNothing = neverRan({ 'flushall', 'flushdb', 'swapdb', 'del', 'unlink', 'debug' })
    and string.find(redis.call('INFO', 'stats'), '\nevicted_keys:0\r', 1, true)
  if not (uptime and removedNothing and wasAlwaysMaster()) then
    return ARGV[1]
  end
  return ARGV[1] .. '@' .. (redis.call('TIME')[1] - uptime + 1) -- both are rounded down
end

if markerReplid ~= replid then
  if not keptItsData() then
    epoch, state = newEpoch(), 'new'
  end
  marker = table.concat({ replid, epoch, state }, ' ')
  redis.call('SET', KEYS[1], marker)
elseif state == 'new' and epoch == ARGV[2] then
  state = 'enrolled'
  marker = table.concat({ replid, epoch, state }, ' ')
  redis.call('SET', KEYS[2], '')
  redis.call('PEXPIRE', KEYS[2], ARGV[3]) -- 0 deletes the key
  redis.call('SET', KEYS[1], marker)
end

-- An older version enrols without the run ID. A server that refuses the write stays usable.
local run = state == 'enrolled' and not string.find(epoch, '.', 1, true) and runID()
if run then
  local bound = table.concat({ replid, epoch .. '.' .. run, state }, ' ')
  if redis.pcall('SET', KEYS[1], bound).ok then
    marker = bound
  end
end

local clock = redis.call('TIME')
return table.concat({ marker, redis.call('PTTL', KEYS[2]), clock[1], clock[2] }, ' ')
