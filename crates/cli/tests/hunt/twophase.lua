-- Two-phase commit: the first node coordinates, all hold what was decided. What binds a node is in
-- a file before it is said. `bug` breaks it:
--   silence    who does not answer agrees      once  a decision is told once, nobody asks
--   impatient  who waits for too long gives it up
require "splay.base"
local rpc = require "splay.urpc"
local check, journal = require "splay.check", require "splay.journal"
local parallel = require "splay.parallel"

local p = require("splay.cli").parameters { bug = "none", period = 1 }
local me = job.position
local states, deciding = {}, {} -- by transaction: "prepared", "commit" or "abort"; under way here
local disk, records = assert(journal.open("transactions"))
for _, record in ipairs(records) do states[record.name] = record.state end

local function keep(name, state)
  if states[name] == state then return end
  states[name] = state
  assert(disk:append { name = name, state = state })
end

check.expose(function()
  local outcomes, waits = {}, false
  for name, state in pairs(states) do
    if state == "prepared" then waits = true else outcomes[name] = state end
  end
  return { outcomes = outcomes, waits = waits }
end)
check.global("all or nothing", function(nodes)
  local decided = {}
  for _, node in ipairs(nodes) do
    for name, outcome in pairs(node.state and node.state.outcomes or {}) do
      if (decided[name] or outcome) ~= outcome then return false, name .. " is done in part" end
      decided[name] = outcome
    end
  end
  return true
end)

local doubt
local function watch(name)
  if doubt and states[doubt] == "prepared" then return end
  doubt = name
  check.eventually("decided", function() return states[name] ~= "prepared" end, 10)
end

function prepare(name)
  if not states[name] then
    keep(name, math.random() < 0.8 and "prepared" or "abort")
    watch(name)
  end
  if p.bug == "impatient" then
    events.thread(function()
      events.sleep(2 * p.period)
      if states[name] == "prepared" then keep(name, "abort") end
    end)
  end
  return states[name] ~= "abort"
end

function decide(name, outcome)
  if states[name] ~= "abort" then keep(name, outcome) end
  return true
end

-- Whoever asks for what nobody has decided learns that it never will be.
function outcome_of(name)
  if deciding[name] then return nil end
  if not states[name] or states[name] == "prepared" then keep(name, "abort") end
  return states[name]
end

local function transact(name)
  deciding[name] = true
  local votes = parallel.each(job.nodes, function(node)
    local ok, answer = rpc.acall(node, { "prepare", name }, p.period)
    if not ok then return p.bug == "silence" end
    return answer[1]
  end)
  local outcome = "commit"
  for i = 1, #job.nodes do
    if not votes[i] then outcome = "abort" end
  end
  keep(name, outcome)
  parallel.each(job.nodes, function(node)
    rpc.acall(node, { "decide", name, outcome }, p.period)
  end)
  deciding[name] = nil
end

events.run(function()
  assert(rpc.server(job.me))
  if doubt == nil then
    for name, state in pairs(states) do if state == "prepared" then watch(name) end end
  end
  events.periodic(p.period, function()
    for name, state in pairs(states) do
      if state == "prepared" and p.bug ~= "once" then
        local ok, answer = rpc.acall(job.nodes[1], { "outcome_of", name }, p.period)
        if ok and answer[1] then decide(name, answer[1]) end
        return
      end
    end
  end)
  while me == 1 do
    events.sleep(p.period * math.random())
    transact(("%d-%d"):format(misc.time() * 1000, math.random(1e9)))
  end
end)
