--- The key distributions of `splay.load`. A draw takes constant time, however many keys there are.

local find_problem = require("splay.load.settings").find_problem
local abs, exp, floor, fmod, log = math.abs, math.exp, math.floor, math.fmod, math.log

local M = {}

-- The settings that belong to each distribution, with YCSB's defaults.
local DEFAULTS = {
  uniform = {},
  zipfian = { exponent = 0.99 },
  latest = { exponent = 0.99 },
  hotspot = { hot_keys = 0.2, hot_requests = 0.8 },
  conflicts = { conflict_rate = 0.02 },
}
local SETTINGS = {
  count = false, distribution = false, scatter = false, exponent = false, hot_keys = false,
  hot_requests = false, conflict_rate = false,
}
local DEFAULT_COUNT = 1000
-- An instance that adds fewer keys than this per second never repeats one after a restart.
local NEW_KEYS_PER_SECOND = 1e5
local GOLDEN_SECTION = (math.sqrt(5) - 1) / 2

---@param count integer
---@return integer
local function uniform(count) return floor(math.random() * count) + 1 end

-- Zipf's law ------------------------------------------------------------------------------------
-- Rejection-inversion, by W. Hörmann and G. Derflinger: draw x with the density x^-s by inverting
-- its integral, and round it to k. The area around k is a little more than k^-s, because the curve
-- is convex, so rejecting the excess leaves exactly Zipf's probabilities.

-- (e^x - 1) / x, which must stay precise near 0, where the exponent is close to 1.
---@param x number
---@return number
local function exp_ratio(x)
  if abs(x) > 1e-4 then return (exp(x) - 1) / x end
  return 1 + x / 2 + x * x / 6
end

-- log(1 + x) / x, likewise.
---@param x number
---@return number
local function log_ratio(x)
  if abs(x) > 1e-4 then return log(1 + x) / x end
  return 1 - x / 2 + x * x / 3
end

-- The integral of t^-s from 1 to x.
---@param x number
---@param s number
---@return number
local function area_until(x, s) return log(x) * exp_ratio((1 - s) * log(x)) end

---@param count integer
---@param s number
---@return integer rank
local function zipf(count, s)
  local low, high = area_until(1.5, s) - 1, area_until(count + 0.5, s)
  while true do
    local area = low + math.random() * (high - low)
    local x = exp(area * log_ratio(math.max(-1, (1 - s) * area)))
    local rank = math.max(1, math.min(count, floor(x + 0.5)))
    -- The area is too coarse to judge rare ranks. Their excess is less than a millionth.
    if (s + 1) ^ 2 < 1e-5 * rank * rank then return rank end
    if area >= area_until(rank + 0.5, s) - rank ^ -s then return rank end
  end
end

-- Scattering ------------------------------------------------------------------------------------

---@param a integer
---@param b integer
---@return integer
local function greatest_common_divisor(a, b)
  while b > 0 do a, b = b, fmod(a, b) end
  return a
end

-- Returns a permutation of the keys that puts neighbours far apart. A hash, which YCSB uses, would
-- merge some keys and change their probabilities.
---@param count integer
---@return fun(rank: integer): integer
local function new_permutation(count)
  local step = math.ceil(GOLDEN_SECTION * count)
  while greatest_common_divisor(step, count) > 1 do step = step + 1 end
  return function(rank)
    local product = 0 -- of the rank and the step, twelve bits at a time so that it stays exact
    for shift = 36, 0, -12 do
      product = fmod(product * 4096 + floor(rank / 2 ^ shift) % 4096 * step, count)
    end
    return product + 1
  end
end

-- Keys ------------------------------------------------------------------------------------------

local new_keys -- the number of this instance's latest new key

-- Instances take turns in the keys above `count`.
---@param count integer
---@return integer
local function new_key(count)
  local own = job or { position = 1, total = 1 }
  if not new_keys then
    local now = require("splay.misc").time()
    new_keys = floor(math.max(0, now - (own.started or now)) * NEW_KEYS_PER_SECOND)
  end
  new_keys = new_keys + 1
  return count + (new_keys - 1) * (own.total or #own.nodes) + own.position
end

---@param settings any
---@param default_distribution string
---@return table? complete with the defaults
---@return string? problem
local function read(settings, default_distribution)
  local problem = find_problem(settings, SETTINGS)
  if problem then return nil, problem end
  local p = { count = DEFAULT_COUNT, distribution = default_distribution, scatter = false }
  local distribution = settings.distribution or default_distribution
  if not DEFAULTS[distribution] then
    return nil, "`distribution` must be uniform, zipfian, hotspot, latest or conflicts"
  end
  for name, value in pairs(DEFAULTS[distribution]) do p[name] = value end
  for name, value in pairs(settings) do
    if p[name] == nil then
      return nil, ("`%s` doesn't apply to the distribution `%s`"):format(name, distribution)
    end
    p[name] = value
  end
  return p
end

--- Returns a generator, or nil and what is wrong with the settings.
---@param settings any
---@param default_distribution string
---@return splay.load.generator?
---@return string? problem
function M.new(settings, default_distribution)
  local p, problem = read(settings, default_distribution)
  if not p then return nil, problem end
  local count, inserted = p.count, {} -- only `latest` remembers the inserted keys
  local key_of = p.scatter and new_permutation(count) or function(rank) return rank end
  local draw = {}

  function draw.uniform() return uniform(count) end
  function draw.zipfian() return key_of(zipf(count, p.exponent)) end

  function draw.latest()
    local index = count + #inserted + 1 - zipf(count + #inserted, p.exponent)
    return index > count and inserted[index - count] or key_of(index)
  end

  function draw.hotspot()
    local hot = math.max(1, floor(p.hot_keys * count + 0.5))
    if hot == count or math.random() < p.hot_requests then return key_of(uniform(hot)) end
    return key_of(hot + uniform(count - hot))
  end

  function draw.conflicts()
    return math.random() < p.conflict_rate and key_of(1) or new_key(count)
  end

  return {
    draw = draw[p.distribution],
    new = function() return new_key(count) end,
    add = function(key)
      if p.distribution == "latest" then inserted[#inserted + 1] = key end
    end,
  }
end

return M
