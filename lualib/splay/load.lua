--- Generates closed-loop or open-loop load on a service, including YCSB's workloads, and measures
--- its performance.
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
--- In percentiles and distributions, a request that fails or never finishes is infinitely slow. The
--- mean of `latency` only covers the successes. If `pending` keeps growing, the service is
--- overloaded. Give your requests a timeout, or a closed-loop client will wait forever when a
--- message is lost. An error in `request` kills its thread, which in a closed loop also stops the
--- client. The request then no longer counts as pending, and produces no sample.
---
--- A request that returns nothing counts as a success. Return both results of a remote call, as in
--- `return rpc.call(server, "get")`. A request that returns only `nil` raises an error, because
--- that may be a failure that has lost its reason.
---
--- In experiments and in a run's summary, `throughput` covers the whole service. It counts the
--- successful requests per second across all instances, from the end of the first warm-up until the
--- last instance calls `stop` or exits. A crash or a pause doesn't end this interval.
---
--- `samples.csv` has extra measures: `load_active` is 1 when an instance starts measuring and 0
--- when it stops, `warming_up` has the latencies during the warm-up, and `read.load_pending` is the
--- part of `pending` that belongs to an operation such as `read`, unless that's 0.
---
--- A workload warms up once per run: an instance that starts it later, or restarts, measures from
--- the same time as the first one. On a testbed, this holds for the instances of each machine.
local events, measure = require "splay.events", require "splay.measure"
local find_problem = require("splay.load.settings").find_problem
local has_succeeded_with = require("splay.load.settings").has_succeeded
local mark, warn = require("splay.measure_core").mark, require("splay.layer_core").warn
local count_returns = require("splay.groups_core").returns
local warm_up_left = require("splay.measure_core").warm_up
-- Faults do not change the monotonic clock.
local clock = require("splay.misc_core").now

local M = {}

--- A handle to the clients started by one call.
---
--- `load.open { rate = 10, request = print }.stop()`
---@class splay.load.clients
---@field stop fun() stops issuing requests. The measurement ends unless another workload of the
--- same name is running

-- Raises an error for the caller's caller. `is_required` has the names of the known settings.
local function check(settings, is_required)
  local problem = find_problem(settings, is_required)
  if problem then error(problem, 3) end
end

-- By the prefix of their measures: the counts of the workloads that run, or that ran last.
local meters = {}

-- Returns the number of outstanding requests, and that of each operation.
-- A request whose thread has died of an error or was killed has ended without saying so.
local function count_pending(meter)
  local count, by_operation = 0, {}
  for thread, operation in pairs(meter.requesting) do
    if events.dead(thread) then
      meter.requesting[thread] = nil
    else
      count = count + 1
      if operation then by_operation[operation] = (by_operation[operation] or 0) + 1 end
    end
  end
  return count, by_operation
end

local function measure_pending(prefix, meter)
  local count, by_operation = count_pending(meter)
  measure(prefix .. "pending", count)
  for operation, own in pairs(by_operation) do
    measure(prefix .. operation .. ".load_pending", own)
  end
end

-- Gives `throughput` and `pending` for each second after `from`, while a workload uses the meter.
local function start_meter(prefix, from)
  -- `successes` is by second. A paused instance gives the samples of its seconds afterwards.
  -- `requesting` has the operation, or false, of each thread that waits for an answer.
  local earlier = meters[prefix] or { requesting = {} }
  local meter = { from = from, workloads = 0, requesting = earlier.requesting, successes = {} }
  if earlier.has_missed then
    warn("requests that finished between two workloads are missing from the "
      .. "statistics; to keep measuring during a pause, run a `load.closed` with `clients = 0`")
  end
  events.thread(function()
    local has_warm_up = from > clock()
    if has_warm_up then events.sleep(from - clock()) end
    if meter.workloads > 0 then mark(prefix .. "load_active", true) end
    -- If these never finish, they belong to the warm-up.
    if has_warm_up and meter.workloads > 0 and count_pending(meter) > 0 then
      measure_pending(prefix, meter)
    end
    for second = 1, math.huge do
      events.sleep(math.max(0, from + second - clock()))
      if meter.workloads == 0 then return end
      measure(prefix .. "throughput", meter.successes[second] or 0)
      measure_pending(prefix, meter)
      meter.successes[second] = nil
    end
  end)
  meters[prefix] = meter
  return meter
end

-- Returns the handle, a function that tells whether the load goes on, and one that makes a request.
-- `send` gets the operation that `choose` has named, if any, and returns whether it has succeeded.
local function begin(settings, send, choose)
  local prefix, is_running = settings.name and settings.name .. "." or "", true
  local meter, warm_up = meters[prefix], settings.warm_up or 0
  -- An instance's later workloads are further phases, each with a warm-up of its own.
  local measured_from = clock() + (meter and warm_up or warm_up_left(prefix, warm_up))
  if not meter or meter.workloads == 0 then meter = start_meter(prefix, measured_from) end
  meter.workloads = meter.workloads + 1
  local function request(thread, start, ...)
    local operation = choose and choose() or false
    meter.requesting[thread] = operation
    local has_succeeded = send(operation, ...)
    meter.requesting[thread] = nil
    local now, latest = clock(), meters[prefix]
    if latest.workloads == 0 then
      latest.has_missed = true
      return
    end
    if now < measured_from then
      -- Other instances may measure already, and the throughput must count all requests.
      if has_succeeded then measure(prefix .. "warming_up", now - start) end
      return
    end
    local second = math.floor(now - latest.from) + 1
    if has_succeeded then latest.successes[second] = (latest.successes[second] or 0) + 1 end
    local name = has_succeeded and "latency" or "failed"
    measure(prefix .. name, now - start)
    if operation then measure(prefix .. operation .. "." .. name, now - start) end
  end
  local function stop()
    if not is_running then return end
    is_running, meter.workloads = false, meter.workloads - 1
    if meter.workloads == 0 then mark(prefix .. "load_active", false) end
  end
  return { stop = stop }, function() return is_running end, request
end

local function start_closed(settings, send, choose)
  local handle, is_running, request = begin(settings, send, choose)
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

local function start_open(settings, send, choose)
  local handle, is_running, request = begin(settings, send, choose)
  local due, returns = clock(), count_returns()
  events.thread(function()
    for number = 1, math.huge do
      due = due - math.log(1 - math.random()) / settings.rate
      if due > clock() then events.sleep(due - clock()) end
      if not is_running() then return end
      -- A paused node catches up on its requests, but an offline one had none to make.
      if count_returns() > returns then due, returns = clock(), count_returns() end
      local start, thread = due, nil
      thread = events.thread(function() request(thread, start, number) end)
    end
  end)
  return handle
end

local function sender(settings)
  return function(_, ...) return has_succeeded_with("request", settings.request(...)) end
end

---@class splay.load.closed
---@field clients integer the number of clients to run on this instance
---@field request fun(client: integer, number: integer): any sends one request and waits for the
--- response. It receives the client's index and the request's sequence number
---@field think? number|fun():number the think time between requests, in seconds, or a function that
--- returns it
---@field warm_up? number seconds before the measurement starts; defaults to 0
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
  return start_closed(settings, sender(settings))
end

---@class splay.load.open
---@field rate number the mean number of requests per second from this instance
---@field request fun(number: integer): any sends one request and waits for the response. It
--- receives the request's sequence number
---@field warm_up? number seconds before the measurement starts; defaults to 0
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
  return start_open(settings, sender(settings))
end

---@class splay.load.keys
---@field count? integer the keys are the integers from 1 to `count`; defaults to 1,000
---@field distribution? string one of the distributions in the table; defaults to "uniform"
---@field exponent? number for `zipfian` and `latest`; defaults to 0.99
---@field hot_keys? number for `hotspot`; defaults to 0.2
---@field hot_requests? number for `hotspot`; defaults to 0.8
---@field conflict_rate? number for `conflicts`; defaults to 0.02
---@field scatter? boolean spreads the popular keys over the whole range, in the same way on every
--- instance

--- A source of keys.
---
--- ```lua
--- local keys = load.keys { distribution = "latest" }
--- keys.add(keys.new())
--- ```
---@class splay.load.generator
---@field draw fun(): integer returns a random key
---@field new fun(): integer returns a key to insert. It's above `count`, and no other instance with
--- the same `count` gets it
---@field add fun(key: integer) makes an inserted key the most popular one under `latest`

--- Creates a source of random keys. Its time and memory don't depend on the number of keys.
---
--- | distribution | `draw` returns |
--- |---|---|
--- | `uniform` | every key equally often |
--- | `zipfian` | key k with a probability proportional to 1 / k ^ `exponent` |
--- | `hotspot` | one of the first `hot_keys` × `count` keys with probability `hot_requests` |
--- | `latest` | like `zipfian`, but counting back from the key that this source added last |
--- | `conflicts` | key 1 with probability `conflict_rate`, and otherwise a new key |
---
--- `load.keys { count = 1e9, distribution = "zipfian" }.draw()  --> e.g. 17`
---
--- Errors: raises an error if a setting is unknown, out of range, or meant for another
--- distribution.
---@param settings splay.load.keys
---@return splay.load.generator
function M.keys(settings)
  local keys, problem = require("splay.load.keys").new(settings, "uniform")
  if not keys then error(problem, 2) end
  return keys
end

---@class splay.load.ycsb
---@field workload string|table<string, number> a letter, or your own proportions, such as
--- `{ read = 0.9, update = 0.1 }` for 90% reads
---@field read? fun(key: integer, client: integer): any returns the key's value, or nil if it has
--- none
---@field update? fun(key: integer, value: string, client: integer): any writes a value
---@field insert? fun(key: integer, value: string, client: integer): any defaults to `update`
---@field scan? fun(key: integer, count: integer, client: integer): any reads up to `count` keys in
--- order, starting at `key`
---@field keys? splay.load.keys overrides the workload's 1,000 scattered keys
---@field value_bytes? integer values are unique strings, padded to this length; defaults to 100
---@field history? string the name of a [history](splay.check.md#checkhistory) that records
--- everything except scans
---@field level? string the consistency level that the history must satisfy
---@field clients? integer runs a closed loop, as in `load.closed`
---@field think? number|fun():number the closed loop's think time
---@field rate? number runs an open loop, as in `load.open`
---@field warm_up? number seconds before the measurement starts; defaults to 0
---@field name? string a prefix for the names of this workload's measures

--- Runs one of YCSB's core workloads against your store's functions. Besides the usual measures, it
--- records each operation's own, such as `read.latency` and `update.failed`.
---
--- | workload | operations | keys |
--- |---|---|---|
--- | A | 50% `read`, 50% `update` | `zipfian` |
--- | B | 95% `read`, 5% `update` | `zipfian` |
--- | C | 100% `read` | `zipfian` |
--- | D | 95% `read`, 5% `insert` | `latest`, with this instance's inserts |
--- | E | 95% `scan` of 1 to 100 keys, 5% `insert` | `zipfian` |
--- | F | 50% `read`, 50% `read_modify_write`, which reads a key and then updates it | `zipfian` |
---
--- The keys follow an exact Zipf law, unlike those of YCSB's scrambled generator, so conflict rates
--- are higher than YCSB's. With 1,000 keys, the hottest one gets 13% of the requests instead of 4%.
---
--- A function fails by returning `false` or `nil, reason`. Only `read` and `scan` may return just
--- `nil`. `read` can also return `true, value`, as `log:submit` does. There's no loading phase, and
--- a history expects the store to start empty.
---
--- `client` numbers this workload's clients from 1. Each has one request at a time, and is a
--- session in the history. An open loop adds a client whenever all the others are busy.
---
--- ```lua
--- local store = {}
--- load.ycsb {
---   workload = "b", rate = 100, keys = { count = 1e6 },
---   read = function(key) return store[key] end,
---   update = function(key, value) store[key] = value end,
--- }.stop()
--- ```
---
--- Errors: raises an error if a setting is unknown or out of range, if a function that the workload
--- needs is missing, or unless exactly one of `clients` and `rate` is set.
---@param settings splay.load.ycsb
---@return splay.load.clients
function M.ycsb(settings)
  check(settings, {
    workload = true, read = false, update = false, insert = false, scan = false, keys = false,
    value_bytes = false, history = false, level = false, clients = false, think = false,
    rate = false, warm_up = false, name = false,
  })
  if not settings.clients == not settings.rate then error("set either `clients` or `rate`", 2) end
  if settings.rate and settings.think then error("`think` needs `clients` instead of `rate`", 2) end
  local workload, problem = require("splay.load.ycsb").new(settings)
  if not workload then error(problem, 2) end
  if settings.clients then return start_closed(settings, workload.send, workload.choose) end
  local idle, count = {}, 0
  local function send(operation)
    local client = table.remove(idle) or count + 1
    count = math.max(count, client)
    local has_succeeded = workload.send(operation, client)
    idle[#idle + 1] = client
    return has_succeeded
  end
  return start_open(settings, send, workload.choose)
end

return M
