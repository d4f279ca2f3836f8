-- Saves the last fencing token for a week, in case the clock is set back. A counter that is not a
-- number is left alone. The write is optional: a full server may refuse it.
local function remember(fence)
  local last = redis.pcall('GET', counter)
  if not last or (tonumber(last) or math.huge) < tonumber(fence) then
    redis.pcall('SET', counter, fence, 'PX', '604800000')
  end
end
