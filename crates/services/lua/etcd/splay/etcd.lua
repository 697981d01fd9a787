--- Provides an etcd v2 client with the same interface as lua-etcd, and an embedded server. A
--- request suspends only the calling thread, and clients reuse their connections between requests.
---
--- ```lua
--- etcd.serve(2379)
--- local url = "http://127.0.0.1:2379"
--- local cli = etcd.new { host = url, peer = url }
--- cli:set("/message", "hello").status  --> 201
--- cli:get("/message").body.node.value  --> "hello"
--- ```
---
--- Every method returns a response, or nil and an error message. A response is a table: `status` is
--- the numeric HTTP status, `header` contains the headers keyed by lowercase name, and `body` is a
--- table if the server sent JSON or a string otherwise. A request that times out returns
--- `{ status = 408 }`.
---
--- The client stores values as JSON, so `set("/k", "v")` stores `"v"`, including the quotes. Only
--- `get` decodes the stored JSON, and only for the key you requested. etcd can't return binary
--- data, so the client rejects a value that contains invalid UTF-8. Encode such data first, for
--- example with `mime.b64`.
local cjson = require "cjson"
local cluster = require "splay.etcd.cluster"
local transport = require "splay.etcd.transport"

local endpoint = transport.endpoint
local normalise, escape, fields = transport.normalise, transport.escape, transport.fields
local type, pairs, ipairs, tostring, pcall = type, pairs, ipairs, tostring, pcall
local setmetatable, concat = setmetatable, table.concat

local M = {}

local NO_V2 = "the server doesn't offer etcd's v2 API; start etcd with --enable-v2"

local FORM = "application/x-www-form-urlencoded"

---@class splay.etcd.Options
---@field host string? the server's URL; defaults to the job's key-value store (`job.etcd`), or to
--- `http://127.0.0.1:4001` outside a job
---@field peer string? the admin API's URL; defaults to `job.etcd` if `host` is also omitted, and
--- otherwise to `http://127.0.0.1:7001` (port 7001 on the local machine)
---@field ttl integer? time to live (TTL) for keys, in seconds, when a call doesn't specify one;
--- defaults to -1 (no expiry)
---@field prefix string? path to prepend to every key
---@field timeout integer? request timeout in seconds, or 0 for no timeout; defaults to 60
---@field failover boolean? if false, the client doesn't look for other servers to fail over to
---@field headers table<string, string>? extra headers to send with every request

---@class splay.etcd.Answer
---@field status integer
---@field header table<string, string>?
---@field body any
---@field failover string? the server that responded, if it wasn't the one originally addressed
---@field initFailoverURIs boolean? whether the client discovered the other servers
---@field err string? the error message, if discovery failed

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

--- Discovers the cluster's other servers by querying `host`, and then `peer`. The first request
--- does this automatically unless the `failover` option is false.
---
--- `cli:initFailoverURIs()  --> true`
---
--- Errors: `false, "reason"` if neither server lists the members.
---@async
---@return boolean known
---@return string? reason
function Client:initFailoverURIs() return cluster.discover(self) end

--- Sends a raw request, for anything the other methods don't cover.
---
--- `cli:request("keys", "GET", "/health").body  --> "{\"health\":\"true\"}"`
---
--- Errors: `nil, "reason"` if the connection fails, the response isn't valid HTTP or JSON, or the
--- server doesn't offer the v2 API. If the server rejects the request, you get a response rather
--- than an error, so check its `status`.
---@async
---@param which "keys"|"admin" "keys" for the server at `host`, or "admin" for the server at `peer`
---@param method string
---@param target string path and query string
---@param body string?
---@param timeout integer? timeout in seconds, or 0 for no timeout
---@param kind string? the body's content type; defaults to `application/x-www-form-urlencoded`
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:request(which, method, target, body, timeout, kind)
  local learned, unlearned
  if self.failover and not self.others then learned, unlearned = cluster.discover(self) end
  local ask = {
    method = method, target = target, body = body, kind = kind or FORM,
    timeout = timeout or self.timeout, headers = self.headers,
  }
  local answer, reason = cluster.send(self, which, ask)
  if not answer then
    if reason == "timeout" then return { status = 408 } end
    return nil, reason
  end
  -- The v2 API explains a missing key in JSON, so a plain 404 means that the API itself is missing.
  local is_plain_404 = answer.status == 404 and method ~= "HEAD" and type(answer.body) ~= "table"
  if is_plain_404 and (target:find("^/v2/keys") or target:find("^/v2/stats/")) then
    return nil, NO_V2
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

-- Returns whether every number in a value survives being written in this format.
local function is_exact(value, format)
  if type(value) == "number" then return tonumber(format:format(value)) == value end
  if type(value) ~= "table" then return true end
  for key, item in pairs(value) do
    if not (is_exact(key, format) and is_exact(item, format)) then return false end
  end
  return true
end

-- Adds digits only where cjson would round, because conditions compare the stored text: 0.1 must
-- still match the "0.1" that another client wrote.
local function encode(value)
  local ok, text = pcall(cjson.encode, value)
  if not ok then return nil, ('encoding error: "%s"'):format(tostring(text)) end
  local usual = cjson.encode_number_precision()
  local digits = usual
  while digits < 17 and not is_exact(value, "%." .. digits .. "g") do digits = digits + 1 end
  if digits == usual then return text end
  cjson.encode_number_precision(digits)
  text = cjson.encode(value)
  cjson.encode_number_precision(usual)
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
  -- etcd would accept the value, but return U+FFFD for each invalid byte.
  if not transport.is_utf8(text) then return nil, "value must be valid UTF-8" end
  local body
  body, reason = form(self, "value", text, ttl)
  if not body then return nil, reason end
  return self:request("keys", method, target(self, key, query), body)
end

--- Reads a key and decodes its value.
---
--- `cli:set("/k", { 1, 2 })`
--- `cli:get("/k").body.node.value  --> { 1, 2 }`
--- `cli:get("/none").body.errorCode  --> 100`
---
--- Errors: the same as for `request`, plus `nil, "reason"` if the key isn't a string or the value
--- isn't valid JSON.
---@async
---@param key string
---@param consistent boolean? if true, the read is linearizable; otherwise it may be stale
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:get(key, consistent)
  local wrong = check_key(key)
  if wrong then return nil, wrong end
  if consistent ~= nil and type(consistent) ~= "boolean" then
    return nil, "consistent must be boolean"
  end
  -- etcd 0.4 calls this parameter `consistent`, and later versions call it `quorum`.
  local query = { "consistent", consistent, "quorum", consistent }
  local answer, reason = self:request("keys", "GET", target(self, key, query))
  local node = answer and answer.status == 200 and type(answer.body) == "table" and answer.body.node
  if node and not node.dir then
    local ok, value = pcall(cjson.decode, node.value)
    if not ok then return nil, tostring(value) end
    node.value = value
  end
  return answer, reason
end

--- Sets a key's value.
---
--- `cli:set("/k", "v", 10).body.node.value  --> "\"v\""`
---
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key, value or TTL.
---@async
---@param key string
---@param value any any value that can be encoded as JSON
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:set(key, value, ttl) return write(self, "PUT", key, value, ttl) end

--- Sets a key's value, but only if the key doesn't already exist.
---
--- `cli:setnx("/nx", "v").status  --> 201`
--- `cli:setnx("/nx", "v").status  --> 412`
---
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key, value or TTL.
---@async
---@param key string
---@param value any any value that can be encoded as JSON
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setnx(key, value, ttl)
  return write(self, "PUT", key, value, ttl, { "prevExist", "false" })
end

--- Sets a key's value, but only if the key already exists. If you pass `modifiedIndex`, the key
--- must also have been last modified at that index (compare-and-swap).
---
--- `cli:setx("/none", "v").status  --> 404`
---
--- Errors: the same as for `set`, plus `nil, "modifiedIndex must be unsigned integer"`.
---@async
---@param key string
---@param value any any value that can be encoded as JSON
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@param modifiedIndex integer? index at which the key must have been last modified
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setx(key, value, ttl, modifiedIndex)
  if modifiedIndex ~= nil and not is_unsigned(modifiedIndex) then
    return nil, "modifiedIndex must be unsigned integer"
  end
  local query = { "prevExist", "true", "prevIndex", modifiedIndex or false }
  return write(self, "PUT", key, value, ttl, query)
end

--- Appends a value to a directory. The server names the new key so that keys sort in creation
--- order.
---
--- `cli:push("/queue", "job").status  --> 201`
---
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key, value or TTL.
---@async
---@param key string
---@param value any any value that can be encoded as JSON
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:push(key, value, ttl) return write(self, "POST", key, value, ttl) end

--- Deletes a key. If you pass `value` or `modifiedIndex`, the key is deleted only if its current
--- value or last-modified index matches (compare-and-delete).
---
--- `cli:set("/k", "v")`
--- `cli:delete("/k", "other").status  --> 412`
--- `cli:delete("/k", "v").status  --> 200`
---
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key, value or index.
---@async
---@param key string
---@param value any value that the key must currently have
---@param modifiedIndex integer? index at which the key must have been last modified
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

--- Waits for a key to change.
---
--- `local was = cli:set("/k", "v").body.node.modifiedIndex`
--- `cli:wait("/k", was).body.action  --> "set"`
--- `cli:wait("/k", was + 1, 1)  --> { status = 408 }`
---
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key, index or timeout.
---@async
---@param key string
---@param modifiedIndex integer? index to start watching from; by default, waits for the next change
---@param timeout integer? timeout in seconds, or 0 for no timeout
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:wait(key, modifiedIndex, timeout)
  return wait(self, key, modifiedIndex, timeout, false)
end

--- Waits for a directory, or any key under it, to change.
---
--- `local was = cli:set("/d/k", "v").body.node.modifiedIndex`
--- `cli:waitdir("/d", was).body.node.key  --> "/d/k"`
---
--- Errors: the same as for `wait`.
---@async
---@param key string
---@param modifiedIndex integer? index to start watching from; by default, waits for the next change
---@param timeout integer? timeout in seconds, or 0 for no timeout
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:waitdir(key, modifiedIndex, timeout)
  return wait(self, key, modifiedIndex, timeout, "true")
end

--- Lists a directory. If the key isn't a directory, the response has status 404 and its `node.dir`
--- is false.
---
--- `cli:set("/d/k", "v")`
--- `cli:readdir("/d").body.node.nodes[1].key  --> "/d/k"`
---
--- Errors: the same as for `request`, plus `nil, "reason"` if an argument has the wrong type.
---@async
---@param key string
---@param recursive boolean? if true, lists subdirectories recursively
---@param consistent boolean? if true, the read is linearizable; otherwise it may be stale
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
  local query = { "recursive", recursive, "consistent", consistent, "quorum", consistent }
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
--- Errors: the same as for `request`, plus `nil, "reason"` for an invalid key or TTL.
---@async
---@param key string
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:mkdir(key, ttl) return mkdir(self, key, ttl) end

--- Creates a directory, but only if the key doesn't already exist.
---
--- `cli:mkdirnx("/dnx").status  --> 201`
--- `cli:mkdirnx("/dnx").status  --> 412`
---
--- Errors: the same as for `mkdir`.
---@async
---@param key string
---@param ttl integer? time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:mkdirnx(key, ttl) return mkdir(self, key, ttl, { "prevExist", "false" }) end

--- Deletes a directory.
---
--- `cli:set("/d/k", "v")`
--- `cli:rmdir("/d").status  --> 403`
--- `cli:rmdir("/d", true).status  --> 200`
---
--- Errors: the same as for `request`, plus `nil, "reason"` if an argument has the wrong type.
---@async
---@param key string
---@param recursive boolean? if true, also deletes everything in the directory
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

--- Changes the TTL of a key or directory. The server rejects the update if another client modifies
--- the key concurrently.
---
--- `cli:set("/k", "v")`
--- `cli:setTTL("/k", 10).body.node.ttl  --> 10`
---
--- Errors: the same as for `mkdir`.
---@async
---@param key string
---@param ttl integer time to live in seconds, or -1 for no expiry
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:setTTL(key, ttl)
  local wrong = check_key(key, true)
  if wrong then return nil, wrong end
  if not is_integer(ttl) then return nil, "ttl must be integer" end
  local answer, reason = self:request("keys", "GET", target(self, key, { "quorum", true }))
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

--- Refreshes a key's TTL without changing its value or notifying watchers.
---
--- `cli:set("/k", "v", 5)`
--- `cli:refresh("/k", 10).body.node.ttl  --> 10`
---
--- Errors: the same as for `set`.
---@async
---@param key string
---@param ttl integer time to live in seconds
---@param value any? value that the key must currently have
---@param modifiedIndex integer? index at which the key must have been last modified
---@return splay.etcd.Answer? answer nil if the request fails
---@return string? reason
function Client:refresh(key, ttl, value, modifiedIndex)
  local wrong = check_key(key, true)
  if wrong then return nil, wrong end
  if not is_unsigned(ttl) then return nil, "ttl must be integer" end
  local text, reason = false, nil
  if value ~= nil then
    text, reason = encode(value)
    if not text then return nil, reason end
  end
  local query = { "prevExist", "true", "prevValue", text, "prevIndex", modifiedIndex or false }
  local body = fields { "refresh", "true", "ttl", ttl }
  return self:request("keys", "PUT", target(self, key, query), body)
end

for name, method in pairs(require "splay.etcd.admin") do Client[name] = method end

--- Creates a client. It doesn't connect until you make the first request.
---
--- `etcd.new { prefix = "/app", timeout = 5 }  --> ...`
--- `etcd.new { ttl = "x" }  --> nil, "opts.ttl must be int"`
---
--- Errors: `nil, "reason"` if an option has the wrong type or a URL is invalid.
---@param opts splay.etcd.Options?
---@return splay.etcd.Client? client nil if an option is invalid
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

--- Starts an embedded, in-memory server that responds like etcd 3.4. Nothing is written to disk.
--- Outside a job, it listens on 127.0.0.1 unless you pass a node.
---
--- `etcd.serve(2380):stop()`
---
--- Errors: `nil, "reason"` if the port can't be bound.
---@param port integer|table port number, or a node that specifies the address to bind to
---@param name string? the server's name; defaults to "default"
---@return splay.etcd.Server? server nil if the port can't be bound
---@return string? reason
function M.serve(port, name) return require("splay.etcd.server").serve(port, name) end

return M
