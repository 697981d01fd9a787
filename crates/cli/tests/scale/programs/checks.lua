-- Declares the check that the first argument names. Each node changes its state at instants of its
-- own, which is what makes a check's cost grow. The node in the second argument goes wrong.
require "splay.base"
local check = require "splay.check"

local is_faulty = job.position == tonumber(arg[2])
local state = { value = 0, elements = {} }
local checks = {}

local function change(rounds)
  events.sleep(1 + job.position / job.total)
  for round = 1, rounds or 10 do
    state.round = round
    events.sleep(0.0501)
  end
  state.value = is_faulty and -1 or 1
end

local function all_have(nodes, is_right)
  for _, node in ipairs(nodes) do
    if node.state and not is_right(node.state.value) then return false, "node " .. node.position end
  end
  return true
end

function checks.always()
  check.always("it", function() return state.value >= 0 end)
  change()
end

function checks.eventually()
  check.eventually("it", function() return state.value == 1 end, 3)
  change()
end

function checks.unreachable()
  change()
  if state.value < 0 then check.unreachable("it") end
end

function checks.reachable()
  local mark = check.reachable("it")
  change()
  if job.position == job.total and not is_faulty then mark() end
end

function checks.global()
  check.global("it", function(nodes)
    return all_have(nodes, function(value) return value >= 0 end)
  end)
  change(0)
end

function checks.converges()
  check.converges("it", 3, "value")
  change()
end

function checks.condition()
  check.converges("it", 3, function(nodes)
    return all_have(nodes, function(value) return value == 1 end)
  end)
  change()
end

function checks.set()
  local set = check.set("it", 3, "elements")
  if job.position == 1 then set:add("a"):ok() end
  change()
  state.elements.a = not is_faulty or nil
end

function checks.counter()
  check.counter("it", 3, "value"):add(1):ok()
  change()
  state.value = state.value * job.total
end

check.expose(function() return state end)

events.run(function()
  checks[arg[1]]()
  events.sleep(3600)
end)
