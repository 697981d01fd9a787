-- Tests of splay.messages within one instance, which makes its own job.
local events, misc, socket = require "splay.events", require "splay.misc", require "splay.socket"
local messages, nodes = require "splay.messages", require "splay.nodes"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

local function free_port()
  local server = assert(socket.bind("127.0.0.1", 0))
  local _, port = server:getsockname()
  server:close()
  return tonumber(port)
end

local function bytes(hex)
  return (hex:gsub("%s", ""):gsub("..", function(pair) return string.char(tonumber(pair, 16)) end))
end

local function await(is_done)
  for _ = 1, 1000 do
    if is_done() then return end
    events.sleep(0.01)
  end
  error("it did not happen", 2)
end

local me, on, peer, peer_node

test.before_each(function()
  local own = { ip = "127.0.0.1", port = free_port() }
  _G.job = { me = own, nodes = { own } }
  me, on, peer = messages.me(), messages.on, socket.udp()
  peer:setsockname("127.0.0.1", 0)
  peer:settimeout(10)
  peer_node = messages.node { ip = "127.0.0.1", port = tonumber((select(2, peer:getsockname()))) }
  on.echo = nil
  function on.echo(from, ...) messages.send(from, "m", ...) end
end)

test.after_each(function()
  peer:close()
  messages.close()
end)

describe("the wire format", function()
  local far = messages.node { ip = "192.0.2.1", port = 20000 }
  -- Arguments, and their bytes by the specification of MessagePack.
  local golden = {
    { true, "c3" },
    { false, "c2" },
    { 127, "7f" },
    { 128, "cc 80" },
    { 256, "cd 0100" },
    { 65536, "ce 00010000" },
    { 2 ^ 32, "cb 41f0000000000000" },
    { -32, "e0" },
    { -33, "d0 df" },
    { -129, "d1 ff7f" },
    { -32769, "d2 ffff7fff" },
    { 0.5, "cb 3fe0000000000000" },
    { "abc", "a3 616263" },
    { ("a"):rep(32), "d9 20" .. ("61"):rep(32) },
    { "\255", "c4 01 ff" },
    { {}, "90" },
    { { 1, { 2 } }, "92 01 91 02" },
    { { bb = 1, c = 2, [7] = 3, [far] = 4 }, "84 07 03 a163 02 a26262 01 c70601 c0000201 4e20 04" },
    { messages.node { ip = "::1", port = 1 }, "c7 12 01" .. ("00"):rep(15) .. "01 0001" },
  }

  it("has golden bytes", function()
    for _, case in ipairs(golden) do
      messages.send(peer_node, "m", case[1])
      expect(peer:receive()).equal(bytes("92 a16d" .. case[2]))
    end
    messages.send(peer_node, "m", nil, nil)
    expect(peer:receive()).equal(bytes "93 a16d c0 c0")
  end)

  it("is read in all forms of other encoders", function()
    peer:sendto(bytes "94 a46563686f cf0000000000000001 ca3f000000 da000161", me.ip, me.port)
    expect(peer:receive()).equal(bytes "94 a16d 01 cb3fe0000000000000 a161")
  end)

  it("keeps random values", function()
    math.randomseed(1)
    local function value(depth)
      local choice = math.random(depth < 4 and 7 or 5)
      if choice == 1 then return math.random(2) == 1 end
      if choice == 2 then return math.floor((math.random() - 0.5) * 2 ^ math.random(40)) end
      if choice == 3 then return math.random() end
      if choice == 4 then return string.char(math.random(0, 255)):rep(math.random(0, 40)) end
      if choice == 5 then return messages.node { ip = "192.0.2.1", port = math.random(65535) } end
      local made = {}
      for i = 1, math.random(0, depth == 1 and 20 or 4) do
        made[choice == 6 and i or value(4)] = value(depth + 1)
      end
      return made
    end
    function on.random(_, received) events.fire("random", received) end
    for _ = 1, 300 do
      local sent = value(1)
      messages.send(me, "random", sent)
      expect({ events.wait("random", 10) }).same { true, sent }
    end
  end)

  it("counts every truncated message as dropped", function()
    local whole = bytes "93 a46563686f 81 a161 c70601c00002014e20 dc0001 cb3fe0000000000000"
    local function dropped()
      return messages.counts().echo.dropped + messages.counts()["(malformed)"].dropped
    end
    local before = dropped()
    for length = 0, #whole - 1 do peer:sendto(whole:sub(1, length), me.ip, me.port) end
    peer:sendto(bytes "92 a46563686f dd ffffffff", me.ip, me.port)
    await(function() return dropped() > before + #whole end)
    expect(dropped() - before).equal(#whole + 1)
  end)
end)

describe("send", function()
  it("refuses what it cannot send", function()
    local cyclic = {}
    cyclic[1] = cyclic
    local function reason(...) return select(2, pcall(messages.send, ...)) end
    expect(reason(me, "m", print):match "cannot send a function value").truthy()
    expect(reason(me, "m", cyclic):match "cyclic").truthy()
    expect(reason(me, "m", ("x"):rep(65505)):match "use a reliable link").truthy()
    expect(reason(me, "two words"):match "a kind is a name").truthy()
    expect(reason(nil, "m"):match "node expected, got nil").truthy()
    expect(reason({ ip = "example.org", port = 1 }, "m"):match "not an IP address").truthy()
  end)

  it("counts by kind", function()
    function on.counted() end
    messages.broadcast({ me, job.me }, "counted", 7)
    messages.send(me, "unhandled")
    await(function() return messages.counts().unhandled.dropped == 1 end)
    expect(messages.counts().counted).same { sent = 2, received = 2, bytes = 20, dropped = 0 }
  end)

  it("goes on while a handler waits", function()
    local order = {}
    function on.slow(_, seconds)
      events.sleep(seconds)
      order[#order + 1] = seconds
    end
    messages.send(me, "slow", 0.5)
    messages.send(me, "slow", 0)
    await(function() return #order == 2 end)
    expect(order).same { 0, 0.5 }
  end)
end)

describe("node values", function()
  it("are equal by address", function()
    expect(({ [me] = true })[messages.node { ip = "127.0.0.1", port = me.port }]).is_true()
    expect(me == peer_node).is_false()
    expect(tostring(me)).equal("127.0.0.1:" .. job.me.port)
    expect((pcall(function() me.age = 1 end))).is_false()
  end)

  it("stay values in bencode", function()
    local benc, far = require "splay.benc", messages.node { ip = "10.0.0.1", port = 80 }
    expect(benc.encode(far)).equal "d5:_nodet2:ip8:10.0.0.14:porti80ee"
    expect(benc.decode(benc.encode { [far] = me })[far]).equal(me)
    expect(benc.decode "d2:ip8:10.0.0.14:porti80ee").same { ip = "10.0.0.1", port = 80 }
  end)

  it("stand for tables", function()
    expect(misc.merge(me, { age = 1 })).same { ip = me.ip, port = me.port, age = 1 }
    expect(loadstring("return " .. misc.stringify(me))()).same(job.me)
    expect(nodes.find({ peer_node, me }, job.me)).equal(2)
    expect(require("splay.dht").id(me)).equal(require("splay.dht").id(job.me))
    local urpc = require "splay.urpc"
    _G.double = function(number) return 2 * number end
    assert(urpc.server(me))
    expect(urpc.call(me, { "double", 4 })).equal(8)
    urpc.stop_server(me.port)
  end)
end)

describe("every", function()
  it("begins after its delay, and can be stopped", function()
    local begun, times = misc.time(), {}
    local stop
    stop = messages.every(0.05, function()
      times[#times + 1] = misc.time() - begun
      if #times == 3 then stop() end
    end, 0.1)
    await(function() return #times >= 3 end)
    events.sleep(0.2)
    expect(#times).equal(3)
    expect(times[1] > 0.099 and times[3] > 0.199).is_true()
  end)
end)

describe("after", function()
  it("calls once, unless it's cancelled first", function()
    local begun, calls = misc.time(), {}
    local cancel_first = messages.after(0.1, function()
      calls[#calls + 1] = misc.time() - begun
      events.sleep(0.01)
    end)
    local cancel_second = messages.after(0.05, function() calls[#calls + 1] = "cancelled" end)
    cancel_second()
    await(function() return calls[1] end)
    events.sleep(1.1) -- the timer is a periodic one that stops itself
    cancel_first()
    cancel_second()
    expect(#calls).equal(1)
    expect(calls[1]).at_least(0.099)
  end)

  it("rejects what is no delay or no function", function()
    for _, delay in ipairs { -1, 0 / 0, "soon" } do
      expect(function() messages.after(delay, print) end).errors("#1 to 'after'")
    end
    expect(function() messages.after(1) end).errors("#2 to 'after'")
  end)

  it("rejects arguments for the function", function()
    expect(function() messages.after(1, print, "arg") end).errors("timers pass no arguments")
  end)
end)

describe("reliable links", function()
  it("keep the order, also of large messages", function()
    local links, received = messages.reliable(), {}
    function on.step(from, number, text) received[#received + 1] = { from, number, #text } end
    local expected = {}
    for number = 1, 50 do
      expected[number] = { me, number, number % 10 == 0 and 200000 or 1 }
      links.send(me, "step", number, ("x"):rep(expected[number][3]))
      if number == 25 then links.close(me) end
    end
    await(function() return #received == 50 end)
    expect(received).same(expected)
  end)

  it("tell when they break", function()
    local links = messages.reliable()
    local nobody = messages.node { ip = "127.0.0.1", port = free_port() }
    function links.broken(node, reason) events.fire("broken", node, reason) end
    links.send(nobody, "lost")
    expect({ events.wait("broken", 10) }).same { true, nobody, "connection refused" }
    expect(messages.counts().lost.dropped).equal(1)
  end)
end)

test.run()
