-- The steps that the judges of several benches share.
local events, misc = require "splay.events", require "splay.misc"
local messages = require "splay.messages"
local parallel, rpc = require "splay.parallel", require "splay.urpc"

local M = {}

bench = {} -- the functions that the judge calls in each node

M.SILENT_SECONDS = 15 -- a node that answers no ping for so long counts as crashed
local CRASH_SECONDS = 0.5 -- for a node to answer the call that crashes it

local is_silenced = {} -- the nodes that this judge has crashed silently
local is_crashed, is_missing = {}, {} -- all that it has crashed; those that have stopped answering
local answer_seconds = 3 -- grows with the longest round trip

--- Makes a call, and returns its first result. A slow node is never mistaken for a crashed one, but
--- it can get the call twice.
---@async
---@param node table
---@param call string|table
---@return any result nil if the node has crashed
function M.call(node, call)
  local key = messages.node(node)
  local ok, results = rpc.acall(node, call, answer_seconds)
  if not (ok or is_crashed[key] or is_missing[key]) then
    local round_trip = rpc.ping(node, M.SILENT_SECONDS)
    if round_trip then
      answer_seconds = math.min(math.max(answer_seconds, 3 * round_trip), 2 * M.SILENT_SECONDS)
      ok, results = rpc.acall(node, call, answer_seconds)
    end
  end
  is_missing[key] = not (ok or is_crashed[key]) or nil
  return ok and results[1] or nil
end

--- Makes such a call to each node, and returns the results by index.
---@async
---@param nodes table
---@param call string|table
---@return table
function M.ask(nodes, call)
  return parallel.each(nodes, function(node) return M.call(node, call) end)
end

--- Adds the nodes that have stopped answering to a verdict. A judge that hears nobody has tested
--- nothing.
---@param property function as for `proof.judge`
---@return function
function M.counting_missing(property)
  return function()
    local ok, text, detail = property()
    local count = misc.size(is_missing)
    if count == 0 then return ok, text, detail end
    local hears_others = false
    for _, node in ipairs(messages.nodes()) do
      local is_gone = is_missing[node] or is_crashed[node]
      hears_others = hears_others or node ~= messages.me() and not is_gone
    end
    if not (hears_others or require("splay.proof").is_hunted()) then
      return false, ("no other node answers within %d s"):format(M.SILENT_SECONDS), detail
    end
    return ok, ("%s; no answer from %d of the nodes"):format(text, count), detail
  end
end

--- Starts the protocol under test.
---@param protocol string
---@param settings table
---@param ... string the functions of its interface
---@return table layer
function M.start(protocol, settings, ...)
  assert(job.list_type ~= "random", "the bench needs a head list of all nodes")
  local layer = require(protocol).start(settings)
  for _, name in ipairs { "wait_ready", ... } do
    if type(layer) ~= "table" or not layer[name] then
      error(("%s.start must return a layer with the function `%s`"):format(protocol, name), 0)
    end
  end
  function bench.is_ready() return layer.is_ready and "yes" or "no" end
  function bench.crash() require("splay.cli").crash(1, CRASH_SECONDS, CRASH_SECONDS) end

  -- A machine that loses its power closes no connection. The handler keeps the sockets open.
  function bench.fall_silent(seconds)
    function messages.on.bench_dismiss() require("splay.cli").crash(1, 0) end
    events.thread(function()
      events.sleep(CRASH_SECONDS)
      require("splay.layer").stop_all()
      rpc.stop_server(job.me.port)
      require("splay.cli").crash(1, seconds, seconds)
    end)
  end
  assert(rpc.server(job.me.port))
  return layer
end

--- Returns the nodes that answer, and a reason if one of them is not ready.
---@async
---@return table live
---@return string? reason
function M.live_nodes()
  local all, live, reason = {}, {}, nil
  for _, node in ipairs(messages.nodes()) do
    if not is_silenced[node] then all[#all + 1] = node end
  end
  local answers = M.ask(all, "bench.is_ready")
  for i, node in ipairs(all) do
    if answers[i] then live[#live + 1] = node end
    if answers[i] == "no" then reason = reason or ("node %d is not ready"):format(node.position) end
  end
  return live, reason
end

--- Crashes a fraction of the nodes, but not the judge.
---@async
---@param nodes table
---@param fraction number
---@param silent_seconds number? their connections stay open for this long, or until `dismiss`
---@return table survivors
function M.crash(nodes, fraction, silent_seconds)
  assert(fraction >= 0 and fraction < 1, "`fail` must be a fraction below 1")
  local survivors, victims = misc.shuffle(require("splay.nodes").without(nodes, job.me)), {}
  for i = 1, math.floor(fraction * #nodes + 0.5) do victims[i] = table.remove(survivors) end
  local call = silent_seconds and { "bench.fall_silent", silent_seconds }
  for _, node in ipairs(victims) do is_crashed[node], is_silenced[node] = true, call ~= nil end
  M.ask(victims, call or { "bench.crash", CRASH_SECONDS })
  events.sleep(CRASH_SECONDS)
  table.insert(survivors, messages.me())
  return survivors
end

--- Ends the nodes that have crashed silently.
function M.dismiss()
  for _, node in ipairs(messages.nodes()) do
    if is_silenced[node] then messages.send(node, "bench_dismiss") end
  end
end

return M
