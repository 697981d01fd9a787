-- The first leader names itself, and each client submits `rate` commands per second. With
-- `threads`, it runs that many closed loops instead.
require "splay.base"
local load = require "splay.load"
local p = require("splay.cli").parameters {
  over = "raft", rate = 1, threads = 0, bytes = 1, warm_up = 1, timeout = 5,
}

local log = require(p.over).start {
  apply = function() return 1 end, snapshot = function() return 1 end, restore = function() end,
}

local function request() return log:submit(("x"):rep(p.bytes), p.timeout) end

events.run(function()
  events.sleep(1)
  if log.is_replica then return log:is_leader() and print("leader " .. job.position) end
  if p.threads > 0 then
    load.closed { clients = p.threads, warm_up = p.warm_up, request = request }
  else
    load.open { rate = p.rate, warm_up = p.warm_up, request = request }
  end
end)
