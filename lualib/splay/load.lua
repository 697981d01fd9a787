--- Generates closed-loop or open-loop load on a service, and measures its performance.
---
--- ```lua
--- local load = require "splay.load"
--- local clients = load.closed { clients = 4, request = function() events.sleep(0.01) end }
--- events.sleep(0.05)
--- clients.stop()
--- ```
---
--- After the warm-up, the clients record these samples with `splay.measure`:
---
--- | measure | sample |
--- |---|---|
--- | `latency` | the duration of each successful request, in seconds |
--- | `failed` | the duration in seconds of each request that returns `false` or `nil, reason` |
--- | `throughput` | the number of successful requests per second on this instance |
--- | `pending` | the number of outstanding requests on this instance at the end of each second |
---
--- A workload with `name = "reads"` records `reads.latency`, `reads.failed` and so on. Workloads
--- that share a name are counted together, as are all unnamed workloads. To change the load, stop
--- one workload and start the next; the first one's outstanding requests still count.
---
--- If `pending` keeps growing, the service is overloaded, and its slowest requests are missing from
--- `latency`. Give your requests a timeout, or a closed-loop client will wait forever when a
--- message is lost. An error in `request` kills its thread, which in a closed loop also stops the
--- client. The request then no longer counts as pending, and produces no sample.
---
--- A request that returns nothing, or just `nil`, counts as a success. Make sure to return both
--- results of a remote call, as in `return rpc.call(server, "get")`, because a failure can only be
--- detected from the second result, the error message.
---
--- In experiments and in a run's summary, `throughput` covers the whole service. It counts the
--- successful requests per second across all instances, from the end of the first warm-up until the
--- last instance calls `stop` or exits. A crash or a pause doesn't end this interval. Two extra
--- measures in `samples.csv` are used to compute the total: `load_active` is 1 when an instance
--- starts measuring and 0 when it stops, and `warming_up` records the latencies during the warm-up.
---
--- An instance warms up again after a restart. During that warm-up, its requests count towards the
--- service's throughput, but not towards `latency` or `failed`. Under churn, use the experiment's
--- `warm_up` setting instead.
---
--- Since: 0.3
local events, measure = require "splay.events", require "splay.measure"
local mark, warn = require("splay.measure_core").mark, require("splay.layer_core").warn
-- Faults do not change the monotonic clock.
local clock = require("splay.misc_core").now

local M = {}

--- A handle to the clients started by one call.
---
--- `load.open { rate = 10, request = print }.stop()`
---@class splay.load.clients
---@field stop fun() stops issuing requests. The measurement ends unless another workload of the
--- same name is running

local function is_time(value) return type(value) == "number" and value >= 0 end

local FIELDS = {
  request = { "a function", function(value) return type(value) == "function" end },
  clients = { "a whole number", function(value) return is_time(value) and value % 1 == 0 end },
  rate = { "a positive number", function(value) return is_time(value) and value > 0 end },
  name = { "a string", function(value) return type(value) == "string" end },
  think = {
    "a number of seconds, or a function",
    function(value) return is_time(value) or type(value) == "function" end,
  },
  warm_up = { "a number of seconds", is_time },
}

-- Raises an error for the caller's caller. `is_required` has the names of the known settings.
local function check(settings, is_required)
  if type(settings) ~= "table" then error("a table of settings expected", 3) end
  for name in pairs(settings) do
    if is_required[name] == nil then error(("unknown setting `%s`"):format(tostring(name)), 3) end
  end
  for name, required in pairs(is_required) do
    local expected, fits = unpack(FIELDS[name])
    if (required or settings[name] ~= nil) and not fits(settings[name]) then
      error(("`%s` must be %s"):format(name, expected), 3)
    end
  end
end

-- By the prefix of their measures: the counts of the workloads that run, or that ran last.
local meters = {}

-- A request whose thread has died of an error or was killed has ended without saying so.
local function count_pending(meter)
  local count = 0
  for thread in pairs(meter.requesting) do
    if events.dead(thread) then meter.requesting[thread] = nil else count = count + 1 end
  end
  return count
end

-- Gives `throughput` and `pending` for each second after `from`, while a workload uses the meter.
local function start_meter(prefix, from)
  -- `successes` is by second. A paused instance gives the samples of its seconds afterwards.
  -- `requesting` is the set of the threads that wait for an answer.
  local earlier = meters[prefix] or { requesting = {} }
  local meter = { from = from, workloads = 0, requesting = earlier.requesting, successes = {} }
  if earlier.has_missed then
    warn("requests that finished between two workloads are missing from the "
      .. "statistics; to keep measuring during a pause, run a `load.closed` with `clients = 0`")
  end
  events.thread(function()
    if from > clock() then events.sleep(from - clock()) end
    if meter.workloads > 0 then mark(prefix .. "load_active", true) end
    for second = 1, math.huge do
      events.sleep(math.max(0, from + second - clock()))
      if meter.workloads == 0 then return end
      measure(prefix .. "throughput", meter.successes[second] or 0)
      measure(prefix .. "pending", count_pending(meter))
      meter.successes[second] = nil
    end
  end)
  meters[prefix] = meter
  return meter
end

-- Returns the handle, a function that tells whether the load goes on, and one that makes a request.
local function begin(settings)
  local measured_from = clock() + (settings.warm_up or 0)
  local prefix, is_running = settings.name and settings.name .. "." or "", true
  local meter = meters[prefix]
  if not meter or meter.workloads == 0 then meter = start_meter(prefix, measured_from) end
  meter.workloads = meter.workloads + 1
  local function request(thread, start, ...)
    meter.requesting[thread] = true
    local result, reason = settings.request(...)
    meter.requesting[thread] = nil
    local has_failed = result == false or (result == nil and reason ~= nil)
    local now, latest = clock(), meters[prefix]
    if latest.workloads == 0 then
      latest.has_missed = true
      return
    end
    if now < measured_from then
      -- Other instances may measure already, and the throughput must count all requests.
      if not has_failed then measure(prefix .. "warming_up", now - start) end
      return
    end
    local second = math.floor(now - latest.from) + 1
    if not has_failed then latest.successes[second] = (latest.successes[second] or 0) + 1 end
    measure(prefix .. (has_failed and "failed" or "latency"), now - start)
  end
  local function stop()
    if not is_running then return end
    is_running, meter.workloads = false, meter.workloads - 1
    if meter.workloads == 0 then mark(prefix .. "load_active", false) end
  end
  return { stop = stop }, function() return is_running end, request
end

---@class splay.load.closed
---@field clients integer the number of clients to run on this instance
---@field request fun(client: integer, number: integer): any sends one request and waits for the
--- response. It receives the client's index and the request's sequence number
---@field think? number|fun():number the think time between requests, in seconds, or a function that
--- returns it
---@field warm_up? number seconds before this instance starts measuring; defaults to 0
---@field name? string a prefix for the names of this workload's measures

--- Starts closed-loop clients, each of which sends its next request once the previous one has
--- finished. A slow service therefore receives fewer requests. The clients' first requests are
--- staggered over the think time.
---
--- `load.closed { clients = 8, think = 0.1, request = function() events.sleep(0.01) end }.stop()`
---
--- Errors: raises an error if a setting is unknown, missing or out of range.
---@param settings splay.load.closed
---@return splay.load.clients
function M.closed(settings)
  check(settings, { clients = true, request = true, think = false, warm_up = false, name = false })
  local handle, is_running, request = begin(settings)
  local function think()
    if type(settings.think) == "function" then return settings.think() end
    return settings.think
  end
  for client = 1, settings.clients do
    local thread
    thread = events.thread(function()
      -- The random part keeps the clients of different instances out of step too.
      local spread = think() or 0
      if spread > 0 then events.sleep(spread * (client - math.random()) / settings.clients) end
      local number = 0
      while is_running() do
        number = number + 1
        request(thread, clock(), client, number)
        events.sleep(think())
      end
    end)
  end
  return handle
end

---@class splay.load.open
---@field rate number the mean number of requests per second from this instance
---@field request fun(number: integer): any sends one request and waits for the response. It
--- receives the request's sequence number
---@field warm_up? number seconds before this instance starts measuring; defaults to 0
---@field name? string a prefix for the names of this workload's measures

--- Starts an open-loop workload with Poisson arrivals, running each request in its own thread.
--- Latency is measured from the time a request was due, so it includes any delay caused by a busy
--- or paused client.
---
--- `load.open { rate = 100, request = function() events.sleep(0.01) end }.stop()`
---
--- Errors: the same as `closed`.
---@param settings splay.load.open
---@return splay.load.clients
function M.open(settings)
  check(settings, { rate = true, request = true, warm_up = false, name = false })
  local handle, is_running, request = begin(settings)
  local due = clock()
  events.thread(function()
    for number = 1, math.huge do
      due = due - math.log(1 - math.random()) / settings.rate
      if due > clock() then events.sleep(due - clock()) end
      if not is_running() then return end
      local start, thread = due, nil
      thread = events.thread(function() request(thread, start, number) end)
    end
  end)
  return handle
end

return M
