-- Tests of splay.etcd.patterns on the store within the program, or on the server whose URL is in
-- the environment variable ETCD.
require "splay.base"
local etcd = require "splay.etcd"
local patterns = require "splay.etcd.patterns"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

test.timeout = 60

local address = (os.getenv or function() end)("ETCD")
local server
if not address then
  server = assert(etcd.serve(0))
  address = "http://127.0.0.1:" .. server.port
end

local count = 0
-- Creates a client with a prefix of its own for each test.
local function client()
  count = count + 1
  local prefix = ("/patterns/%d-%d"):format(math.random(2 ^ 30), count)
  return assert(etcd.new { host = address, failover = false, prefix = prefix, timeout = 10 })
end

-- Runs a function in a new thread, and returns an expectation about its result.
local function in_thread(f)
  local result
  local thread = events.thread(function() result = f() end)
  repeat events.sleep(0.01) until events.dead(thread)
  return expect(result)
end

describe("a lock", function()
  it("is held by one at a time, in order", function()
    local cli = client()
    local inside, most, order, tokens = 0, 0, {}, {}
    for i = 1, 8 do
      events.thread(function()
        events.sleep(i * 0.1)
        local lock = patterns.lock(cli, "/lock")
        local token = assert(lock:acquire())
        tokens[#tokens + 1] = token
        inside = inside + 1
        most = math.max(most, inside)
        order[#order + 1] = i
        expect(lock:held()).is_true()
        events.sleep(0.15)
        inside = inside - 1
        expect(lock:release()).is_true()
        expect(lock:held()).is_false()
      end)
    end
    while #order < 8 or inside > 0 do events.sleep(0.1) end
    expect(most).equal(1)
    expect(order).same { 1, 2, 3, 4, 5, 6, 7, 8 }
    for i = 2, 8 do expect(tokens[i] > tokens[i - 1]).is_true() end
  end)

  it("excludes threads that share it, but lets any thread release it", function()
    local lock = patterns.lock(client(), "/lock")
    local token = assert(lock:acquire())
    expect(lock:acquire()).equal(token)
    in_thread(function() return lock:acquire(0) or lock:held() or lock:release() end).is_false()
    expect(lock:held()).is_true()
    in_thread(function() return lock:release() end).is_true()
    in_thread(function() return lock:acquire() > token end).is_true()
    expect(lock:release()).is_true()
  end)

  it("isn't blocked by a waiting thread that was killed", function()
    local cli = client()
    local lock = patterns.lock(cli, "/lock", { ttl = 2 })
    assert(lock:acquire())
    local waiter = events.thread(function() lock:acquire() end)
    repeat events.sleep(0.01) until #cli:readdir("/lock", false, true).body.node.nodes == 2
    events.kill(waiter)
    lock:release()
    expect(lock:acquire(10)).truthy()
    lock:release()
  end)

  it("is not waited for longer than wanted", function()
    local cli = client()
    local first, second = patterns.lock(cli, "/lock"), patterns.lock(cli, "/lock")
    expect(first:acquire()).truthy()
    expect({ second:acquire(1) }).same { nil, "timeout" }
    expect(first:release()).is_true()
    expect(second:acquire(5)).truthy()
    second:release()
  end)

  it("goes on when its holder is heard from no more", function()
    local cli = client()
    local lost = false
    local first = patterns.lock(cli, "/lock", { ttl = 2, lost = function() lost = true end })
    local second = patterns.lock(cli, "/lock", { ttl = 2 })
    local token = assert(first:acquire())
    events.sleep(4) -- longer than the lifetime of the key
    expect(first:held()).is_true()
    events.kill(first.line.keeper)
    local later = assert(second:acquire(20))
    expect(later > token).is_true()
    expect(first:held()).is_false()
    expect(second:held()).is_true()
    second:release()
    expect(lost).is_false() -- no holder was left to call it
  end)

  it("is lost when the server forgets it", function()
    local cli = client()
    local lost = false
    local lock = patterns.lock(cli, "/lock", { ttl = 2, lost = function() lost = true end })
    assert(lock:acquire())
    cli:delete(lock.line.key)
    events.sleep(2)
    expect(lost).is_true()
    expect(lock:held()).is_false()
    expect(lock:release()).is_false()
  end)
end)

describe("an election", function()
  it("has one leader, whom all can see", function()
    local cli = client()
    local candidates = {}
    for i = 1, 3 do candidates[i] = patterns.election(cli, "/leader", { value = i, ttl = 2 }) end
    local term = assert(candidates[1]:campaign())
    expect({ candidates[3]:leader() }).same { 1, term }
    local won
    events.thread(function() won = candidates[2]:campaign() end)
    events.sleep(0.5)
    expect(won).is_nil()
    expect(candidates[2]:leads()).is_false()
    local over = false
    events.thread(function()
      candidates[1]:wait_end()
      over = true
    end)
    expect(candidates[1]:resign()).is_true()
    events.sleep(0.5)
    expect(over).is_true()
    expect(won > term).is_true()
    expect(candidates[2]:leads()).is_true()
    expect((candidates[1]:leader())).equal(2)
    candidates[2]:resign()
    expect({ candidates[3]:leader() }).same {}
  end)
end)

describe("a barrier", function()
  it("opens when all have come", function()
    local cli = client()
    local through = 0
    for _ = 1, 5 do
      events.thread(function()
        assert(patterns.barrier(cli, "/start", 6))
        through = through + 1
      end)
    end
    events.sleep(0.5)
    expect(through).equal(0)
    expect(patterns.barrier(cli, "/start", 6)).is_true()
    events.sleep(0.5)
    expect(through).equal(5)
    expect(patterns.barrier(cli, "/start", 6, 1)).is_true()
  end)

  it("doesn't count a retry, even from a new thread", function()
    local cli = client()
    local function try() return select(2, patterns.barrier(cli, "/start", 2, 0)) end
    for _ = 1, 2 do in_thread(try).equal("timeout") end
    for _ = 1, 2 do expect(try()).equal("timeout") end
  end)

  it("is not waited at longer than wanted", function()
    expect({ patterns.barrier(client(), "/start", 2, 1) }).same { nil, "timeout" }
  end)
end)

describe("a counter", function()
  it("loses nothing", function()
    local cli = client()
    local left = 10
    for _ = 1, 10 do
      events.thread(function()
        local counter = patterns.counter(cli, "/count")
        for _ = 1, 5 do assert(counter:add(2)) end
        left = left - 1
      end)
    end
    while left > 0 do events.sleep(0.1) end
    expect((patterns.counter(cli, "/count"):get())).equal(100)
    cli:set("/text", "x")
    expect({ patterns.counter(cli, "/text"):add() }).same { nil, "not a number" }
  end)
end)

describe("a registry", function()
  it("tells who comes and who goes", function()
    local cli = client()
    local came, gone = {}, {}
    local watcher = patterns.registry(cli, "/nodes", { ttl = 2 })
    local first = patterns.registry(cli, "/nodes", { ttl = 2 })
    expect(watcher:members()).same {}
    expect(first:join("a", { port = 1 })).is_true()
    local thread = watcher:watch(
      function(name, value) came[name] = value end,
      function(name, value) gone[name] = value end
    )
    local second = patterns.registry(cli, "/nodes", { ttl = 2 })
    expect(second:join("b")).is_true()
    events.sleep(1)
    expect(came).same { a = { port = 1 }, b = true }
    expect(watcher:members()).same(came)
    expect(first:leave()).is_true()
    events.sleep(0.5)
    expect(gone).same { a = { port = 1 } }
    events.sleep(3) -- longer than the lifetime of the key
    expect(watcher:members()).same { b = true }
    events.kill(second.keeper) -- stops the renewal of its key
    events.sleep(4)
    expect(gone.b).is_true()
    events.kill(thread)
  end)

  it("rejects a name that wouldn't be listed", function()
    local registry = patterns.registry(client(), "/nodes")
    for _, name in ipairs { "_a", "a/b", "" } do
      expect({ registry:join(name) }).same { nil, "invalid name" }
    end
  end)

  it("keeps its lease after a renewal whose response was lost", function()
    local cli = client()
    local registry = patterns.registry(cli, "/nodes", { ttl = 2 })
    registry:join("a", false)
    local since = registry:here()
    cli:refresh("/nodes/a", 2)
    events.sleep(2)
    expect(registry:here()).equal(since)
    expect(registry:members()).same { a = false }
    cli:refresh("/nodes/a", 2)
    expect(registry:leave()).is_true()
  end)

  it("comes back when the server has forgotten it", function()
    local cli = client()
    local registry = patterns.registry(cli, "/nodes", { ttl = 2 })
    expect(registry:here()).is_nil()
    registry:join("a", 1)
    local since = registry:here()
    events.sleep(3)
    expect(registry:here()).equal(since)
    cli:rmdir("/nodes", true)
    events.sleep(2)
    expect(registry:members()).same { a = 1 }
    expect(registry:here() > since).is_true()
    registry:leave()
    expect(registry:here()).is_nil()
    events.sleep(2)
    expect(registry:members()).same {}
  end)
end)

describe("nested patterns", function()
  it("don't take each other's keys for their own", function()
    local cli = client()
    assert(patterns.lock(cli, "/a/1"):acquire(1))
    assert(patterns.counter(cli, "/a/9999"):add())
    assert(patterns.election(cli, "/a/b", { value = "inner" }):campaign(1))
    local outer = patterns.election(cli, "/a", { value = "outer" })
    expect(outer:leader()).equal(nil)
    assert(outer:campaign(1))
    expect((outer:leader())).equal("outer")
    assert(patterns.barrier(cli, "/b/arrived/c", 1))
    expect({ patterns.barrier(cli, "/b", 2, 0.1) }).same { nil, "timeout" }
  end)

  it("report only a registry's own members", function()
    local cli, seen = client(), {}
    local outer, inner = patterns.registry(cli, "r/"), patterns.registry(cli, "/r/r")
    local watcher = outer:watch(function(name) seen[#seen + 1] = "+" .. name end,
      function(name) seen[#seen + 1] = "-" .. name end)
    assert(outer:join "a")
    events.sleep(0.2)
    assert(inner:join "a" and inner:leave() and inner:join "b")
    expect(outer:members()).same { a = true }
    assert(outer:leave() and outer:join "c")
    while seen[#seen] ~= "+c" do events.sleep(0.01) end
    expect(seen).same { "+a", "-a", "+c" }
    events.kill(watcher)
  end)
end)

describe("a timeout", function()
  it("isn't rounded to whole seconds", function()
    local cli = client()
    assert(patterns.lock(cli, "/lock"):acquire())
    for _, wait in ipairs {
      function(seconds) return patterns.lock(cli, "/lock"):acquire(seconds) end,
      function(seconds) return patterns.election(cli, "/lock"):campaign(seconds) end,
      function(seconds) return patterns.barrier(cli, "/barrier", 2, seconds) end,
    } do
      for _, seconds in ipairs { 0.1, 1.1 } do
        local started = misc.time()
        expect({ wait(seconds) }).same { nil, "timeout" }
        local late = misc.time() - started - seconds
        assert(late > -0.001 and late < 0.8, late)
      end
    end
  end)
end)

describe("a string", function()
  it("is rejected exactly if the server would change it", function()
    local cli, cjson = client(), require "cjson"
    local escape = require("socket.url").escape
    local bytes = { 0, 65, 128, 143, 144, 159, 160, 191, 192, 194, 224, 237, 239, 240, 244, 245 }
    local counts = { [true] = 0, [false] = 0 }
    for first = 1, #bytes do
      for second = 3, 8 do
        for rest = 0, 2 do
          local value = string.char(bytes[first], bytes[second]) .. ("\128"):rep(rest)
          local body = "value=" .. escape(cjson.encode(value))
          assert(cli:request("keys", "PUT", "/v2/keys" .. cli.prefix .. "/raw", body))
          local survives = cli:get("/raw").body.node.value == value
          counts[survives] = counts[survives] + 1
          local _, reason = cli:set("/k", { [value] = 1 })
          expect(reason).equal(not survives and "value must be valid UTF-8" or nil)
        end
      end
    end
    expect(counts[true] > 20 and counts[false] > 20).is_true()
    expect({ patterns.registry(cli, "/r"):join "\255" }).same { nil, "invalid name" }
  end)
end)

test.run()
