--- Provides coroutine-safe versions of `pcall` and `xpcall`, under the names that Lua 5.1 programs
--- expect. LuaJIT's built-in versions also allow the called function to wait.
local coroutine_status, resume, yield = coroutine.status, coroutine.resume, coroutine.yield
local type, traceback = type, debug.traceback

local M = {}

--- Calls a function and catches any error it raises. The function can safely block.
---
--- `coxpcall.pcall(error, "no")  --> false, "no"`
---@async
---@param f function
---@param ... any
---@return boolean ok
---@return any ... the function's results, or the error
M.pcall = pcall

--- Works like `pcall`, but passes any error to a handler. Any extra arguments are
--- passed to the function.
---
--- `coxpcall.xpcall(error, function(e) return "!" .. e end, "no")  --> false, "!no"`
---@async
---@param f function
---@param handler fun(e: any): any
---@param ... any
---@return boolean ok
---@return any ... the function's results, or the handler's if there was an error
M.xpcall = xpcall

--- Handles the values returned by `coroutine.resume` and returns the coroutine's outcome. If the
--- coroutine is still suspended, this waits for it to finish.
---
--- `local co = coroutine.create(function() return 7 end)`
--- `coxpcall.handleReturnValue(print, co, coroutine.resume(co))  --> true, 7`
---@async
---@param handler function error handler, called with the message plus a traceback, followed by the
--- original message
---@param co thread
---@param status boolean the first value returned by `coroutine.resume`
---@param ... any the remaining values returned by `coroutine.resume`
---@return boolean ok
---@return any ...
function M.handleReturnValue(handler, co, status, ...)
  if not status then
    local message = (...)
    local text = type(message) == "string" and traceback(co, message) or message
    return false, handler(text, message)
  end
  if coroutine_status(co) == "suspended" then
    return require("splay.coxpcall").performResume(handler, co, yield(...))
  end
  return true, ...
end
local handle = M.handleReturnValue

--- Runs a coroutine to completion, forwarding its yields to the scheduler.
---
--- `local co = coroutine.create(function(a, b) return a + b end)`
--- `coxpcall.performResume(print, co, 1, 2)  --> true, 3`
---@async
---@param handler function error handler, as for `handleReturnValue`
---@param co thread
---@param ... any arguments to pass to the coroutine
---@return boolean ok
---@return any ...
function M.performResume(handler, co, ...)
  return handle(handler, co, resume(co, ...))
end

return M
