-- Node 1 runs the case that the argument names, which tries a limit from both sides.
require "splay.base"
local dht, messages, setup = require "splay.dht", require "splay.messages", require "splay.setup"
local vector = require "splay.vector"

local MIB = 2 ^ 20
local cases, runs = {}, 0

local function refused(text, f, ...)
  local ok, problem = pcall(f, ...)
  assert(not ok, "it was accepted")
  assert(problem:find(text, 1, true), problem)
end

local function run(f)
  runs = runs + 1
  return setup.run("set-up " .. runs, f)
end

function cases.roster_arguments()
  assert(setup.roster({ bits = 1, members = { 1 } }).size == 1)
  for _, bits in ipairs { 52, 56, 160 } do assert(setup.roster({ bits = bits }).size == 2) end
  for _, bits in ipairs { 0, 53, 164 } do refused("1 to 52 bits", setup.roster, { bits = bits }) end
  local roster, of_texts = setup.roster { bits = 52 }, setup.roster { bits = 160 }
  assert(roster:find(0) == 1 and roster:find(2 ^ 52 - 1) == 3 and of_texts:find(("f"):rep(40)) == 3)
  refused("52 bits expected", roster.find, roster, -1)
  refused("52 bits expected", roster.find, roster, 2 ^ 52)
  refused("160 bits expected", roster.find, of_texts, ("f"):rep(41))
  local first, last = roster:range(dht.node_id(job.me, 52), 52)
  assert(first == last and roster:at(first) == messages.me())
  refused("0 to 52 bits", roster.range, roster, 0, 53)
  assert(#roster:sample(1, 2, 2 ^ 40) == 2 and #roster:sample(3, 2, 1) == 0)
  refused("no nodes 1 to 3", roster.sample, roster, 1, 3, 1)
end

-- A roster's name counts too, so long salts stand in for millions of nodes.
function cases.rosters()
  local function roster(letter, size)
    return setup.roster { bits = 40, salt = string.char(letter):rep(size), members = { 1 } }
  end
  for letter = 1, 63 do roster(letter, 4 * MIB) end
  refused("more than 256 MiB", roster, 64, 4 * MIB)
  assert(roster(64, 4 * MIB - 16384).size == 1)
  refused("more than 256 MiB", roster, 65, 16384)
  assert(roster(1, 4 * MIB).size == 1)
end

function cases.positions()
  assert(run(function() return { "first", "last" } end) == "first")
  refused("the key 0", run, function() return { [0] = 1 } end)
  refused("the key 3", run, function() return { [3] = 1 } end)
end

function cases.depth()
  local function nested(depth)
    return function()
      local t = {}
      for _ = 2, depth do t = { t } end
      return nil, t
    end
  end
  local depth, t = 0, setup.copy((select(2, run(nested(128)))))
  while t do depth, t = depth + 1, t[1] end
  assert(depth == 128)
  refused("deeper than 128", run, nested(129))
end

function cases.digits()
  local function choose(position, digits) run(function() setup.choose_id(position, digits) end) end
  refused("1 to 40", choose, 1, "")
  refused("1 to 40", choose, 1, ("a"):rep(41))
  refused("a node of the job", choose, 3, "a")
  run(function()
    setup.choose_id(1, ("a"):rep(40))
    setup.choose_id(2, "b")
  end)
  assert(dht.node_hex_id(job.me, 160) == ("a"):rep(40) and dht.node_hex_id(job.nodes[2], 4) == "b")
end

-- The limit is on all set-ups together, and one that it refuses keeps nothing.
local function fill_set_ups(make)
  local function keep(bytes) return select(2, run(function() return nil, make(bytes) end)) end
  keep(128 * MIB)
  refused("can keep 256 MiB", keep, 128 * MIB)
  assert(#keep(128 * MIB - 4096) == #make(128 * MIB - 4096))
  refused("can keep 256 MiB", keep, 4096)
end

function cases.vectors_kept() fill_set_ups(function(bytes) return vector.float64(bytes / 8) end) end
function cases.strings_kept() fill_set_ups(function(bytes) return ("x"):rep(bytes) end) end

function cases.vector_length()
  local longest = vector.float32(2 ^ 25)
  longest[2 ^ 25] = 3
  assert(vector.float64(longest):sum() == 3 and #vector.float32(0) == 0)
  for _, new in ipairs { vector.float32, vector.float64 } do
    refused("whole length from 0 to 33554432", new, -1)
    refused("whole length from 0 to 33554432", new, 2 ^ 25 + 1)
  end
end

function cases.sized()
  assert(messages.sized(12, "abc"):value() == "abc" and #messages.sized(16 * MIB) == 16 * MIB)
  refused("at least 12 bytes", messages.sized, 11, "abc")
  refused("up to 16777216", messages.sized, 16 * MIB + 1)
end

-- The longest string that a transport takes is the reference. A vector's header has up to 3 more
-- bytes, so the vector that must arrive is one element shorter.
local function cross_transport(send, on, limit, text)
  local peer, longest = messages.me(), limit
  function on.m(_, value) events.fire("received", value) end
  while not pcall(send, peer, "m", ("x"):rep(longest)) do longest = longest - 1 end
  assert(longest < limit and longest > limit - 64 and events.wait("received", 60))
  local floats = math.floor(longest / 4)
  for _, value in ipairs { messages.sized(longest, 7), vector.float32(floats - 1) } do
    send(peer, "m", value)
    assert(select(2, events.wait("received", 60)) == value)
  end
  refused(text, send, peer, "m", messages.sized(longest + 1))
  refused(text, send, peer, "m", vector.float32(floats + 1))
end

function cases.datagrams() cross_transport(messages.send, messages.on, 65507, "datagram") end

function cases.large_messages()
  local links, bulk = messages.reliable(), require("splay.layer").new "bulk"
  cross_transport(links.send, links.on, 16 * MIB, "more than 16777216 bytes")
  cross_transport(bulk.send, bulk.on, 16 * MIB, "more than 16777216 bytes")
end

events.run(function()
  if job.position > 1 then return end
  cases[arg[1]]()
  print "crossed"
  events.exit()
end)
