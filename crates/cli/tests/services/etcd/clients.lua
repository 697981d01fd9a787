-- Concurrent clients of a real cluster record a history, while one of its members is killed.
-- Arguments: a seed, and then each member's URL and process ID.
require "splay.base"
local check, etcd = require "splay.check", require "splay.etcd"
local parallel, patterns = require "splay.parallel", require "splay.etcd.patterns"

local seed, urls, pids = tonumber(arg[1]), { arg[2], arg[4], arg[6] }, { arg[3], arg[5], arg[7] }
local history = check.history("keys", "map")
local written = 2 ^ 52 -- beyond cjson's 14 digits

local function connect(member)
  return etcd.new { host = urls[member], peer = urls[member], timeout = 2 }
end

local function read(client, key)
  local operation, answer = history:invoke("get", key), client:get(key, true)
  if not answer or answer.status ~= 200 and answer.status ~= 404 then
    operation:fail()
    return false
  end
  operation:ok(answer.body.node and answer.body.node.value)
  return true
end

local function write(client, key)
  written = written + 1
  local operation, answer = history:invoke("put", key, written), client:set(key, written)
  local done = answer and answer.status <= 201
  if done then operation:ok() else operation:info() end
  return done
end

-- Every client must complete its operations, including those that started with the dead member.
local function work(client)
  local done, deadline = 0, misc.time() + 60
  while done < 60 do
    assert(misc.time() < deadline, "a client didn't fail over")
    local operation = math.random(2) == 1 and read or write
    if operation(client, "/k" .. math.random(2)) then done = done + 1 else events.sleep(0.05) end
  end
end

-- A follower that was frozen during a write is behind when it wakes up, with a read waiting.
local function read_from_lagging_follower(leader, follower)
  local writer, reader = connect(leader), connect(follower)
  read(reader, "/k1")
  for _ = 1, 5 do
    os.execute("kill -STOP " .. pids[follower])
    write(writer, "/k1")
    events.thread(function() os.execute("kill -CONT " .. pids[follower]) end)
    read(reader, "/k1")
  end
end

local function find_leader()
  while true do
    for member = 1, 3 do
      if connect(member):statsSelf().body.state == "StateLeader" then return member end
    end
  end
end

events.run(function()
  math.randomseed(seed)
  local leader = find_leader()
  local follower = leader % 3 + 1
  read_from_lagging_follower(leader, follower)
  local victim, clients = seed % 2 == 1 and leader or follower, {}
  for i = 1, 6 do clients[i] = connect(i % 3 + 1) end
  local lock = patterns.lock(connect(victim), "/lock", { ttl = 60 })
  local token = assert(lock:acquire())
  local kill_at = written + math.random(40, 100)
  events.thread(function()
    while written < kill_at do events.sleep(0.001) end
    os.execute("kill -9 " .. pids[victim])
    print "killed a member"
  end)
  for _ = 1, 2 do parallel.each(clients, work) end
  local rival = patterns.lock(clients[1], "/lock")
  assert(not rival:acquire(0), "the lock has two holders")
  assert(lock:release(), "the holder didn't fail over")
  assert(assert(rival:acquire(30)) > token)
  print "all clients finished"
  os.exit(0)
end)
