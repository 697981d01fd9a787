--- Encrypts connections with TLS, using LuaSec's API. `wrap` takes a connected socket and returns
--- an encrypted connection, which supports the TCP socket methods plus a few more (see `Tls`).
--- These methods suspend only the calling thread.
---
--- Unlike LuaSec, this module makes clients verify the server's certificate by default.
---
--- ```lua not run: requires a server with a certificate
--- local c = socket.connect("localhost", 443)
--- c = ssl.wrap(c, { mode = "client", cafile = "ca.pem" })
--- c:sni("localhost")
--- assert(c:dohandshake())  --> true
--- c:send("GET / HTTP/1.0\r\n\r\n")
--- ```
local core = require "splay.tls_core"

local M = { _VERSION = "1.3.2" }

---@class ssl.Parameters
---@field mode "client"|"server"|nil default "client"
---@field protocol string? "any" (the default, which allows TLS 1.2 and 1.3), "tlsv1_2" or "tlsv1_3"
---@field verify string|string[]|nil "peer" or "none". The default is "peer" for a client and "none"
--- for a server. With "peer", a server verifies a client's certificate only if the client presents
--- one. Use `{ "peer", "fail_if_no_peer_cert" }` to reject clients that don't
---@field cafile string? a PEM file of trusted certificates, either CA certificates or the peer's
--- own certificate (default: the standard public root CAs). A certificate marked `CA:FALSE` vouches
--- only for itself
---@field certificate string? a PEM file containing this side's certificate and its chain
---@field key string? a PEM file containing this side's unencrypted private key
---@field ca string? the trusted certificates as a string, instead of `cafile`
---@field certificate_pem string? this side's certificate as a string, instead of `certificate`
---@field key_pem string? the private key as a string, instead of `key`
---@field alpn string|string[]|nil the application protocols to negotiate, in order of preference
---@field server_name string? the server name to use if the program doesn't call `sni`

---@class ssl.Context
---@field server_name string? the server name to use if the program doesn't call `sni`

-- Protocol names of LuaSec with their oldest and newest version.
local versions = { any = { 2, 3 }, sslv23 = { 2, 3 }, tlsv1_2 = { 2, 2 }, tlsv1_3 = { 3, 3 } }

local function read(path)
  local file, reason = io.open(path, "rb")
  if not file then return nil, reason end
  local content = file:read("*a")
  file:close()
  return content
end

-- Tells whether a value of `verify` in LuaSec checks certificates, and whether a server needs one.
local function verifies(verify, server)
  if verify == nil then return not server end
  if type(verify) ~= "table" then verify = { verify } end
  local found, required = false, false
  for _, word in ipairs(verify) do
    if word == "peer" then
      found = true
    elseif word == "fail_if_no_peer_cert" then
      required = true
    elseif word ~= "none" and word ~= "client_once" then
      return nil, "invalid verify option (" .. tostring(word) .. ")"
    end
  end
  return found, required
end

--- Creates a context, which holds parameters that several connections can share.
---
--- ```lua
--- ssl.newcontext({ mode = "client", verify = "none" }).core ~= nil  --> true
--- ssl.newcontext({ mode = "server", certificate = "gone.pem" })
---   --> nil, "gone.pem: No such file or directory"
--- ```
---
--- Errors: `nil, "reason"`, where the reason is "invalid mode (X)", "invalid protocol (X)",
--- "invalid verify option (X)", "too many TLS contexts", or a problem with one of the files.
---@param parameters ssl.Parameters
---@return ssl.Context? context nil on error
---@return string? reason
function M.newcontext(parameters)
  local mode = parameters.mode or "client"
  if mode ~= "client" and mode ~= "server" then
    return nil, "invalid mode (" .. tostring(mode) .. ")"
  end
  local version = versions[parameters.protocol or "any"]
  if not version then
    return nil, "invalid protocol (" .. tostring(parameters.protocol) .. ")"
  end
  if parameters.capath then return nil, "capath is not supported" end
  local verify, required = verifies(parameters.verify, mode == "server")
  if verify == nil then return nil, required end
  local alpn = parameters.alpn
  local settings = {
    server = mode == "server", verify = verify, required = required,
    oldest = version[1], newest = version[2],
    alpn = type(alpn) == "string" and { alpn } or alpn,
    authorities = parameters.ca,
    certificate = parameters.certificate_pem,
    key = parameters.key_pem,
  }
  for setting, file in pairs {
    authorities = parameters.cafile, certificate = parameters.certificate, key = parameters.key,
  } do
    local text, reason = read(file)
    if not text then return nil, reason end
    settings[setting] = text
  end
  local context, reason = core.context(settings)
  if not context then return nil, reason end
  return { core = context, server_name = parameters.server_name }
end

--- Wraps a connected socket in a TLS connection. Call `dohandshake` on the result before using it.
--- The original socket object is closed.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 20500))
--- local c = assert(socket.connect("127.0.0.1", 20500))
--- c = ssl.wrap(c, { mode = "client", verify = "none" })
--- c:send("too early")  --> nil, "handshake not done", ...
--- ```
---
--- Errors: `nil, "reason"`, as for `newcontext`.
---@param sock splay.Tcp a connected socket
---@param parameters ssl.Parameters|ssl.Context
---@return splay.Tls? connection nil on error
---@return string? reason
function M.wrap(sock, parameters)
  local context, reason = parameters, nil
  if not parameters.core then
    context, reason = M.newcontext(parameters)
    if not context then return nil, reason end
  end
  return core.wrap(sock, context.core, context.server_name)
end

return M
