--- Provides clients of etcd's v2 API with the interface of lua-etcd, and a store within the
--- program. A request suspends only the calling thread. Clients keep their connections for further
--- requests.
---
--- ```lua
--- etcd.serve(2379)
--- local url = "http://127.0.0.1:2379"
--- local cli = etcd.new { host = url, peer = url }
--- cli:set("/message", "hello").status  --> 201
--- cli:get("/message").body.node.value  --> "hello"
--- ```
---
--- Every method returns an answer, or nil and a reason. An answer is a table. Its field `status` is
--- a number. Its field `header` contains the header fields under lowercase names. Its field `body`
--- is a table if the server sent JSON, else a string. After a timeout the answer is `{ status = 408
--- }`.
---
--- The client stores values as JSON: `set("/k", "v")` stores `"v"` with its quotes. Only `get` of a
--- key decodes the value.
---
--- Since: 0.1
local cjson = require "cjson"
local transport = require "splay.etcd.transport"

local endpoint, once = transport.endpoint, transport.once
local normalise, escape, fields = transport.normalise, transport.escape, transport.fields
local type, pairs, ipairs, tostring, pcall = type, pairs, ipairs, tostring, pcall
local setmetatable, concat = setmetatable, table.concat

local M = {}

--- Longest chain of redirections that the client follows.
local MOST_REDIRECTIONS = 5

local FORM = "application/x-www-form-urlencoded"

---@class splay.etcd.Options
---@field host string? URL of the server, default `job.etcd`, the store of the job. A program
--- without a job uses `http://127.0.0.1:4001`
---@field peer string? URL for administration, default `job.etcd` if `host` is absent too, else
--- `http://127.0.0.1:7001` (port 7001 of this machine)
---@field ttl integer? lifetime of keys in seconds for calls that give none, default -1 (unlimited)
---@field prefix string? path before every key
---@field timeout integer? seconds for a request, default 60; 0 means no limit
---@field failover boolean? false: do not ask `peer` for other servers
---@field headers table<string, string>? further header fields of every request

---@class splay.etcd.Answer
---@field status integer
---@field header table<string, string>?
---@field body any
---@field failover string? the server that answered in place of the requested one
---@field initFailoverURIs boolean? whether the client knows the other servers
---@field err string? reason if it does not know them

--- ```lua
--- etcd.serve(2379)
--- local url = "http://127.0.0.1:2379"
--- local cli = etcd.new { host = url, peer = url }
--- ```
---@class splay.etcd.Client
local Client = {}
Client.__index = Client

local function is_integer(v) return type(v) == "number" and v % 1 == 0 end
local function is_unsigned(v) return is_integer(v) and v >= 0 end

-- Asks for the list of servers.
local function learn(self)
  local ask = {
    method = "GET", target = "/v2/admin/machines", timeout = self.timeout, headers = self.headers,
  }
  local answer, reason = once(self.admin, ask)
  if not answer or answer.status ~= 200 or type(answer.body) ~= "table" then
    return false, reason or "status " .. answer.status
  end
  local others = { keys = {}, admin = {} }
  for _, machine in ipairs(answer.body) do
    others.keys[#others.keys + 1] = type(machine.clientURL) == "string" and machine.clientURL or nil
    others.admin[#others.admin + 1] = type(machine.peerURL) == "string" and machine.peerURL or nil
  end
  self.others = others
  return true
end

-- Another server that the client has not tried yet.
local function another(self, which, tried)
  for _, address in ipairs(self.others and self.others[which] or {}) do
    local where = endpoint(address)
    if where and not tried[where.address] then return where end
  end
end

--- Asks the server at `peer` for the other servers. The first request does it too, unless the
--- option `failover` is false.
---
--- `cli:initFailoverURIs()  --> true`
---
--- Errors: `false, "reason"` if that server does not answer.
---
--- Since: 0.2
---@async
---@return boolean known
---@return string? reason
function Client:initFailoverURIs() return learn(self) end

--- Sends any other request.
---
--- `cli:request("keys", "GET", "/health").body  --> "{\"health\":\"true\"}"`
---
--- Errors: `nil, "reason"` with a reason of the connection, or if the answer is not valid HTTP or
--- JSON. A refusal by the server is an answer, not an error: see its `status`.
---@async
---@param which "keys"|"admin" "keys": the server at `host`; "admin": the one at `peer`
---@param method string
---@param target string path and query
---@param body string?
---@param timeout integer? seconds; 0 means no limit
---@param kind string? content type of the body, default that of a form
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:request(which, method, target, body, timeout, kind)
  local learned, unlearned
  if self.failover and not self.others then learned, unlearned = learn(self) end
  local ask = {
    method = method, target = target, body = body, kind = kind or FORM,
    timeout = timeout or self.timeout, headers = self.headers,
  }
  local where, tried, hops, moved = self[which], {}, 0, nil
  local answer, reason, connected
  while where do
    tried[where.address] = true
    answer, reason, connected = once(where, ask)
    local location = answer and answer.status == 307 and answer.header.location
    if location and hops < MOST_REDIRECTIONS then
      hops = hops + 1
      where = endpoint(location)
    elseif answer or connected then
      break
    else
      where = another(self, which, tried)
    end
    moved = where or moved
  end
  if not answer then
    if reason == "timeout" then return { status = 408 } end
    return nil, reason
  end
  if moved then
    self[which] = moved
    answer.failover = moved.address
  end
  if learned ~= nil then answer.initFailoverURIs, answer.err = learned, unlearned end
  return answer
end

-- Returns the target of a request for a key, with a query.
local function target(self, key, query)
  local path = "/v2/keys" .. escape(self.prefix .. normalise(key), "/")
  local text = query and fields(query) or ""
  return text == "" and path or path .. "?" .. text
end

local function encode(value)
  local ok, text = pcall(cjson.encode, value)
  if not ok or value == nil then
    return nil, ('encoding error: "%s"'):format(ok and "nil has no value" or tostring(text))
  end
  return text
end

local function check_key(key, below)
  if type(key) ~= "string" then return "key must be string" end
  if below and normalise(key) == "/" then return "key should not be a slash" end
end

-- Returns the body of a write, or nil and a reason.
local function form(self, name, value, ttl)
  if ttl == nil then ttl = self.ttl end
  if not is_integer(ttl) then return nil, "ttl must be integer" end
  return fields { name, value, "ttl", ttl >= 0 and ttl or "" }
end

local function write(self, method, key, value, ttl, query)
  local wrong = check_key(key, method == "PUT")
  if wrong then return nil, wrong end
  local text, reason = encode(value)
  if not text then return nil, reason end
  local body
  body, reason = form(self, "value", text, ttl)
  if not body then return nil, reason end
  return self:request("keys", method, target(self, key, query), body)
end

--- Gets the value of a key and decodes it.
---
--- `cli:set("/k", { 1, 2 })`
--- `cli:get("/k").body.node.value  --> { 1, 2 }`
--- `cli:get("/none").body.errorCode  --> 100`
---
--- Errors: like `request`. Also `nil, "reason"` if the key is no string or the value is no JSON.
---@async
---@param key string
---@param consistent boolean? true: ask the leader (etcd 0.4)
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:get(key, consistent)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if consistent ~= nil and type(consistent) ~= "boolean" then
    return nil, "consistent must be boolean"
  end
  local query = { "consistent", consistent and "true" }
  local answer, reason = self:request("keys", "GET", target(self, key, query))
  local node = answer and answer.status == 200 and type(answer.body) == "table" and answer.body.node
  if node and not node.dir then
    local ok, value = pcall(cjson.decode, node.value)
    if not ok then return nil, tostring(value) end
    node.value = value
  end
  return answer, reason
end

--- Sets the value of a key.
---
--- `cli:set("/k", "v", 10).body.node.value  --> "\"v\""`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key, value or ttl.
---@async
---@param key string
---@param value any any value that JSON can represent
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:set(key, value, ttl) return write(self, "PUT", key, value, ttl) end

--- Sets the value of a key only if the key does not exist.
---
--- `cli:setnx("/nx", "v").status  --> 201`
--- `cli:setnx("/nx", "v").status  --> 412`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key, value or ttl.
---@async
---@param key string
---@param value any any value that JSON can represent
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setnx(key, value, ttl)
  return write(self, "PUT", key, value, ttl, { "prevExist", "false" })
end

--- Sets the value of a key only if the key exists. With `modifiedIndex`, the last change of the key
--- must also have this index.
---
--- `cli:setx("/none", "v").status  --> 404`
---
--- Errors: like `set`. Also `nil, "modifiedIndex must be unsigned integer"`.
---@async
---@param key string
---@param value any any value that JSON can represent
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@param modifiedIndex integer? required index of the last change
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setx(key, value, ttl, modifiedIndex)
  if modifiedIndex ~= nil and not is_unsigned(modifiedIndex) then
    return nil, "modifiedIndex must be unsigned integer"
  end
  local query = { "prevExist", "true", "prevIndex", modifiedIndex or false }
  return write(self, "PUT", key, value, ttl, query)
end

--- Adds a value to a directory. The server names the new key so that keys sort in the order of
--- their creation.
---
--- `cli:push("/queue", "job").status  --> 201`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key, value or ttl.
---@async
---@param key string
---@param value any any value that JSON can represent
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:push(key, value, ttl) return write(self, "POST", key, value, ttl) end

--- Deletes a key. If `value` or `modifiedIndex` is given, the key must have this value or this
--- index of its last change.
---
--- `cli:set("/k", "v")`
--- `cli:delete("/k", "other").status  --> 412`
--- `cli:delete("/k", "v").status  --> 200`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key, value or index.
---@async
---@param key string
---@param value any required value
---@param modifiedIndex integer? required index of the last change
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:delete(key, value, modifiedIndex)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if modifiedIndex ~= nil and not is_unsigned(modifiedIndex) then
    return nil, "modifiedIndex must be unsigned integer"
  end
  local text, reason = false, nil
  if value ~= nil then
    text, reason = encode(value)
    if not text then return nil, reason end
  end
  local query = { "prevValue", text, "prevIndex", modifiedIndex or false }
  return self:request("keys", "DELETE", target(self, key, query))
end

local function wait(self, key, modifiedIndex, timeout, recursive)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if modifiedIndex ~= nil and not is_unsigned(modifiedIndex) then
    return nil, "modifiedIndex must be unsigned integer"
  end
  if timeout ~= nil and not is_unsigned(timeout) then
    return nil, "timeout must be unsigned integer"
  end
  local query = { "wait", "true", "recursive", recursive, "waitIndex", modifiedIndex or false }
  return self:request("keys", "GET", target(self, key, query), nil, timeout)
end

--- Waits for a change of a key.
---
--- `local was = cli:set("/k", "v").body.node.modifiedIndex`
--- `cli:wait("/k", was).body.action  --> "set"`
--- `cli:wait("/k", was + 1, 1)  --> { status = 408 }`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key, index or timeout.
---@async
---@param key string
---@param modifiedIndex integer? index from which changes count, default the next change
---@param timeout integer? seconds; 0 means no limit
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:wait(key, modifiedIndex, timeout)
  return wait(self, key, modifiedIndex, timeout, false)
end

--- Waits for a change of a directory or of any key below it.
---
--- `local was = cli:set("/d/k", "v").body.node.modifiedIndex`
--- `cli:waitdir("/d", was).body.node.key  --> "/d/k"`
---
--- Errors: like `wait`.
---@async
---@param key string
---@param modifiedIndex integer? index from which changes count, default the next change
---@param timeout integer? seconds; 0 means no limit
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:waitdir(key, modifiedIndex, timeout)
  return wait(self, key, modifiedIndex, timeout, "true")
end

--- Lists a directory. If the key is no directory, the answer has the status 404 and its `node.dir`
--- is false.
---
--- `cli:set("/d/k", "v")`
--- `cli:readdir("/d").body.node.nodes[1].key  --> "/d/k"`
---
--- Errors: like `request`. Also `nil, "reason"` for a parameter of the wrong type.
---@async
---@param key string
---@param recursive boolean? true: include all levels below
---@param consistent boolean? true: ask the leader (etcd 0.4)
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:readdir(key, recursive, consistent)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if recursive ~= nil and type(recursive) ~= "boolean" then
    return nil, "recursive must be boolean"
  end
  if consistent ~= nil and type(consistent) ~= "boolean" then
    return nil, "consistent must be boolean"
  end
  local query = { "recursive", recursive and "true", "consistent", consistent and "true" }
  local answer, reason = self:request("keys", "GET", target(self, key, query))
  local node = answer and answer.status == 200 and type(answer.body) == "table" and answer.body.node
  if node and not node.dir then answer.status, node.dir = 404, false end
  return answer, reason
end

local function mkdir(self, key, ttl, query)
  local wrong = check_key(key, true)
  if wrong then return nil, wrong end
  local body, reason = form(self, "dir", "true", ttl)
  if not body then return nil, reason end
  return self:request("keys", "PUT", target(self, key, query), body)
end

--- Creates a directory.
---
--- `cli:mkdir("/made").body.node.dir  --> true`
---
--- Errors: like `request`. Also `nil, "reason"` for an invalid key or ttl.
---@async
---@param key string
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:mkdir(key, ttl) return mkdir(self, key, ttl) end

--- Creates a directory only if the key does not exist.
---
--- `cli:mkdirnx("/dnx").status  --> 201`
--- `cli:mkdirnx("/dnx").status  --> 412`
---
--- Errors: like `mkdir`.
---@async
---@param key string
---@param ttl integer? lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:mkdirnx(key, ttl) return mkdir(self, key, ttl, { "prevExist", "false" }) end

--- Deletes a directory.
---
--- `cli:set("/d/k", "v")`
--- `cli:rmdir("/d").status  --> 403`
--- `cli:rmdir("/d", true).status  --> 200`
---
--- Errors: like `request`. Also `nil, "reason"` for a parameter of the wrong type.
---@async
---@param key string
---@param recursive boolean? true: delete everything below it too
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:rmdir(key, recursive)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if recursive ~= nil and type(recursive) ~= "boolean" then
    return nil, "recursive must be boolean"
  end
  local query = { "dir", "true", "recursive", recursive and "true" }
  return self:request("keys", "DELETE", target(self, key, query))
end

--- Changes the lifetime of a key or directory. The server refuses if another client changes the key
--- at the same time.
---
--- `cli:set("/k", "v")`
--- `cli:setTTL("/k", 10).body.node.ttl  --> 10`
---
--- Errors: like `mkdir`.
---@async
---@param key string
---@param ttl integer lifetime in seconds; -1 means unlimited
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setTTL(key, ttl)
  local wrong = check_key(key, true)
  if wrong then return nil, wrong end
  if not is_integer(ttl) then return nil, "ttl must be integer" end
  local answer, reason = self:request("keys", "GET", target(self, key))
  if not answer or answer.status ~= 200 then return answer, reason end
  local node = answer.body.node
  local query, body = { "prevExist", "true" }, nil
  if node.dir then
    body = form(self, "dir", "true", ttl)
  else
    -- etcd accepts no empty value as a condition.
    query[3], query[4] = "prevValue", node.value ~= "" and node.value
    query[5], query[6] = "prevIndex", node.modifiedIndex
    body = form(self, "value", node.value, ttl)
  end
  return self:request("keys", "PUT", target(self, key, query), body)
end

--- Renews the lifetime of a key without a change of its value. Clients that wait for a change get
--- no notice.
---
--- `cli:set("/k", "v", 5)`
--- `cli:refresh("/k", 10).body.node.ttl  --> 10`
---
--- Errors: like `set`.
---@async
---@param key string
---@param ttl integer lifetime in seconds
---@param value any? required value
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:refresh(key, ttl, value)
  local wrong = check_key(key, true)
  if wrong then return nil, wrong end
  if not is_unsigned(ttl) then return nil, "ttl must be integer" end
  local text, reason = false, nil
  if value ~= nil then
    text, reason = encode(value)
    if not text then return nil, reason end
  end
  local query = { "prevExist", "true", "prevValue", text }
  local body = fields { "refresh", "true", "ttl", ttl }
  return self:request("keys", "PUT", target(self, key, query), body)
end

for name, method in pairs(require "splay.etcd.admin") do Client[name] = method end

--- Creates a client. The client connects at its first request.
---
--- `etcd.new { prefix = "/app", timeout = 5 }  --> ...`
--- `etcd.new { ttl = "x" }  --> nil, "opts.ttl must be int"`
---
--- Errors: `nil, "reason"` for an option of the wrong type or an invalid URL.
---@param opts splay.etcd.Options?
---@return splay.etcd.Client? client nil for an invalid option
---@return string? reason
function M.new(opts)
  if opts ~= nil and type(opts) ~= "table" then return nil, "opts must be table" end
  opts = opts or {}
  for _, name in ipairs { "host", "peer", "prefix" } do
    if opts[name] ~= nil and type(opts[name]) ~= "string" then
      return nil, "opts." .. name .. " must be string"
    end
  end
  if opts.ttl ~= nil and not is_integer(opts.ttl) then return nil, "opts.ttl must be int" end
  if opts.timeout ~= nil and not is_unsigned(opts.timeout) then
    return nil, "opts.timeout must be unsigned integer"
  end
  -- The store of a job is a single server at one address.
  local job = _G.job
  local own = not opts.host and type(job) == "table" and type(job.etcd) == "string" and job.etcd
  local keys, reason = endpoint(opts.host or own or "http://127.0.0.1:4001")
  if not keys then return nil, reason end
  local admin
  admin, reason = endpoint(opts.peer or own or "http://127.0.0.1:7001")
  if not admin then return nil, reason end
  local prefix = opts.prefix and normalise(opts.prefix) or ""
  return setmetatable({
    keys = keys, admin = admin, prefix = prefix == "/" and "" or prefix, ttl = opts.ttl or -1,
    timeout = opts.timeout or 60, failover = opts.failover ~= false and not own,
    headers = opts.headers or {},
  }, Client)
end

--- Runs a store within the program that answers like etcd 3.4. It stores nothing on disk.
---
--- `etcd.serve(2380):stop()`
---
--- Errors: `nil, "reason"` if the port cannot be bound.
---@param port integer|table port, or node with the address to bind
---@param name string? name of the server, default "default"
---@return splay.etcd.Server? server nil if the port cannot be bound
---@return string? reason
function M.serve(port, name) return require("splay.etcd.server").serve(port, name) end

return M
