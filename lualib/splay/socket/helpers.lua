--- Implements the less common functions of LuaSocket: exceptions as return values, sources and
--- sinks. `splay.socket` loads this file at the first use of one of them.
---@functions-of splay.socket
local BLOCKSIZE = 2048

local M = {
  --- The sink constructors that `socket.sink` uses, indexed by mode.
  ---@type table<string, fun(s: splay.Tcp): ltn12.Sink>
  sinkt = {},
  --- The source constructors that `socket.source` uses, indexed by mode.
  ---@type table<string, fun(s: splay.Tcp, length: integer?): ltn12.Source>
  sourcet = {},
}

-- Marks the errors of `try`. The function `protect` raises all other errors again.
local raised = { __tostring = function(e) return tostring(e[1]) end }

--- Creates a variant of `socket.try` that calls `finalizer` before raising an error.
---
--- `local try = socket.newtry(function() print("closing") end)`
--- `pcall(try, nil, "no")  --> false, ...`
---
--- Errors: none. The returned function raises its second argument as an error if the first is nil
--- or false.
---@param finalizer function? cleanup function to call on failure
---@return fun(...): ...
function M.newtry(finalizer)
  return function(...)
    if ... then return ... end
    if finalizer then pcall(finalizer) end
    error(setmetatable({ (select(2, ...)) }, raised), 0)
  end
end

--- Returns its arguments unless the first is nil or false, in which case it raises the second as an
--- error. Use it inside a function wrapped by `socket.protect`.
---
--- ```lua
--- socket.protect(function() return socket.try(socket.connect("127.0.0.1", 1)) end)()
---   --> nil, "connection refused"
--- ```
---
--- Errors: raises the second argument as an error if the first is nil or false.
---@param ... any
---@return ...
M.try = M.newtry()

local function unprotect(ok, ...)
  if ok then return ... end
  local e = ...
  if type(e) == "table" and getmetatable(e) == raised then return nil, e[1] end
  error(e, 0)
end

--- Wraps `f` in a function that turns errors raised by `try` into `nil, "reason"`. `f` can safely
--- call blocking functions.
---
--- `socket.protect(function() socket.try(nil, "no") end)()  --> nil, "no"`
---@generic F: function
---@param f F
---@return F
function M.protect(f)
  return function(...) return unprotect(pcall(f, ...)) end
end

--- Returns a dispatcher that looks up its first argument in `t` and calls the function it finds.
---
--- ```lua
--- local function same(x) return x end
--- local f = socket.choose({ default = function() return "d" end, other = same })
--- f("other", 1), f()  --> 1, "d"
--- ```
---
--- Errors: none. The returned function raises an error if the name isn't in the table.
---@param t table<string, function> the functions to choose from, indexed by name
---@return fun(name: string?, ...): any
function M.choose(t)
  return function(name, a, b)
    if type(name) ~= "string" then name, a, b = "default", name, a end
    local f = t[name]
    if not f then error("unknown key (" .. tostring(name) .. ")", 3) end
    return f(a, b)
  end
end

-- An object that can be called like a function and passed to `select`.
local function callable(sock, call)
  return setmetatable({
    getfd = function() return sock:getfd() end,
    dirty = function() return sock:dirty() end,
  }, { __call = call })
end

M.sinkt["close-when-done"] = function(sock)
  return callable(sock, function(_, chunk)
    if chunk then return sock:send(chunk) end
    sock:close()
    return 1
  end)
end

M.sinkt["keep-open"] = function(sock)
  return callable(sock, function(_, chunk)
    if chunk then return sock:send(chunk) end
    return 1
  end)
end

M.sinkt["default"] = M.sinkt["keep-open"]

--- Creates an LTN12 sink that writes to a socket. When the data ends, "close-when-done" mode closes
--- the socket, while "keep-open" mode leaves it open.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 20304))
--- local c = socket.connect("127.0.0.1", 20304)
--- ltn12.pump.all(ltn12.source.string("hello"), socket.sink("close-when-done", c))  --> 1
--- server:accept():receive("*a")                                                    --> "hello"
--- ```
---@param mode string? "close-when-done" or "keep-open" (the default)
---@param s splay.Tcp
---@return function
M.sink = M.choose(M.sinkt)

M.sourcet["by-length"] = function(sock, length)
  return callable(sock, function()
    if length <= 0 then return nil end
    local chunk, reason = sock:receive(math.min(BLOCKSIZE, length))
    if not chunk then return nil, reason end
    length = length - #chunk
    return chunk
  end)
end

M.sourcet["until-closed"] = function(sock)
  local done = false
  return callable(sock, function()
    if done then return nil end
    local chunk, reason, partial = sock:receive(BLOCKSIZE)
    if chunk then return chunk end
    if reason ~= "closed" then return nil, reason end
    sock:close()
    done = true
    return partial
  end)
end

M.sourcet["default"] = M.sourcet["until-closed"]

--- Creates an LTN12 source that reads from a socket. In "by-length" mode it stops after `length`
--- bytes, and in "until-closed" mode it reads until the connection closes.
---
--- ```lua
--- local server = assert(socket.bind("127.0.0.1", 20305))
--- local c = socket.connect("127.0.0.1", 20305)
--- server:accept():send("hello")
--- socket.source("by-length", c, 5)()  --> "hello"
--- ```
---@param mode string? "by-length" or "until-closed" (the default)
---@param s splay.Tcp
---@param length integer? number of bytes to read in "by-length" mode
---@return function
M.source = M.choose(M.sourcet)

return M
