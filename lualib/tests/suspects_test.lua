-- Tests of splay.suspects.
require "splay.base"
local suspects = require "splay.suspects"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

local function node(port) return { ip = "127.0.0.1", port = port } end

-- Suspects the nodes with these ports. Returns the ports that answer, as a set to fill, the ports
-- that have recovered, and the function that adds a suspect.
local function watched(ports)
  local up, recovered = {}, {}
  local rpc = { ping = function(peer) return up[peer.port] end }
  local suspect = suspects.watch(rpc, 0.001, function(peer)
    recovered[#recovered + 1] = peer.port
    events.fire(recovered)
  end)
  for _, port in ipairs(ports) do suspect(node(port)) end
  return up, recovered, suspect
end

local function wait_for(recovered, count)
  while #recovered < count do expect(events.wait(recovered, 10)).truthy() end
  events.sleep(0.05)
end

describe("watch", function()
  it("reports a node once, when it answers", function()
    local up, recovered = watched { 1, 2, 2 }
    up[2] = true
    wait_for(recovered, 1)
    expect(recovered).same({ 2 })
    up[1] = true
    wait_for(recovered, 2)
    expect(recovered).same({ 2, 1 })
  end)

  it("begins again after the list was empty", function()
    local up, recovered, suspect = watched { 1 }
    up[1] = true
    wait_for(recovered, 1)
    suspect(node(1))
    wait_for(recovered, 2)
    expect(recovered).same({ 1, 1 })
  end)

  it("refuses wrong arguments at once", function()
    local _, _, suspect = watched {}
    expect((pcall(suspects.watch, {}, "1s", print))).equal(false)
    expect((pcall(suspect, 2))).equal(false)
  end)

  it("keeps the last 32 nodes", function()
    local ports = {}
    for port = 1, 40 do ports[port] = port end
    local up, recovered = watched(ports)
    for port = 1, 40 do up[port] = true end
    wait_for(recovered, 32)
    expect(recovered).same({ unpack(ports, 9) })
  end)
end)

test.run()
