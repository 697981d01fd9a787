-- Run: splay test gossip_test.lua     (in virtual time, on a simulated network)
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local messages = require "splay.messages"
local app = require "gossip"

local nodes = {}
for i = 1, 5 do nodes[i] = { ip = "127.0.0.1", port = 20000 + i } end
job = { me = nodes[1], position = 1, nodes = nodes }

describe("a rumor", function()
  test.before_each(function() app.rumor, app.round, app.teller = nil, nil, nil end)

  it("is news once", function()
    app.hear(nodes[2], "first", 3)
    app.hear(nodes[3], "second", 1)
    expect(app.rumor).equal("first")
    expect(app.round).equal(3)
  end)

  it("is sent to as many nodes as the fanout says", function()
    local before = messages.counts().rumor.sent
    app.hear(nil, "news", 0)
    app.push()
    expect(messages.counts().rumor.sent - before).equal(app.fanout)
    expect(app.round).equal(1)
  end)

  it("wakes a node that waits for it", function()
    messages.on.rumor = app.hear
    messages.send(messages.me(), "rumor", "over the network", 7)
    expect(events.wait("heard", 5)).is_true()
    expect(app.round).equal(7)
    expect(app.teller).equal(messages.me())
    messages.close()
  end)
end)

test.run()
