-- A replicated register. The protocols differ in how many replies a read or write waits for.
require "splay.base"
local groups, load = require "splay.groups", require "splay.load"
local messages = require "splay.messages"
local p = require("splay.cli").parameters { protocol = "majority" }

local replicas = groups.members("replicas")
local n = #replicas
local R = ({ majority = n / 2 + 1, ["fast-reads"] = n / 10, eventual = 1 })[p.protocol]
local W = p.protocol == "eventual" and 1 or n - R + 1

local on, stamp, missing = messages.on, 0, {}

function on.read(from, id) messages.send(from, "answer", id, stamp) end

function on.write(from, id, new)
  stamp = math.max(stamp, new)
  messages.send(from, "answer", id, stamp)
end

function on.answer(from, id)
  if not missing[id] then return end
  missing[id] = missing[id] - 1
  if missing[id] < 1 then events.fire(id) end
end

local function ask(kind, quorum)
  return function()
    local id = kind .. math.random(1e9)
    missing[id] = quorum
    messages.broadcast(replicas, kind, id, misc.time())
    local is_answered = events.wait(id, 1)
    missing[id] = nil
    return is_answered
  end
end

events.run(function()
  if not groups.is("clients") then return end
  load.open { name = "reads", rate = 4, request = ask("read", R) }
  load.open { name = "writes", rate = 1, request = ask("write", W) }
end)
