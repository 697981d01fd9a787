-- Node 1 waits at most a second for node 2's cache to take a write. Node 3 reads from that cache.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local history, nodes = check.history("cache", "register"), messages.nodes()
local cache, acknowledged, reads = nil, 0, {}

function messages.on.update(from, round)
  events.sleep(0.001)
  cache = 100 + round
  messages.send(from, "ack", round)
end

function messages.on.ack(_, round) acknowledged = round end
function messages.on.read(from, round) messages.send(from, "got", round, cache) end
function messages.on.got(_, round, value) reads[round]:ok(value) end

events.run(function()
  for round = 1, 4 do
    events.sleep(0.7)
    if job.position == 1 and job.total > 2 then
      local write = history:invoke("write", 100 + round)
      messages.send(nodes[2], "update", round)
      for _ = 1, 10 do
        if acknowledged < round then events.sleep(0.1) end
      end
      write:ok()
    elseif job.position == 3 then
      reads[round] = history:invoke "read"
      messages.send(nodes[2], "read", round)
    end
  end
end)
