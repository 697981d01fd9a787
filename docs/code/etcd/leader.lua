require "splay.base"
local etcd, patterns = require "splay.etcd", require "splay.etcd.patterns"

-- Retries a request until it succeeds. Connections can drop, and a paused node's key can expire.
local function insist(request, ...)
  local result = request(...)
  if result then return result end
  events.sleep(0.5)
  return insist(request, ...)
end

-- Unlike adding to a counter, setting a key is safe to retry.
local function record_turn(client)
  local answer = client:set("/turns/" .. job.position, true)
  return answer and answer.status <= 201
end

local function count_turns(client)
  local answer = client:readdir("/turns", false, true)
  return answer and answer.status == 200 and #answer.body.node.nodes
end

events.run(function()
  local client = etcd.new()
  insist(patterns.barrier, client, "/start", #job.nodes)
  local election = patterns.election(client, "/leader", { value = job.position, ttl = 2 })
  insist(election.campaign, election)
  insist(record_turn, client)
  local count = insist(count_turns, client)
  print(("leader number %d"):format(count))
  events.sleep(0.3)
  print("still leading: " .. tostring(election:leads()))

  if job.position > 1 and count % 2 == 0 then os.exit(0) end -- exit without resigning
  election:resign()
  if job.position == 1 then
    while insist(count_turns, client) < #job.nodes do events.sleep(0.5) end
    events.sleep(1)
  end
  os.exit(0)
end)
