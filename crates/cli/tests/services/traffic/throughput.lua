-- Clients with random flows, rates and start times stream to node 1, which reports the throughput.
-- The reference is the number of bytes delivered, divided by the time on this program's own clock.
require "splay.base"
local traffic = require "splay.traffic"

local p = require("splay.cli").parameters { scenario = 1, link_mbps = 1 }
local LENGTH = 4

-- Every node draws the same scenario.
math.randomseed(p.scenario)
local workload = math.random(3) == 1 and "udp_stream" or "tcp_stream"
local clients, first_start = {}, math.huge
for position = 2, #job.nodes do
  local flows = ({ 1, 3, 10, 30 })[math.random(4)]
  local is_paced = workload == "udp_stream" or math.random(2) == 1
  local rate = is_paced and p.link_mbps * 1e6 * (0.05 + math.random() * 0.7) / flows or nil
  clients[position] = { start = 1 + math.random() * 8, flows = flows, rate = rate }
  first_start = math.min(first_start, clients[position].start)
end

events.run(function()
  local client, began = clients[job.position], misc.time()
  if client then
    events.sleep(client.start)
    return assert(traffic.run { workload = workload, host = job.nodes[1], length = LENGTH,
      flows = client.flows, rate = client.rate, buffer_size = client.rate and 200 })
  end
  local result = assert(traffic.serve { workload = workload, clients = #job.nodes - 1 })
  local delivered = result.received_bytes * 8 / 1e6 / (misc.time() - began - first_start)
  print(result.throughput_Mbps, delivered)
  os.exit(0)
end)
