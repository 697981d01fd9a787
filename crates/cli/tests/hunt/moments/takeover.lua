-- Node 1 leads until both others have resigned from it. A node resigns when the leader is silent,
-- or when its peer has resigned. The bug: a resignation is only kept in memory, so a node that
-- restarts asks the others instead, although its own resignation may still be on its way.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local p = require("splay.cli").parameters { bug = false }
local disk, records = assert(require("splay.journal").open("life"))
local others, on = splay.nodes.without(messages.nodes(), job.me), messages.on
local has_resigned, is_ready, silence, calm = records[#records] == "resigned", #records == 0, 0, {}
local took_over, supported = nil, nil
if is_ready then disk:append "started" end

local function resign(is_answer)
  if not p.bug then disk:append "resigned" end
  has_resigned = true
  messages.broadcast(others, "resign", is_answer)
end

function on.resign(from, is_answer)
  if not is_ready then return end
  if not has_resigned then resign(true) end
  if is_answer and job.position > 1 and from.position > 1 then
    took_over = took_over or os.clock()
  end
end

function on.beat(from, at)
  silence = 0
  if is_ready and not has_resigned then messages.send(from, "support", at) end
end

function on.support(_, at) supported = at end

function on.ask(from)
  if is_ready and not has_resigned then messages.send(from, "calm") end
end

function on.calm(from)
  calm[from] = true
  is_ready = is_ready or misc.size(calm) == #others
end

check.expose(function() return { took_over = took_over, supported = supported } end)
check.global("the old leader has no support after a takeover", function(nodes)
  local first, last = math.huge, 0
  for _, node in ipairs(nodes) do
    local state = node.state or {}
    first, last = math.min(first, state.took_over or first), math.max(last, state.supported or 0)
  end
  return last <= first
end)

messages.every(0.25, function()
  silence = silence + 1
  if not is_ready then
    messages.broadcast(others, "ask")
  elseif job.position == 1 and not has_resigned then
    messages.broadcast(others, "beat", os.clock())
  elseif silence > 4 and not has_resigned then
    resign(false)
  end
end)
events.run()
