-- Two Raft groups behind a Chord ring: splay sim shards.lua --groups east=3,west=3 --for 60s
require "splay.base"
local check, groups = require "splay.check", require "splay.groups"

-- A shard owns a key from when it adopts it until it releases it. Each handover starts a new epoch,
-- so stale handovers are ignored. Initially, the east shard owns every key.
local function start_shard(name)
  local records = {}
  local function apply(command)
    local key = command.key
    records[key] = records[key] or { epoch = name == "east" and 1 or 0, is_owned = name == "east" }
    local record = records[key]
    if command.release then record.is_owned = false end
    if command.adopt and command.adopt.epoch >= record.epoch then
      record.epoch, record.value = command.adopt.epoch + 1, command.adopt.value
      record.is_owned = true
    end
    if command.value and record.is_owned then record.value = command.value end
    return record
  end
  return require("raft").start { name = name, members = name, apply = apply }
end

local shards = { east = start_shard "east", west = start_shard "west" }
local ring = require("chord").start {}

-- A key lives in the same group as its Chord owner, so it may move when a node crashes.
local function execute(key, value)
  while true do
    local name = groups.of(ring:lookup(key) or job.me)
    local home, other = shards[name], shards[name == "east" and "west" or "east"]
    local _, record = assert(home:submit { key = key, value = value })
    if record.is_owned then return record.value, name end
    local _, released = assert(other:submit { key = key, release = true })
    assert(home:submit { key = key, adopt = released })
  end
end

local history = check.history("store", "map")

events.run(function()
  local used = { east = 0, west = 0 }
  for i = 1, 30 do
    local key, value = "key " .. math.random(20), i % 2 == 1 and job.position .. "." .. i or nil
    local operation = value and history:invoke("put", key, value) or history:invoke("get", key)
    local result, name = execute(key, value)
    if value then operation:ok() else operation:ok(result) end
    used[name] = used[name] + 1
    events.sleep(0.5)
  end
  if job.position < job.total then return end
  print(("%d in the east, %d in the west"):format(used.east, used.west))
end)
