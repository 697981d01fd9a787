-- Node 1 sends ten amounts to node 2, which keeps them as a set, as a list or as their sum. Node 2
-- makes a mistake with one of them.
require "splay.base"
local check, messages = require "splay.check", require "splay.messages"
local form, mistake, victim = arg[1], arg[2], tonumber(arg[3])
local updates = check[form == "sum" and "counter" or "set"]("nothing is lost", 1, form)
local state = { set = {}, list = {}, sum = 0 }
if job.position == 2 then check.expose(function() return state end) end

function messages.on.add(_, amount)
  if amount == victim and mistake == "skip" then return end
  state.set[amount], state.list[#state.list + 1], state.sum = true, amount, state.sum + amount
end

function messages.on.undo(_, amount)
  state.set[amount], state.list[#state.list], state.sum = nil, nil, state.sum - amount
end

events.run(function()
  for amount = 101, job.position == 1 and job.total > 1 and 110 or 0 do
    events.sleep(0.1)
    updates:add(amount):ok()
    messages.send(job.nodes[2], "add", amount)
    events.sleep(0.1)
    if amount == victim and mistake ~= "skip" then messages.send(job.nodes[2], mistake, amount) end
  end
end)
