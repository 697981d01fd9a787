-- A key-value store over any replicated log, under a YCSB workload.
require "splay.base"
local load = require "splay.load"
local p = require("splay.cli").parameters {
  protocol = "raft", leader = "Virginia", workload = "a", threads = 4,
}

local data = {}

local log = require(p.protocol).start {
  leader = p.leader,
  apply = function(command)
    if not command.value then return data[command.key] end
    data[command.key] = command.value
  end,
  snapshot = function() return data end,
  restore = function(snapshot) data = snapshot end,
}

events.run(function()
  if log.is_replica then return end
  load.ycsb {
    workload = p.workload,
    clients = p.threads,
    history = "store",
    read = function(key) return log:submit { key = key } end,
    update = function(key, value) return log:submit { key = key, value = value } end,
  }
end)
