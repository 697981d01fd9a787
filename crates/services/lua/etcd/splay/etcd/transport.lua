--- Sends etcd client requests over persistent connections. This file is part of `splay.etcd`.
local socket = require "socket"
local url = require "socket.url"
local http = require "socket.http"
local ltn12 = require "ltn12"
local cjson = require "cjson"
local connection = require "socket.http.connection"

local pairs, pcall, tonumber, tostring, concat = pairs, pcall, tonumber, tostring, table.concat

local M = {}

--- Normalises a path by dropping empty segments and resolving `.` and `..`.
---@param path string
---@return string
function M.normalise(path)
  local parts = {}
  for part in path:gmatch("[^/]+") do
    if part == ".." then
      parts[#parts] = nil
    elseif part ~= "." then
      parts[#parts + 1] = part
    end
  end
  return "/" .. concat(parts, "/")
end

-- The characters of UTF-8 that take several bytes, without overlong forms and surrogates.
local MULTIBYTE = {
  "[\194-\223][\128-\191]", "\224[\160-\191][\128-\191]", "\237[\128-\159][\128-\191]",
  "[\225-\236\238\239][\128-\191][\128-\191]", "\240[\144-\191][\128-\191][\128-\191]",
  "[\241-\243][\128-\191][\128-\191][\128-\191]", "\244[\128-\143][\128-\191][\128-\191]",
}

--- Returns whether etcd can send a string back unchanged.
---@param text string
---@return boolean
function M.is_utf8(text)
  for _, character in ipairs(MULTIBYTE) do
    if not text:find "[\128-\255]" then return true end
    text = text:gsub(character, "?")
  end
  return not text:find "[\128-\255]"
end

--- Percent-encodes a string for use in a URL.
---@param text string
---@param kept string? characters to leave unescaped
---@return string
function M.escape(text, kept)
  return (text:gsub("[^%w%-%._~" .. (kept or "") .. "]", function(c)
    return ("%%%02X"):format(c:byte())
  end))
end

--- Encodes alternating names and values as a query string or form body, preserving their order.
--- Pairs whose value is false are omitted.
---@param list table
---@return string
function M.fields(list)
  local parts = {}
  for i = 1, #list, 2 do
    if list[i + 1] then parts[#parts + 1] = list[i] .. "=" .. M.escape(tostring(list[i + 1])) end
  end
  return concat(parts, "&")
end

--- Parses a server's URL into the parameters needed to connect to it.
---@param address string URL
---@return table? where nil if the URL is invalid
---@return string? reason
function M.endpoint(address)
  local parts = url.parse(address, { scheme = "http" })
  local scheme = parts and http.SCHEMES[parts.scheme]
  if not scheme or not parts.host then return nil, "invalid url '" .. tostring(address) .. "'" end
  local where = {
    scheme = parts.scheme, host = parts.host, port = tonumber(parts.port) or scheme.port,
    pooled = true, address = parts.scheme .. "://" .. parts.authority,
  }
  if parts.user then
    local mime = require "mime"
    local text = url.unescape(parts.user) .. ":" .. url.unescape(parts.password or "")
    where.authorization = "Basic " .. mime.b64(text)
  end
  where.create = scheme.create(where)
  return where
end

-- Resets a connection whose request has failed. After an ordinary close, TCP would go on
-- retransmitting the request, and a write could take effect minutes after the client gave up.
---@param c socket.http.Connection
local function abort(c)
  pcall(c.c.setoption, c.c, "linger", { on = true, timeout = 0 })
  c:close()
end

-- Sends one request to one server. `state` records its progress.
local exchange = socket.protect(function(state, where, ask, fresh)
  local settings = { TIMEOUT = ask.timeout > 0 and ask.timeout or nil, KEEPALIVE = http.KEEPALIVE }
  local c = fresh and connection.new(where, settings) or connection.get(where, settings)
  state.connected, state.reused = true, c.reused
  if ask.method ~= "GET" then c.try = socket.newtry(function() abort(c) end) end
  local lines = {
    ("%s %s HTTP/1.1\r\nHost: %s:%d"):format(ask.method, ask.target, where.host, where.port),
  }
  local function add(name, value)
    local line = name .. ": " .. value
    if line:find("[%z\r\n]") then c.try(nil, "invalid header '" .. name .. "'") end
    lines[#lines + 1] = line
  end
  if where.authorization then add("Authorization", where.authorization) end
  for name, value in pairs(ask.headers) do add(name, value) end
  if ask.body then
    add("Content-Type", ask.kind)
    add("Content-Length", #ask.body)
  end
  -- One packet: a second one would wait for the acknowledgement of the first.
  c.try(c.c:send(concat(lines, "\r\n") .. "\r\n\r\n" .. (ask.body or "")))
  local code = c:receivestatusline()
  if not code then c.try(nil, "malformed status line") end
  state.answered = true
  local header = c:receiveheaders()
  local sink, parts = ltn12.sink.table()
  if code == 204 then c.complete = true else c:receivebody(header, sink) end
  connection.put(c, where, header, settings)
  return code, header, concat(parts)
end)

local function is_json(header)
  local kind = header["content-type"]
  return kind and kind:match("^%s*([^;%s]+)") == "application/json"
end

--- Sends a request to a single server and returns its response.
---@async
---@param where table an endpoint
---@param ask { method: string, target: string, body: string?, kind: string?, timeout: integer,
--- headers: table<string, string> }
---@return splay.etcd.Answer? answer nil on failure, followed by the error message and whether the
--- server was reached
---@return string? reason
---@return boolean? connected
function M.once(where, ask)
  local state = {}
  local code, header, body = exchange(state, where, ask)
  local unheard = state.reused and not state.answered and header ~= "timeout"
  if not code and unheard and ask.method == "GET" then
    -- The server closed the connection at the same time.
    code, header, body = exchange(state, where, ask, true)
  end
  if not code then return nil, header, state.connected end
  local answer = { status = code, header = header, body = body }
  if is_json(header) and body ~= "" then
    local ok, decoded = pcall(cjson.decode, body)
    if not ok then return nil, tostring(decoded), true end
    answer.body = decoded
  end
  return answer
end

return M
