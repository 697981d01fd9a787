--- Prepares the globals of an instance before its program runs. Coroutines pass requests on to the
--- scheduler. Functions of Lua 5.1 that LuaJIT lacks are added. The engine captures the output.

local core = require "splay.base_core"
local REQUEST = core.request
local create, resume, yield = coroutine.create, coroutine.resume, coroutine.yield
local error, type, tostring = error, type, tostring
local setmetatable = setmetatable

-- Highest number of coroutines that resume one another. Lua 5.1 has this limit too, and the native
-- stack cannot hold more.
local MAX_DEPTH = 195

-- Between two runs of an instance none resumes another, so all instances can count in one table.
local count = core.common("coroutines", function() return { depth = 0 } end)

local function again(co, ...)
  count.depth = count.depth + 1
  return resume(co, ...)
end

-- A native call that waits yields REQUEST to the scheduler. Pass it on to the resumer of this
-- coroutine, and return the scheduler's answer. Meanwhile `...` keeps the call's arguments alive.
local function carry(co, ok, first, ...)
  count.depth = count.depth - 1
  if first == REQUEST and ok then
    return carry(co, again(co, yield(REQUEST)))
  end
  return ok, first, ...
end

function coroutine.resume(co, ...)
  local depth = count.depth
  if depth >= MAX_DEPTH then return false, "C stack overflow" end
  count.depth = depth + 1
  return carry(co, resume(co, ...))
end

local function carry_wrapped(co, ok, first, ...)
  count.depth = count.depth - 1
  if not ok then error(first, 0) end
  if first == REQUEST then
    return carry_wrapped(co, again(co, yield(REQUEST)))
  end
  return first, ...
end

function coroutine.wrap(f)
  local co = create(f)
  return function(...)
    local depth = count.depth
    if depth >= MAX_DEPTH then error("C stack overflow", 2) end
    count.depth = depth + 1
    return carry_wrapped(co, resume(co, ...))
  end
end

local own, globals = core.own, core.globals
own().io = io

-- The instance's table `io`, which a simulation makes at its first use.
local function current() return own().io or globals().io end

function io.sync(file)
  if type(file) == "string" then return require("splay.disk_core").sync(file) end
  if file == nil then file = current().output() end
  if type(file) ~= "userdata" and type(file) ~= "table" then
    error("bad argument #1 to 'sync' (file or name expected, got " .. type(file) .. ")", 2)
  end
  return file:sync()
end

if core.mode ~= "interpreter" then
  -- The output of the process, and the function that sets it.
  local process, output = io.stdout, io.output

  -- Replaces a stream of the process. Text written to it becomes lines of the instance.
  local function captured(stream, file)
    return setmetatable({}, core.common("stream " .. stream, function()
      local name = tostring(file)
      return {
        __index = {
          write = function(self, ...) core.write(stream, ...) return self end,
          flush = function(self) return self end,
          sync = function() return true end,
          setvbuf = function() return true end,
          close = function() return nil, "cannot close a standard stream" end,
        },
        __tostring = function() return name end,
        __metatable = false,
      }
    end))
  end

  io.stdout, io.stderr = captured(1, io.stdout), captured(2, io.stderr)

  local file_type = io.type

  function io.type(value)
    local is_captured = value == current().stdout or value == current().stderr
    return file_type(is_captured and type(value) == "table" and process or value)
  end

  function io.write(...)
    local file = output()
    if file == process then return current().stdout:write(...) end
    return file:write(...)
  end

  function io.output(file)
    if file == nil then
      local now = output()
      return now == process and current().stdout or now
    end
    if file == current().stdout then file = process end
    return output(file)
  end
end

require "splay.boot.compat51"
-- The sandbox has a `require` of its own.
if core.mode ~= "sandboxed" then require "splay.boot.loading" end
