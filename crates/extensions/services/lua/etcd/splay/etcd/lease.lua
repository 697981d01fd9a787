--- Keeps keys alive while their holder is running. This file is part of `splay.etcd.patterns`.
local events = require "splay.events"
local core = require "splay.misc_core"

local M = {}

--- Seconds until a key expires unless it is renewed.
M.TTL = 5
--- Seconds to wait before retrying a failed request.
M.RETRY = 0.5

--- Maximum clock drift between a holder and the server, as a fraction of elapsed time.
M.DRIFT = 0.02

--- Returns the earliest time a key can expire after a request has set or renewed it.
---@param sent number when the request was sent
---@param ttl integer time to live in seconds
---@return number time
function M.until_when(sent, ttl) return sent + ttl * (1 - M.DRIFT) end

--- Returns the store's index at the time it responded.
---@param answer splay.etcd.Answer
---@return integer
function M.index_of(answer) return tonumber(answer.header["x-etcd-index"]) end

--- Returns the error message for a failed request.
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

--- Keeps renewing a key until its holder releases it. Calls `holder:_lose()` if the key is lost.
---@param holder table a table with a `_lose` method
---@param cli splay.etcd.Client
---@param key string
---@param ttl integer time to live in seconds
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
