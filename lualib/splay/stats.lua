--- Computes statistics from measurements: running mean and variance, percentiles, histograms and
--- one-line summaries.
local sqrt, floor, huge = math.sqrt, math.floor, math.huge

local M = {}

--- An accumulator that tracks a running mean and variance without storing the values. It uses
--- Welford's method, which stays accurate even when the mean is large and the variance is small.
--- The object is a plain table of numbers, so one instance can send it to another to be merged.
---
--- `local s = stats.running({ 1, 2, 3 })`
---@class splay.stats.Running
---@field n integer number of values added
---@field mean number mean of the values, or 0 if there are none
---@field m2 number sum of squared deviations from the mean
---@field min number smallest value, or infinity if there are none
---@field max number largest value, or negative infinity if there are none
local Running = {}
Running.__index = Running

--- Creates an accumulator for a running mean and variance.
---
--- `local s = stats.running(); s:add(1); s:add(3)`
--- `s.mean  --> 2`
---@param list number[]? initial values
---@return splay.stats.Running
function M.running(list)
  local s = setmetatable({ n = 0, mean = 0, m2 = 0, min = huge, max = -huge }, Running)
  for _, x in ipairs(list or {}) do s:add(x) end
  return s
end

--- Adds a value.
---
--- `s:add(6)`
--- `s.mean  --> 3`
---@param x number
function Running:add(x)
  self.n = self.n + 1
  local delta = x - self.mean
  self.mean = self.mean + delta / self.n
  self.m2 = self.m2 + delta * (x - self.mean)
  if x < self.min then self.min = x end
  if x > self.max then self.max = x end
end

--- Merges another accumulator into this one, as if all its values had been added here.
---
--- `s:merge(stats.running({ 6 }))`
--- `s.n  --> 4`
---@param other splay.stats.Running
function Running:merge(other)
  if other.n == 0 then return end
  local n, delta = self.n + other.n, other.mean - self.mean
  self.m2 = self.m2 + other.m2 + delta * delta * self.n * other.n / n
  self.mean = self.mean + delta * other.n / n
  self.n = n
  if other.min < self.min then self.min = other.min end
  if other.max > self.max then self.max = other.max end
end

--- Returns the sample variance: the sum of squared deviations from the mean, divided by n - 1.
---
--- `s:variance()  --> 1`
---@return number variance 0 if there are fewer than two values
function Running:variance()
  return self.n > 1 and self.m2 / (self.n - 1) or 0
end

--- Returns the standard deviation, which is the square root of the variance.
---
--- `s:deviation()  --> 1`
---@return number
function Running:deviation() return sqrt(self:variance()) end

--- Formats the count, mean, standard deviation, minimum and maximum as a single line.
---
--- `s:text()  --> "3 values, mean 2, deviation 1, 1 to 3"`
---@return string
function Running:text()
  if self.n == 0 then return "no value" end
  return ("%d values, mean %.4g, deviation %.4g, %.4g to %.4g"):format(
    self.n, self.mean, self:deviation(), self.min, self.max)
end

local function sorted(list)
  local copy = {}
  for i = 1, #list do copy[i] = list[i] end
  table.sort(copy)
  return copy
end

-- The percentile of a sorted list: the point `p` % of the way from the first to the last number.
local function at(list, p)
  local place = 1 + (#list - 1) * p / 100
  local below = floor(place)
  local low, high = list[below], list[below + 1]
  return high and low + (high - low) * (place - below) or low
end

--- Returns one or more percentiles of an array, interpolating linearly between values.
---
--- `stats.percentile({4, 1, 3, 2}, 50)  --> 2.5`
--- `stats.percentile({4, 1, 3, 2}, 0, 100)  --> 1, 4`
---
--- Errors: raises an error if a percentile isn't between 0 and 100.
---@param list number[] the values, in any order; the array isn't modified
---@param ... number percentiles, each from 0 to 100
---@return number? ... one value per percentile, or nil if the array is empty
function M.percentile(list, ...)
  local order, values = sorted(list), { ... }
  for i, p in ipairs(values) do
    if type(p) ~= "number" or p < 0 or p > 100 then
      error("percentile: not between 0 and 100: " .. tostring(p), 2)
    end
    values[i] = at(order, p) or nil
  end
  return unpack(values, 1, select("#", ...))
end

--- Returns the median of an array.
---
--- `stats.median({9, 1, 2})  --> 2`
---@param list number[]
---@return number? # nil if the array is empty
function M.median(list) return (M.percentile(list, 50)) end

--- Formats an array's count, mean, standard deviation and percentiles as a single line.
---
--- ```lua
--- stats.summary({ 1, 2, 3 })
---   --> "3 values, mean 2, deviation 1; min 1, 50 % 2, 90 % 2.8, 99 % 2.98, max 3"
--- ```
---@param list number[]
---@return string
function M.summary(list)
  if #list == 0 then return "no value" end
  local order, s = sorted(list), M.running(list)
  return ("%d values, mean %.4g, deviation %.4g; min %.4g, 50 %% %.4g, 90 %% %.4g, 99 %% %.4g, "
    .. "max %.4g"):format(s.n, s.mean, s:deviation(), s.min, at(order, 50), at(order, 90),
    at(order, 99), s.max)
end

--- A histogram with equal-width bins. Each bin includes its lower bound and excludes its upper
--- bound, except for the last bin, which includes both. Values outside the histogram's range are
--- counted separately.
---
--- `local h = stats.histogram(0, 4, 2, { 1, 3 })`
---@class splay.stats.Histogram
---@field from number lower bound of the first bin
---@field to number upper bound of the last bin
---@field counts integer[] number of values in each bin
---@field n integer total number of values added
---@field below integer number of values below `from`
---@field above integer number of values above `to`
local Histogram = {}
Histogram.__index = Histogram

--- Creates a histogram.
---
--- `local h = stats.histogram(0, 10, 5); h:add(3)`
--- `h.counts  --> { 0, 1, 0, 0, 0 }`
---
--- Errors: raises an error unless `from` is less than `to` and `bins` is a positive integer.
---@param from number lower bound of the first bin
---@param to number upper bound of the last bin; must be greater than `from`
---@param bins integer? number of bins, default 10
---@param list number[]? initial values
---@return splay.stats.Histogram
function M.histogram(from, to, bins, list)
  bins = bins or 10
  if not (from < to) or bins < 1 or bins % 1 ~= 0 then
    error("histogram: no such intervals", 2)
  end
  local h = { from = from, to = to, counts = {}, n = 0, below = 0, above = 0 }
  for i = 1, bins do h.counts[i] = 0 end
  setmetatable(h, Histogram)
  for _, x in ipairs(list or {}) do h:add(x) end
  return h
end

--- Adds a value to the histogram.
---
--- `h:add(3)`
--- `h.counts  --> { 1, 2 }`
---@param x number
function Histogram:add(x)
  self.n = self.n + 1
  if x < self.from then
    self.below = self.below + 1
  elseif x > self.to then
    self.above = self.above + 1
  else
    local bins = #self.counts
    local i = math.min(bins, 1 + floor((x - self.from) / (self.to - self.from) * bins))
    self.counts[i] = self.counts[i] + 1
  end
end

--- Renders the histogram as text. Each line shows one bin's lower bound, its count and a bar.
---
--- ```lua
--- print(h:text(10))
--- --> prints 0  1 ##########
--- --> 2  1 ##########
--- ```
---@param width integer? length of the longest bar in characters, default 50
---@return string
function Histogram:text(width)
  width = width or 50
  local most, lines = 1, {}
  for _, count in ipairs(self.counts) do most = math.max(most, count) end
  local labels, longest, digits = {}, 0, #tostring(most)
  for i = 1, #self.counts do
    labels[i] = ("%.4g"):format(self.from + (self.to - self.from) * (i - 1) / #self.counts)
    longest = math.max(longest, #labels[i])
  end
  for i, count in ipairs(self.counts) do
    local bar = ("#"):rep(floor(count / most * width + 0.5))
    lines[i] = ("%" .. longest .. "s  %" .. digits .. "d %s"):format(labels[i], count, bar)
      :gsub("%s+$", "")
  end
  if self.below > 0 then table.insert(lines, 1, self.below .. " below") end
  if self.above > 0 then lines[#lines + 1] = self.above .. " above" end
  return table.concat(lines, "\n")
end

return M
