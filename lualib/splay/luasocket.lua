--- A compatibility shim for older programs that wrap their sockets explicitly. Sockets don't need a
--- wrapper.
local M = {}

--- Returns its argument unchanged, or the socket module if called without one.
---
--- `luasocket.wrap(socket) == socket  --> true`
---@param sock table?
---@return table
function M.wrap(sock) return sock or require "splay.socket" end

return M
