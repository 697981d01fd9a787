-- Nodes 1 to 3 are a chain of replicas, which apply updates in any order. Node 4 is the client.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local on, send, history = messages.on, messages.send, check.history("chain", "register")
local sequence, value, sequence_of = 0, nil, {}

local function pass(number, new)
  if job.position == 3 then return send(job.nodes[4], "done", new) end
  send(job.nodes[job.position + 1], "update", number, new)
end

function on.update(_, number, new)
  sequence, value, sequence_of[new] = math.max(sequence, number), new, number
  pass(number, new)
end

function on.write(from, new)
  if sequence_of[new] then return pass(sequence_of[new], new) end
  on.update(from, sequence + 1, new)
end

function on.read(from) send(from, "result", value) end
function on.done(_, new) events.fire(new) end
function on.result(_, result) events.fire("result", result) end

events.run(function()
  if job.position < 4 then return end
  for i = 1, 2 do
    events.sleep(0.5)
    local new = i == 1 and "first" or "second"
    local write = history:invoke("write", new)
    repeat send(job.nodes[1], "write", new) until events.wait(new, 1)
    write:ok()
  end
  events.sleep(2)
  local read = history:invoke "read"
  send(job.nodes[3], "read")
  read:ok(select(2, events.wait("result", 1)))
end)
