--- Encrypts connections with TLS, with the interface of LuaSec. `wrap` takes a connected socket and
--- returns an encrypted connection. Its methods are those of a TCP socket and a few more (see
--- `Tls`). They suspend only the calling thread.
---
--- Unlike in LuaSec, a client verifies the server's certificate by default.
---
--- ```lua not run: a server with a certificate is needed
--- local c = socket.connect("localhost", 443)
--- c = ssl.wrap(c, { mode = "client", cafile = "ca.pem" })
--- c:sni("localhost")
--- assert(c:dohandshake())  --> true
--- c:send("GET / HTTP/1.0\r\n\r\n")
--- ```
---
--- Since: 0.1
local core = require "splay.tls_core"

local M = { _VERSION = "1.3.2" }

---@class ssl.Parameters
---@field mode "client"|"server"|nil default "client"
---@field protocol string? "any" (default: TLS 1.2 and 1.3), "tlsv1_2" or "tlsv1_3"
---@field verify string|string[]|nil "peer" or "none"; default "peer" for a client, "none" for a
--- server. A server with "peer" checks the certificates of clients that have one; with
--- `{ "peer", "fail_if_no_peer_cert" }` it refuses the others
---@field cafile string? PEM file with trusted certificates, of authorities or of the other side;
--- default the authorities of the web. One with `CA:FALSE` counts only for itself
---@field certificate string? PEM file with the own certificate and its chain
---@field key string? PEM file with the own private key, not encrypted
---@field ca string? the trusted certificates themselves, in place of a file
---@field certificate_pem string? the own certificate itself, in place of a file
---@field key_pem string? the private key itself, in place of a file
---@field alpn string|string[]|nil application protocols in descending preference
---@field server_name string? name of the server, used if the program does not call `sni`

---@class ssl.Context
---@field server_name string?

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

--- Creates a context: parameters that several connections share.
---
--- ```lua
--- ssl.newcontext({ mode = "client", verify = "none" }).core ~= nil  --> true
--- ssl.newcontext({ mode = "server", certificate = "gone.pem" })
---   --> nil, "gone.pem: No such file or directory"
--- ```
---
--- Errors: `nil, "reason"` with "invalid mode (X)", "invalid protocol (X)", "invalid verify option
--- (X)", "too many TLS contexts", or a reason about a file.
---@param parameters ssl.Parameters
---@return ssl.Context? context nil after an error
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

--- Wraps a connected socket in an encrypted connection. The program must call `dohandshake` next.
--- The old socket object is closed.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 20500))
--- local c = assert(socket.connect("127.0.0.1", 20500))
--- c = ssl.wrap(c, { mode = "client", verify = "none" })
--- c:send("too early")  --> nil, "handshake not done", ...
--- ```
---
--- Errors: `nil, "reason"` like `newcontext`.
---@param sock splay.Tcp a connected socket
---@param parameters ssl.Parameters|ssl.Context
---@return splay.Tls? connection nil after an error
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
