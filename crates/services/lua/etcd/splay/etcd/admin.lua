--- Implements the server and cluster administration requests. This file is part of `splay.etcd`.
---@methods-of splay.etcd
local url = require "socket.url"
local cjson = require "cjson"

local Client = {}

local function ask(self, target) return self:request("keys", "GET", target) end

local function machines(name)
  return "/v2/admin/machines" .. (name and "/" .. url.escape(name) or "")
end

--- Fetches the server's version.
---
--- `cli:version().body.etcdcluster  --> "3.4.0"`
---
--- Errors: the same as for `request`.
---@async
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:version() return ask(self, "/version") end

--- Fetches the statistics that the leader keeps on its followers.
---
--- `cli:statsLeader().body.followers  --> {}`
---
--- Errors: the same as for `request`.
---@async
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:statsLeader() return ask(self, "/v2/stats/leader") end

--- Fetches the server's own state.
---
--- `cli:statsSelf().body.state  --> "StateLeader"`
---
--- Errors: the same as for `request`.
---@async
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:statsSelf() return ask(self, "/v2/stats/self") end

--- Fetches the store's counters for each type of operation.
---
--- `cli:statsStore().body.watchers  --> 0`
---
--- Errors: the same as for `request`.
---@async
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:statsStore() return ask(self, "/v2/stats/store") end

--- Fetches the cluster configuration (etcd 0.4).
---
--- `cli:adminConfig().body.activeSize  --> 9`
---
--- Errors: the same as for `request`.
---@async
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:adminConfig() return self:request("admin", "GET", "/v2/admin/config") end

--- Updates the cluster configuration (etcd 0.4).
---
--- `cli:setAdminConfig({ activeSize = 5 }).body.activeSize  --> 5`
---
--- Errors: the same as for `request`, plus `nil, "reason"` if `config` isn't a table or can't be
--- encoded as JSON.
---@async
---@param config { activeSize: integer?, removeDelay: number?, syncInterval: number? }
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setAdminConfig(config)
  if type(config) ~= "table" then return nil, "config must be table" end
  local ok, text = pcall(cjson.encode, config)
  if not ok then return nil, ('encoding error: "%s"'):format(tostring(text)) end
  return self:request("admin", "PUT", "/v2/admin/config", text, nil, "application/json")
end

--- Lists the cluster's members, or looks one up by name (etcd 0.4).
---
--- `cli:adminMachines().body[1].name  --> "default"`
---
--- Errors: the same as for `request`, plus `nil, "name must be string"`.
---@async
---@param name string?
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:adminMachines(name)
  if name ~= nil and type(name) ~= "string" then return nil, "name must be string" end
  return self:request("admin", "GET", machines(name))
end

--- Removes a member from the cluster (etcd 0.4).
---
--- `cli:removeAdminMachines("other").status  --> 200`
---
--- Errors: the same as for `request`, plus `nil, "name must be string"`.
---@async
---@param name string
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:removeAdminMachines(name)
  if type(name) ~= "string" then return nil, "name must be string" end
  return self:request("admin", "DELETE", machines(name))
end

-- The documentation of lua-etcd has both names.
Client.config, Client.setConfig = Client.adminConfig, Client.setAdminConfig
Client.machines, Client.removeMachine = Client.adminMachines, Client.removeAdminMachines

return Client
