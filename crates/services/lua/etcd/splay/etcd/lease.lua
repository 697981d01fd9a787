--- Renews keys as long as their holder runs. This file is part of `splay.etcd.patterns`.
local events = require "splay.events"
local core = require "splay.misc_core"

local M = {}

--- Lifetime of a key in seconds without a renewal.
M.TTL = 5
--- Seconds between a failed request and the next attempt.
M.RETRY = 0.5

--- Highest relative difference in speed between the clocks of a holder and of the server.
M.DRIFT = 0.02

--- Returns the time until which a key surely exists after a request that set or renewed it.
---@param sent number time of the request
---@param ttl integer seconds
---@return number time
function M.until_when(sent, ttl) return sent + ttl * (1 - M.DRIFT) end

--- Returns the index of the store at the time of its answer.
---@param answer splay.etcd.Answer
---@return integer
function M.index_of(answer) return tonumber(answer.header["x-etcd-index"]) end

--- Returns the reason of a failed request.
---@param answer splay.etcd.Answer?
---@param reason string?
---@return string
function M.reason_of(answer, reason)
  if not answer then return tostring(reason) end
  local body = answer.body
  if type(body) == "table" and body.message then return (tostring(body.message):lower()) end
  if answer.status == 408 then return "timeout" end
  return "status " .. answer.status
end

--- Renews a key until its holder gives it up. Calls the holder's method `_lose` if the key is lost.
---@param holder table a table with a method `_lose`
---@param cli splay.etcd.Client
---@param key string
---@param ttl integer lifetime in seconds
function M.keep(holder, cli, key, ttl)
  holder.key, holder.valid_until = key, M.until_when(core.now(), ttl)
  holder.keeper = events.thread(function()
    while holder.key == key do
      events.sleep(ttl / 3)
      if holder.key ~= key then return end
      local sent = core.now()
      local answer = cli:refresh(key, ttl)
      if answer and answer.status == 200 then
        if holder.key == key then holder.valid_until = M.until_when(sent, ttl) end
      elseif answer and answer.status == 404 or core.now() >= holder.valid_until then
        if holder.key == key then holder:_lose() end
        return
      end
    end
  end)
end

return M
