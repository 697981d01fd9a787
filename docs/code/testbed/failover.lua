-- Three Raft replicas keep a register on disk, and the other nodes read and write it.
require "splay.base"
local check, load = require "splay.check", require "splay.load"

local value
local log = require("raft").start {
  replicas = 3, files = "raft", leader = 1, period = 0.05, timeout = 0.5, spread = 0.2,
  apply = function(command)
    value = command.write or value
    return value
  end,
  snapshot = function() return { value } end,
  restore = function(state) value = state[1] end,
}

local history = check.history("the register", "register")

---@param client integer
---@param number integer
---@return boolean? ok nil if the outcome is unknown
local function request(client, number)
  local write = number % 2 == 1 and job.position .. "." .. client .. "." .. number or nil
  local operation = write and history:invoke("write", write) or history:invoke("read")
  local ok, result = log:submit { write = write }
  if not ok then
    operation:info()
  elseif write then
    operation:ok()
  else
    operation:ok(result)
  end
  return ok
end

events.run(function()
  if not log.is_replica then load.closed { clients = 4, think = 0.02, request = request } end
end)
