--- Sends log output to standard output, a file or a network peer.
local M = {}
local print = print
local stdout = type(io) == "table" and io.stdout or nil

local is_node = require("splay.base_core").is_node

--- Returns a function that prints its argument to standard output and then flushes the stream.
---
--- `out.print()("hello")  --> prints hello`
---@return fun(msg: any)
function M.print()
  return function(msg)
    print(msg)
    if stdout then stdout:flush() end
  end
end

--- Returns a function that appends its argument to a file as a line.
---
--- ```lua
--- local l_o = log.new(1)
--- l_o.out = out.file("my_log.txt")
--- l_o:error("written")  --> true
--- ```
---
--- Errors: `nil, "reason"` if the file cannot be opened, or `nil, "no file"` if no name is given.
---@param file_name string
---@return (fun(msg: any))? write nil if the file cannot be opened
---@return string? reason
function M.file(file_name)
  if not file_name then return nil, "no file" end
  local file, reason = io.open(file_name, "a")
  if not file then return nil, reason end
  return function(msg)
    file:write(tostring(msg), "\n")
    file:flush()
  end
end

--- Connects to a TCP server and returns a function that sends its argument as a line. The returned
--- function may block the calling thread.
---
--- ```lua
--- net.server(20210, function(s) print(s:receive()) end)
--- out.network({ ip = "127.0.0.1", port = 20210 })("hello")
--- events.sleep(1)  --> prints hello
--- ```
---
--- Errors: `nil, "reason"` if the connection fails, or `nil, "no ip and port"` if the address or
--- port is missing.
---@async
---@param ip string|table a host or a node
---@param port integer? omit it if `ip` is a node
---@return (fun(msg: any))? write nil if the connection fails
---@return string? reason
function M.network(ip, port)
  if is_node(ip) then ip, port = ip.ip, ip.port end
  if not ip or not port then return nil, "no ip and port" end
  local peer, reason = require("splay.socket").connect(ip, port)
  if not peer then return nil, reason end
  return function(msg) peer:send(tostring(msg) .. "\n") end
end

return M
