-- Tests of sockets of the file system.
require "splay.base"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local unix = require "socket.unix"

local name = os.tmpname()

-- A path where nothing is.
local function fresh()
  os.remove(name)
  return name
end

local probe, why = unix()
if not probe then
  describe("socket.unix", function()
    it("says where there are no such sockets", function()
      expect(why == "restricted" or why == "no Unix sockets here").is_true()
      expect({ unix.dgram() }).same({ nil, why })
    end)
  end)
  os.remove(name)
  return test.run()
end
probe:close()

describe("a stream", function()
  it("connects two threads", function()
    local server, path = unix(), fresh()
    expect(server:bind(path)).equal(1)
    expect(server:listen(5)).equal(1)
    events.thread(function()
      local accepted = server:accept()
      accepted:send("you said " .. accepted:receive() .. "\n")
      accepted:close()
    end)
    local client = unix.stream()
    client:settimeout(2)
    expect(client:connect(path)).equal(1)
    expect(client:getpeername()).equal(path)
    client:send("hello\n")
    expect(client:receive()).equal("you said hello")
    expect({ client:receive() }).same({ nil, "closed", "" })
    expect((socket.select({ server }, nil, 0))).same({})
    server:close()
  end)

  it("fails with the reason", function()
    local path = fresh()
    expect({ unix():connect(path) }).same({ nil, "No such file or directory" })
    local server = unix()
    server:bind(path)
    expect({ unix():bind(path) }).same({ nil, "address already in use" })
    expect({ unix():connect(path) }).same({ nil, "connection refused" })
    server:close()
  end)

  it("waits for a full queue, not longer than its time", function()
    local server, path, clients = unix(), fresh(), {}
    server:bind(path)
    server:listen(0)
    local reason
    for i = 1, 5 do
      clients[i] = unix()
      clients[i]:settimeout(0.05)
      reason = select(2, clients[i]:connect(path))
      if reason then break end
    end
    expect(reason).equal("timeout")
    events.thread(function()
      events.sleep(0.05)
      server:accept()
      server:accept()
    end)
    local patient = unix()
    expect(patient:connect(path)).equal(1)
    server:close()
  end)
end)

describe("a datagram", function()
  it("arrives with the sender's path", function()
    local receiver, path, sender = unix.dgram(), fresh(), unix.dgram()
    expect(receiver:bind(path)).equal(1)
    expect(sender:bind(path .. "s")).equal(1)
    events.thread(function()
      events.sleep(0.02)
      sender:sendto("one", path)
      sender:connect(path)
      sender:send("two")
    end)
    receiver:settimeout(2)
    expect({ receiver:receivefrom() }).same({ "one", path .. "s" })
    expect(receiver:receive()).equal("two")
    receiver:settimeout(0.02)
    expect({ receiver:receivefrom() }).same({ nil, "timeout" })
    receiver:close()
    sender:close()
    sender = unix.dgram()
    expect({ sender:sendto("three", path .. "x") }).same({ nil, "No such file or directory" })
    sender:close()
    os.remove(path .. "s")
  end)
end)

-- The expected values are the results of LuaSocket 3.1.0.
describe("as in LuaSocket", function()
  local function class(sock) return tostring(sock):match("^(.*): 0x%x+$") end

  -- Returns a receiver, its path, and a sender without a path.
  local function datagram_pair()
    local receiver, path, sender = unix.dgram(), fresh(), unix.dgram()
    assert(receiver:bind(path))
    receiver:settimeout(2)
    return receiver, path, sender
  end

  it("the module has aliases", function()
    expect({ unix.tcp, unix.udp, unix.__call }).same { unix.stream, unix.dgram, unix.stream }
  end)

  it("streams have classes and results", function()
    local server, path, client = unix(), fresh(), unix()
    expect(class(server)).equal("unixstream{master}")
    expect(function() server.accept(server) end).errors("%(unixstream{server} expected%)")
    server:bind(path)
    server:listen()
    expect(select("#", client:connect(path))).equal(1)
    local accepted = server:accept()
    expect({ class(server), class(accepted), accepted:getsockname(), client:getsockname() })
      .same { "unixstream{server}", "unixstream{client}", path, "" }
    expect(client:settimeout(1)).equal(1)
    expect(select("#", client:send("x"))).equal(3)
    server:close()
  end)

  it("a closed socket gives reasons", function()
    local stream, datagram = unix(), unix.dgram()
    stream:close()
    datagram:close()
    for _, method in ipairs { "bind", "listen", "getsockname" } do
      expect({ stream[method](stream, "1") }).same { nil, "Bad file descriptor" }
    end
    expect({ stream:connect(name) }).same { nil, "closed" }
    expect({ datagram:sendto("x", name) }).same { nil, "refused" }
  end)

  it("options of TCP and UDP are refused", function()
    expect(unix():setoption("linger", { on = true, timeout = 1 })).equal(1)
    expect(unix.dgram():setoption("reuseaddr", true)).equal(1)
    expect(function() unix():setoption("tcp-nodelay", true) end).errors("unsupported option")
    expect(function() unix.dgram():setoption("keepalive", true) end).errors("unsupported option")
  end)

  it("a path has at most 107 bytes", function()
    local sock, path = unix.dgram(), name .. ("x"):rep(107 - #name)
    expect({ sock:bind(path .. "x") }).same { nil, "path too long" }
    expect({ sock:connect(path .. "x") }).same { nil, "path too long" }
    expect({ sock:sendto("x", path .. "x") }).same { nil, "path too long" }
    expect(sock:bind(path)).equal(1)
    os.remove(path)
    expect(sock:getsockname()).equal(path)
  end)

  it("a path ends at a zero byte", function()
    local named, abstract = unix.dgram(), unix.dgram()
    expect({ named:bind(fresh() .. "\0more"), named:getsockname() }).same { 1, name }
    expect({ abstract:bind("\0splay"), abstract:getsockname() }).same { 1, "" }
    expect({ named:sendto("x", "\0splay") }).same { nil, "Invalid argument" }
  end)

  it("a large datagram arrives whole", function()
    local receiver, path, sender = datagram_pair()
    local large = ("x"):rep(100000)
    expect(sender:sendto(large, path)).equal(100000)
    local data, from = receiver:receivefrom(200000)
    expect({ #data, from }).same { 100000, "" }
    sender:sendto(large, path)
    expect(#receiver:receive(100000)).equal(100000)
    sender:sendto(large, path)
    expect(#receiver:receive()).equal(8192)
  end)

  it("a full queue loses no datagram", function()
    local receiver, path, sender = datagram_pair()
    sender:connect(path)
    sender:settimeout(0.02)
    local sent = 0
    while sent < 10000 and sender:send("x") do sent = sent + 1 end
    expect({ sender:send("x") }).same { nil, "timeout" }
    sender:settimeout(2)
    events.thread(function()
      for _ = 1, sent do receiver:receive() end
    end)
    expect(sender:send("last")).equal(4)
    expect(receiver:receive()).equal("last")
  end)
end)

os.remove(name)
test.run()
