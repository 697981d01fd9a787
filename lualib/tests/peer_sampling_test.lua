-- Tests of splay.peer_sampling.
local peer_sampling = require "splay.peer_sampling"
local events, messages = require "splay.events", require "splay.messages"
local socket, urpc = require "splay.socket", require "splay.urpc"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

-- Services that call each other without a network. Services with a port in `dead` do not answer.
local function network(size, settings)
  local services, dead = {}, {}
  local rpc = {
    acall = function(node, call)
      expect(call[1]).equal("exchange_views")
      if dead[node.port] then return false, "timeout" end
      return true, { services[node.port]:answer(call[2]) }
    end,
  }
  for port = 1, size do
    local own = { me = { ip = "x", port = port }, rpc = rpc, period = 0.01 }
    for name, value in pairs(settings or {}) do own[name] = value end
    services[port] = peer_sampling.new(own)
  end
  return services, dead
end

-- Every service starts with the next few services.
local function in_line(services)
  for port, service in ipairs(services) do
    local known = {}
    for i = 0, service.c do known[i + 1] = { ip = "x", port = (port + i - 1) % #services + 1 } end
    service:start(known)
  end
end

local function views_are_whole(services, dead)
  for port, service in ipairs(services) do
    if not dead[port] then
      local seen = { [port] = true }
      expect(#service.view).equal(service.c)
      for _, entry in ipairs(service.view) do
        expect(seen[entry.port]).is_nil()
        expect(dead[entry.port]).is_nil()
        seen[entry.port] = true
      end
    end
  end
end

describe("views", function()
  it("are mixed under every policy", function()
    for _, policy in ipairs { {}, { H = 0, S = 4 }, { H = 4, S = 0, tail = false },
      { H = 0, S = 0, tail = false } } do
      local services = network(40, policy)
      in_line(services)
      events.sleep(0.5)
      views_are_whole(services, {})
      local far = 0
      for port, service in ipairs(services) do
        service:stop()
        for _, entry in ipairs(service.view) do
          if (entry.port - port) % 40 > 8 then far = far + 1 end
        end
      end
      expect(far).at_least(100) -- of 320 entries; none at the start
    end
  end)

  -- Figure 1 of the paper removes S entries from the head of the view, and sends only c / 2 - 1.
  it("keep all received entries if S is c / 2", function()
    local function entries(first, last)
      local list = {}
      for port = first, last do list[#list + 1] = { ip = "x", port = port, age = 0 } end
      return list
    end
    for _ = 1, 50 do
      local service = network(1, { c = 4, H = 0, S = 2 })[1]
      service:select(entries(2, 5), {})
      service:answer(entries(6, 7))
      expect(#service.view).equal(4)
      expect({ service.view[3].port, service.view[4].port }).same { 6, 7 }
    end
  end)

  it("take in new nodes by push alone", function()
    local services = network(20, { pull = false, c = 4 })
    in_line(services)
    events.sleep(0.3)
    views_are_whole(services, {})
    for _, service in ipairs(services) do service:stop() end
  end)

  it("lose the dead", function()
    local services, dead = network(40)
    in_line(services)
    events.sleep(0.2)
    for port = 1, 40, 5 do
      dead[port] = true
      services[port]:stop()
    end
    events.sleep(0.5)
    for port, service in ipairs(services) do
      service:stop()
      for _, entry in ipairs(service.view) do
        expect(not dead[port] and dead[entry.port]).falsy()
      end
    end
  end)

  it("say what a node says of itself", function()
    local services = network(3)
    for port, service in ipairs(services) do service.me.place = port * port end
    in_line(services)
    events.sleep(0.1)
    for _, service in ipairs(services) do
      service:stop()
      for _, entry in ipairs(service.view) do expect(entry.place).equal(entry.port ^ 2) end
    end
  end)

  it("are smaller when there are few nodes", function()
    local services = network(3)
    in_line(services)
    events.sleep(0.1)
    for _, service in ipairs(services) do
      service:stop()
      expect(#service.view).equal(2)
      expect(service:peer()).is_a("table")
      expect(#service:peer(5)).equal(2)
    end
    expect(network(1)[1]:peer()).is_nil()
  end)
end)

describe("messages", function()
  local on, pushes

  -- The port of this instance is also that of the partner, which the test plays. The service
  -- describes itself with another address, because a view leaves its owner out.
  local function start(settings)
    settings.me, settings.timeout = { ip = "x", port = 1 }, settings.timeout or 3
    local service = peer_sampling.new(settings)
    service:start { job.me }
    service:stop()
    return service
  end

  -- The partner replies to the push with this number, and ignores the others.
  local function reply_to(number)
    function on.exchange_views(from, received)
      pushes[#pushes + 1] = received
      if #pushes == number then
        messages.send(from, "exchange_views_reply", { { ip = "x", port = 2, age = 5 } })
      end
    end
  end

  test.before_each(function()
    local server = assert(socket.bind("127.0.0.1", 0))
    local me = { ip = "127.0.0.1", port = tonumber((select(2, server:getsockname()))) }
    server:close()
    _G.job = { me = me, nodes = { me } }
    on, pushes = messages.on, {}
  end)

  test.after_each(function() messages.close() end)

  it("repeat a push until its reply comes", function()
    local service = start {}
    reply_to(2)
    service:exchange()
    expect(#pushes).equal(2)
    expect(pushes[1][1]).same { ip = "x", port = 1, age = 0 }
    expect(#service.view).equal(2)
    expect(service.view[2]).same { ip = "x", port = 2, age = 6 }
  end)

  it("have a reply only with pull", function()
    for _, pull in ipairs { true, false } do
      local service = start { pull = pull, call = "views" }
      function on.views_reply(_, received) events.fire("replied", received) end
      messages.send(job.me, "views", { { ip = "x", port = 2, age = 0 } })
      local replied, received = events.wait("replied", pull and 10 or 0.5)
      expect(replied).equal(pull)
      if pull then expect(received[1].port).equal(1) end
      expect(service.view[2].port).equal(2)
    end
  end)

  it("keep the partner of a push without pull", function()
    local service = start { pull = false }
    reply_to(nil)
    service:exchange()
    events.sleep(0.5)
    expect(#pushes).equal(1)
    expect(#service.view).equal(1)
  end)

  it("lose a silent partner, and take it back when it answers a ping", function()
    for _, pull in ipairs { true, false } do
      local service = start { pull = pull, rejoin = true, timeout = 0.3, period = 0.05 }
      reply_to(nil)
      service:exchange()
      expect(#service.view).equal(0)
      assert(urpc.server(job.me.port))
      for _ = 1, 1000 do
        if not service.view[1] then events.sleep(0.01) end
      end
      urpc.stop_server(job.me.port)
      expect(service.view[1].port).equal(job.me.port)
    end
  end)
end)

test.run()
