--- Sends HTTP/1.1 requests using LuaSocket's API, with support for sources, sinks, redirects,
--- proxies and chunked bodies. The same functions handle HTTPS; see `ssl.https` for the TLS
--- parameters. Set `keepalive` to keep a connection open for the next request. A request suspends
--- only the calling thread.
---
--- ```lua not run: it only illustrates the syntax
--- local body, code, headers, status = http.request("http://localhost/")
--- body, code = http.request("http://localhost/form", "a=1&b=2")
--- http.request{ url = "http://localhost/", sink = ltn12.sink.file(io.open("page", "wb")) }
--- ```
local socket = require "socket"
local url = require "socket.url"
local ltn12 = require "ltn12"
local connection = require "socket.http.connection"

---@class socket.http
---@field PROXY string? the URL of a proxy to use for all requests
---@field schemes table<string, table> LuaSocket's name for `SCHEMES`
local M = {
  --- The timeout for each network operation in a request, in seconds (default 60).
  TIMEOUT = 60,
  --- How long an idle connection remains available for reuse, in seconds (default 15).
  KEEPALIVE = 15,
  --- The value of the `User-Agent` header.
  ---@type string
  USERAGENT = socket._VERSION,
}

---@class socket.http.Request
---@field url string? the URL; fields such as `host`, `port` and `path` can stand in for its
--- components or override them
---@field sink ltn12.Sink? receives the response body
---@field source ltn12.Source? supplies the request body
---@field method string? default "GET"
---@field headers table<string, string|number>? the request headers
---@field step (fun(src: ltn12.Source, snk: ltn12.Sink): any, any)? moves one chunk (default
--- `ltn12.pump.step`)
---@field proxy string? the URL of a proxy
---@field redirect boolean? if false, redirects are returned instead of followed
---@field maxredirects integer|false|nil the maximum number of redirects to follow (default 5), or
--- false for no limit
---@field unsaferedirect boolean? if true, redirects from HTTPS to HTTP are followed too
---@field create (fun(): table, string?)? creates the socket
---@field keepalive boolean? if true, the request reuses an idle connection if there is one, and
--- leaves its connection open for the next request
---@field target string[]? collects the chunks of the response body, if the request was created
--- by `genericform`

--- Maps each URL scheme to its default port and to a function that returns the `create` function
--- for a request.
---
--- `http.SCHEMES.https.port  --> 443`
---@type table<string, {port: integer, create: fun(request: table): fun(): table?, string?}>
M.SCHEMES = {
  http = { port = 80, create = function() return socket.tcp end },
  https = { port = 443, create = function(request) return require("ssl.https").tcp(request) end },
}

setmetatable(M, { __index = { schemes = M.SCHEMES } })

local idempotent = { GET = true, HEAD = true, PUT = true, DELETE = true, OPTIONS = true }
-- Fields for one server. The module does not send them to the target of a redirection.
local private = { authorization = true, cookie = true, ["proxy-authorization"] = true, host = true }

local function basic(user, password)
  local mime = require "mime"
  local text = url.unescape(user) .. ":" .. url.unescape(password or "")
  return "Basic " .. mime.b64(text)
end

-- Escapes the characters that a request line cannot contain.
local function escape(text)
  return (text:gsub("[%z\1-\32\127]", function(c) return ("%%%02x"):format(c:byte()) end))
end

local function host_field(request, default_port)
  local host = request.host
  if host:find(":", 1, true) then host = "[" .. host .. "]" end
  if request.port ~= default_port then host = host .. ":" .. request.port end
  return host
end

local function adjust_headers(request, default_port)
  local fields = {
    ["user-agent"] = M.USERAGENT,
    host = host_field(request, default_port),
    connection = request.keepalive and "keep-alive, TE" or "close, TE",
    te = "trailers",
  }
  if request.user then fields.authorization = basic(request.user, request.password) end
  if request.proxy and request.scheme == "http" then
    fields["proxy-authorization"] = request.proxy.user
      and basic(request.proxy.user, request.proxy.password)
  end
  for name, value in pairs(request.headers or {}) do fields[tostring(name):lower()] = value end
  if request.source and not fields["content-length"] then
    fields["transfer-encoding"] = fields["transfer-encoding"] or "chunked"
  end
  return fields
end

-- Returns a copy of a request with all defaults.
local function adjust(given)
  local request = {}
  if given.url then
    request = socket.try(url.parse(given.url, { scheme = "http", path = "/" }))
  end
  for name, value in pairs(given) do request[name] = value end
  request.scheme = (request.scheme or "http"):lower()
  local scheme = M.SCHEMES[request.scheme]
  if not scheme then socket.try(nil, "unknown scheme '" .. request.scheme .. "'") end
  if not request.host or request.host == "" then
    socket.try(nil, "invalid host '" .. tostring(request.host) .. "'")
  end
  request.port = tonumber(request.port or scheme.port)
  if not request.port then socket.try(nil, "invalid port") end
  request.method = (given.method or "GET"):upper()
  local proxy = given.proxy or M.PROXY
  if type(proxy) == "string" then
    proxy = socket.try(url.parse(proxy, { scheme = "http", port = 3128 }))
  end
  request.proxy = proxy or nil
  if not given.uri then
    local parts = { path = request.path or "/", params = request.params, query = request.query }
    if parts.path == "" then parts.path = "/" end
    if proxy and request.scheme == "http" then
      parts.scheme, parts.authority = "http", host_field(request, scheme.port)
    end
    request.uri = escape(url.build(parts))
  end
  request.headers = adjust_headers(request, scheme.port)
  request.create = given.create or scheme.create(request)
  request.pooled = given.keepalive and not given.create
  return request
end

local function should_redirect(request, code, location)
  if request.redirect == false or not location or not location:find("%S") then return false end
  if not (code == 301 or code == 302 or code == 303 or code == 307 or code == 308) then
    return false
  end
  if request.method ~= "GET" and request.method ~= "HEAD" then return false end
  local limit = request.maxredirects
  if limit ~= false and (request.nredirects or 0) >= (limit or 5) then return false end
  local to = url.parse(location)
  local scheme = to and to.scheme and to.scheme:lower() or request.scheme
  if not M.SCHEMES[scheme] then return false end
  return request.scheme ~= "https" or scheme == "https" or request.unsaferedirect or false
end

-- Returns the request for the target of a redirection.
local function redirected(given, request, location)
  local base = {
    scheme = request.scheme, host = request.host, path = request.path or "/",
    params = request.params, query = request.query,
    port = request.port ~= M.SCHEMES[request.scheme].port and request.port or nil,
  }
  local target = url.absolute(base, location)
  local copy = {}
  for name, value in pairs(given) do copy[name] = value end
  for _, part in ipairs {
    "scheme", "authority", "userinfo", "user", "password", "host", "port", "path", "params",
    "query", "fragment", "uri",
  } do
    copy[part] = nil
  end
  copy.url, copy.nredirects = target, (given.nredirects or 0) + 1
  local to = url.parse(target)
  local port = tonumber(to.port or M.SCHEMES[to.scheme:lower()].port)
  if to.host ~= request.host or port ~= request.port or to.scheme:lower() ~= request.scheme then
    copy.headers = {}
    for name, value in pairs(given.headers or {}) do
      if not private[tostring(name):lower()] then copy.headers[name] = value end
    end
  elseif request.user and not to.user then
    copy.user, copy.password = request.user, request.password
  end
  return copy
end

-- Sends a request and returns the code and status line of the response.
local function exchange(c, request)
  c:sendrequestline(request.method, request.uri)
  c:sendheaders(request.headers)
  if request.source then c:sendbody(request.headers, request.source, request.step) end
  return c:receivestatusline()
end

local function has_body(request, code)
  return request.method ~= "HEAD" and code ~= 204 and code ~= 304 and code >= 200
end

local perform

local function begin(request)
  local c = connection.get(request, M)
  if not c.reused or request.source or not idempotent[request.method] then
    return c, exchange(c, request)
  end
  -- The server may have closed the kept connection at the same time. Then a new connection repeats
  -- the request.
  local ok, code, status = pcall(exchange, c, request)
  if ok then return c, code, status end
  c = connection.new(request, M)
  return c, exchange(c, request)
end

function perform(given)
  local request = adjust(given)
  local sink = request.sink or ltn12.sink.null()
  local c, code, status = begin(request)
  if not code then
    c:receive09body(status, sink, request.step)
    c:close()
    return 1, 200
  end
  while code >= 100 and code < 200 and code ~= 101 do
    c:receiveheaders()
    code, status = c:receivestatusline()
  end
  local headers = c:receiveheaders()
  if not request.source and should_redirect(request, code, headers.location) then
    c:close()
    local ok, last_code, last_headers, last_status =
      perform(redirected(given, request, headers.location))
    if last_headers then last_headers.location = last_headers.location or headers.location end
    return ok, last_code, last_headers, last_status
  end
  if has_body(request, code) then
    c:receivebody(headers, sink, request.step)
  else
    sink(nil)
    c.complete = true
  end
  connection.put(c, request, headers, M)
  return 1, code, headers, status
end

--- Converts a URL and an optional body to a request table, which you can modify before passing it
--- to `request`. The chunks of the response body are collected in the table's `target` field.
---
--- `http.genericform("http://127.0.0.1:20080/", "a=1").method  --> "POST"`
---@param address string
---@param body string?
---@return socket.http.Request
function M.genericform(address, body)
  local parts = {}
  local request = { url = address, sink = (ltn12.sink.table(parts)), target = parts }
  if body then
    request.method, request.source = "POST", ltn12.source.string(body)
    request.headers = {
      ["content-length"] = #body,
      ["content-type"] = "application/x-www-form-urlencoded",
    }
  end
  return request
end

local function simple(address, body, more)
  local request = M.genericform(address, body)
  for name, value in pairs(more or {}) do
    if request[name] == nil then request[name] = value end
  end
  local _, code, headers, status = perform(request)
  return table.concat(request.target), code, headers, status
end

--- Sends a GET request to a URL, or a POST request if you supply a body. For more control, pass a
--- table that describes the request instead. A status code other than 200 is returned like any
--- other result, and isn't treated as an error.
---
--- ```lua
--- net.server(20080, function(s)
---   repeat local line = s:receive() until not line or line == ""
---   s:send("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello")
--- end)
--- http.request("http://127.0.0.1:20080/")
---   --> "hello", 200, { ["content-length"] = "5" }, "HTTP/1.1 200 OK"
--- http.request{ url = "http://127.0.0.1:20080/", method = "HEAD" }  --> 1, 200, ...
--- ```
---
--- Errors: `nil, "reason"`, with reasons such as "invalid url" and "malformed status line". See
--- [errors](../errors.md) for the others.
---@async
---@param request string|socket.http.Request
---@param body string? the body to POST, if `request` is a URL
---@return string|integer|nil body the response body, or 1 if `request` is a table; nil on error
---@return integer|string code the status code, or the error message on failure
---@return table<string, string>? headers the response headers, indexed by lowercase name
---@return string? status the response's status line
M.request = socket.protect(function(request, body)
  if type(request) == "string" then return simple(request, body) end
  return perform(request)
end)

-- Used by `ssl.https`, which adds fields to the simple form of a request.
M._request = socket.protect(function(request, body, more)
  if type(request) == "string" then return simple(request, body, more) end
  local copy = {}
  for name, value in pairs(request) do copy[name] = value end
  for name, value in pairs(more) do copy[name] = value end
  return perform(copy)
end)

--- Opens a low-level connection to an HTTP server. The returned object lets you send and receive
--- each part of a message separately.
---
--- ```lua
--- net.server(20081, function(s)
---   repeat local line = s:receive() until not line or line == ""
---   s:send("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello")
--- end)
--- local c = http.open("127.0.0.1", 20081)
--- c:sendrequestline("GET", "/")
--- c:sendheaders({})
--- c:receivestatusline()  --> 200, "HTTP/1.1 200 OK"
--- ```
---
--- Errors: raises an error on failure. Use `socket.protect` to get `nil, "reason"` instead.
---@async
---@param host string
---@param port integer? default 80
---@param create (fun(): table, string?)? creates the socket (default `socket.tcp`)
---@return socket.http.Connection
function M.open(host, port, create)
  return connection.open(host, port or M.SCHEMES.http.port, create or socket.tcp, M.TIMEOUT)
end

--- Closes all idle keep-alive connections.
---
--- `http.close_idle()`
function M.close_idle() connection.close_idle() end

return M
