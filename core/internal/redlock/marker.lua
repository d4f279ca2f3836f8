-- Reports whether a RedLock node still has its data, and enrols a node that has lost it.
--
-- The marker contains the replication ID under which it was written. FLUSHALL deletes the marker.
-- A restart or a promotion changes the ID, and so invalidates a marker that was restored from a
-- snapshot or received from a master.
--
-- KEYS[1]  the marker: "<replication ID> <epoch> new", or "... enrolled"
-- KEYS[2]  exists during the quarantine
-- ARGV[1]  a random name for a new epoch
-- ARGV[2]  the epoch to enrol, or ""
-- ARGV[3]  its quarantine in milliseconds
-- Returns  "<marker> <milliseconds of quarantine left> <seconds> <microseconds>"
local replid = string.match(redis.call('INFO', 'replication'), 'master_replid:(%x+)')
local marker = redis.call('GET', KEYS[1]) or ''

if string.sub(marker, 1, #replid) ~= replid then
  marker = replid .. ' ' .. ARGV[1] .. ' new'
  redis.call('SET', KEYS[1], marker)
elseif marker == replid .. ' ' .. ARGV[2] .. ' new' then
  marker = replid .. ' ' .. ARGV[2] .. ' enrolled'
  redis.call('SET', KEYS[2], '')
  redis.call('PEXPIRE', KEYS[2], ARGV[3]) -- 0 deletes the key
  redis.call('SET', KEYS[1], marker)
end

local clock = redis.call('TIME')
return table.concat({ marker, redis.call('PTTL', KEYS[2]), clock[1], clock[2] }, ' ')
