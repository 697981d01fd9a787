--- Restricts an instance's network use: bytes transferred, open sockets, ports and hosts. The
--- limits are enforced by the native sockets; this module only sets and reports them.
---
--- ```lua
--- local restricted = require "splay.restricted_socket"
--- restricted.init({ max_send = 1024, max_sockets = 10, start_port = 20000, end_port = 20009 })
--- restricted.wrap(socket)
--- socket.limits()  --> 1024, nil, 10, 20000, 20009, nil
--- ```
local core = require "splay.socket_core"

local M = {}

---@class splay.restricted_socket.Settings
---@field max_send integer? maximum number of bytes the instance can send in its lifetime
---@field max_receive integer? maximum number of bytes the instance can receive in its lifetime
---@field max_sockets integer? maximum number of open sockets, counted separately for TCP and UDP
---@field start_port integer? lowest port the instance can bind to
---@field end_port integer? highest port the instance can bind to
---@field blacklist string[]? hosts the instance isn't allowed to contact; `*` is a wildcard
---@field local_ip string? address to bind to, overriding the one passed to `bind`
---@field udp_options boolean? ignored; accepted for compatibility with older programs
---@field udp_drop_ratio number? fraction of outgoing datagrams to drop, from 0 to 1

--- Sets the limits. This can only be done once. From then on, any operation that would violate a
--- limit fails with `nil, "restricted"`.
---
--- `restricted_socket.init({ max_sockets = 10 })  --> false, "init() already called"`
---
--- Errors: `false, "init() already called"` or `false, "no settings"`.
---@param settings splay.restricted_socket.Settings
---@return boolean ok
---@return string? reason
function M.init(settings)
  if type(settings) ~= "table" then return false, "no settings" end
  return core.restrict(settings)
end

--- Returns the limits, with nil for any that aren't set.
---
--- `socket.limits()  --> 1024, nil, 10, 20000, 20009, nil`
---@return integer? max_send
---@return integer? max_receive
---@return integer? max_sockets
---@return integer? start_port
---@return integer? end_port
---@return string? local_ip
function M.limits() return core.limits() end

--- Returns the number of bytes sent and received, and the number of open TCP and UDP sockets.
---
--- `socket.stats()  --> e.g. 0, 0, 0, 0`
---@return integer total_sent
---@return integer total_received
---@return integer total_tcp_sockets
---@return integer total_udp_sockets
function M.stats() return core.stats() end

--- Returns a human-readable summary of the limits and current usage.
---
--- `socket.infos():match("^Sent: 0 / 1024")  --> "Sent: 0 / 1024"`
---@return string
function M.infos()
  local max_send, max_receive, max_sockets, first, last, ip = core.limits()
  local sent, received, tcp, udp = core.stats()
  local function of(value, limit) return value .. " / " .. tostring(limit or "unlimited") end
  return table.concat({
    "Sent: " .. of(sent, max_send),
    "Received: " .. of(received, max_receive),
    "TCP sockets: " .. of(tcp, max_sockets) .. "  UDP sockets: " .. of(udp, max_sockets),
    ("Ports: %s"):format(first and first .. "-" .. tostring(last or first) or "any")
      .. (ip and "  Local ip: " .. ip or ""),
  }, "\n")
end

--- Adds the `infos`, `limits` and `stats` functions to a socket module.
---
--- `restricted_socket.wrap(socket) == socket  --> true`
---@param sock table the socket module
---@return table sock
function M.wrap(sock)
  sock.infos, sock.limits, sock.stats = M.infos, M.limits, M.stats
  return sock
end

return M
