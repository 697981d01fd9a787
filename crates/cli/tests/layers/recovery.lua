-- Keeps a steady load on a layer. For the requests that begin within one minute, each node prints
-- how often it changed its mind about a peer, how many calls it retransmitted, how many results it
-- expects, how many it saw, their total latency, and the messages that it sent.
require "splay.base"
local messages = require "splay.messages"
local p = require("splay.cli").parameters {
  interface = "", layer = "", members = "", survivors = 0, from = 0, drain = 10,
}

local WINDOW_SECONDS = 60
local expected, seen, seconds, changes = 0, 0, 0, 0

local function now() return misc.time() - job.started end
local function counts(began) return began >= p.from and began < p.from + WINDOW_SECONDS end

local function succeed(began)
  if counts(began) then seen, seconds = seen + 1, seconds + now() - began end
end

local function note_change()
  if counts(now()) then changes = changes + 1 end
end

-- Each of these starts the layer. It returns a request, its mean pause and its number of results.
local start = {}

function start.membership(module)
  local overlay = module.start { members = p.members }
  if p.layer == "hyparview" then overlay:watch("down", note_change) end -- the others keep shuffling
  function messages.on.load(_, began) succeed(began) end
  return function(began) messages.broadcast(overlay:sample(1), "load", began) end, 2, 1
end

function start.broadcast(module)
  local channel = module.start { members = p.members, deliver = succeed }
  return function(began) channel:broadcast(began) end, 15, p.survivors
end

-- A lookup succeeds if the owner is alive and agrees.
function start.routing(module)
  local ring = module.start { members = p.members, keys_changed = note_change }
  function messages.on.load(_, key, began, took)
    if ring:lookup(key) ~= messages.me() or not counts(began) then return end
    seen, seconds = seen + 1, seconds + took
  end
  return function(began)
    local key = "key " .. math.random(1e9)
    local owner = ring:lookup(key)
    if owner then messages.send(owner, "load", key, began, now() - began) end
  end, 4, 1
end

function start.log(module)
  local log = module.start {
    members = p.members, files = p.layer == "raft" and "log" or nil,
    apply = function() return true end,
  }
  local was_leader
  local function watch_leader()
    if log:is_leader() ~= was_leader then note_change() end
    was_leader = log:is_leader()
  end
  -- HotStuff's leaders take turns.
  if log.is_replica then return p.layer ~= "hotstuff" and watch_leader or function() end, 1, 0 end
  return function(began) return log:submit("x", p.drain) and succeed(began) end, 2, 1
end

local function sent()
  local sum = 0
  for kind, count in pairs(messages.counts()) do
    if kind ~= "load" then sum = sum + count.sent end
  end
  return sum
end

local function retransmitted()
  local count = messages.counts()["urpc.retransmission"]
  return count and count.sent or 0
end

local is_member = ("," .. p.members .. ","):find("," .. job.position .. ",")
if not is_member and p.interface ~= "log" then return end
local request, pause, results = start[p.interface](require(p.layer))

-- The times of the requests are the same with and without the fault.
messages.every(pause, function()
  if counts(now()) then expected = expected + results end
  request(now())
end, 15 + pause * (job.position * 0.618 % 1))

events.run(function()
  events.sleep(p.from)
  local before, repeated = sent(), retransmitted()
  events.sleep(WINDOW_SECONDS)
  local during = sent() - before
  repeated = retransmitted() - repeated
  events.sleep(p.drain)
  print(changes, repeated, expected, seen, seconds, during)
  events.sleep(1)
  os.exit(0)
end)
