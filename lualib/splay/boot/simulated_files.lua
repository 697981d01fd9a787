--- Files of a simulated instance, which lose data in a crash. Relative names that the program
--- writes can lead to a folder of its own. `splay.boot.simulated_io` loads this file when the
--- program first uses a file.
--
-- The disk has the buffers of the files. So bytes that the program has not flushed are in no file
-- when it is killed.
local core = require "splay.disk_core"
local identity_table = require("splay.base_core").identity_table
local type, select, error, pcall, pairs = type, select, error, pcall, pairs
local sub, format = string.sub, string.format

-- By file: its number on the disk, and whether its buffer has bytes.
local numbers = setmetatable(identity_table(), { __mode = "k" })
local filled = setmetatable(identity_table(), { __mode = "k" })
-- By file without a number, such as a folder or a file that is only read: its name.
local names = setmetatable(identity_table(), { __mode = "k" })
-- Those of them that the program may have opened only to see whether they exist.
local unread = setmetatable(identity_table(), { __mode = "k" })

-- The numbers of files that were garbage-collected without being closed. Their buffers stay on the
-- disk until the program calls `collectgarbage()` or ends, so the collector can't change a run.
local dropped = {}
local sort = table.sort

local function note_read(file)
  if unread[file] then core.path(names[file], "r") end
  unread[file] = nil
end

-- The methods of LuaJIT's files, and those of the files that the program opens.
local plain
local File = {}
local set_metatable = debug.setmetatable

local BAD_ARGUMENT = "bad argument #%d to 'write' (string expected, got %s)"

-- Passes the first `count` bytes of a file's buffer to the operating system; nil: all.
local function pass_on(file, count)
  local bytes = core.take(numbers[file], count)
  if not bytes then return true end
  local ok, reason, code = plain.write(file, bytes)
  if ok then ok, reason, code = plain.flush(file) end
  return ok, reason, code
end

-- Empties the buffer of a file.
local function write_out(file)
  if not filled[file] then return true end
  filled[file] = nil
  return pass_on(file)
end

-- Forgets a file that is about to be closed.
local function release(file)
  local number = numbers[file]
  if not number then return true end
  local ok, reason, code = write_out(file)
  numbers[file] = nil
  core.close(number)
  return ok, reason, code
end

-- Makes the methods. Calls of LuaJIT's methods are tail calls where possible, so that errors name
-- the program's line.
local function make_methods(file_type)
  for name, method in pairs(plain) do File[name] = method end
  File.__index = File

  function File.write(file, ...)
    local number = numbers[file]
    if not number then return plain.write(file, ...) end
    local length = 0
    for i = 1, select("#", ...) do
      local part = select(i, ...)
      local kind = type(part)
      if kind ~= "string" and kind ~= "number" then error(format(BAD_ARGUMENT, i, kind), 2) end
      length = length + #(part .. "")
    end
    for i = 1, select("#", ...) do
      local part = select(i, ...)
      local position = not filled[file] and plain.seek(file, "cur") or nil
      local due, kept, fault_code = core.write(number, part .. "", position, i == 1 and length)
      if not due then return nil, kept, fault_code end
      filled[file] = kept > 0 or nil
      if due > 0 then
        local ok, reason, code = pass_on(file, due)
        if not ok then return nil, reason, code end
      end
    end
    return plain.write(file)
  end

  for _, name in pairs { "flush", "read", "seek", "lines" } do
    local method, moves = plain[name], name ~= "flush"
    File[name] = function(file, ...)
      if numbers[file] then
        local ok, reason, code = write_out(file)
        if not ok then return nil, reason, code end
        if moves then core.moved(numbers[file], name) end
      elseif unread[file] and name ~= "seek" then
        note_read(file)
      end
      if name == "read" or name == "lines" then
        local ok, reason, code = core.fault(true)
        if not ok and name == "lines" then error(reason, 2) end
        if not ok then return nil, reason, code end
      end
      return method(file, ...)
    end
  end

  function File.setvbuf(file, mode, ...)
    if numbers[file] then
      if mode == "no" then write_out(file) end
      core.buffering(numbers[file], mode)
    end
    return plain.setvbuf(file, mode, ...)
  end

  function File.sync(file)
    if not numbers[file] then
      if file_type(file) ~= "file" then error("attempt to use a closed file", 2) end
      -- If the name is gone, the file has nothing to lose under it.
      core.sync(names[file])
      return true
    end
    local ok, reason, code = core.fault(false)
    if ok then ok, reason, code = write_out(file) end
    if not ok then return nil, reason, code end
    core.synced(numbers[file])
    return true
  end

  function File.close(file)
    local ok, reason, code = release(file)
    if ok then return plain.close(file) end
    plain.close(file)
    return nil, reason, code
  end

  function File.__gc(file)
    dropped[#dropped + 1], numbers[file] = numbers[file], nil
    return plain.__gc(file)
  end
end

--- Returns the functions that replace those of `io`, `os` and the globals.
---
---@param io table the table `io` of LuaJIT
---@param replaced table the functions of LuaJIT that were replaced
return function(io, replaced)
  local M, close, flush = {}, io.close, io.flush
  -- The program may have replaced the global `io`.
  plain = getmetatable(replaced.input())
  make_methods(io.type)

  function M.open(name, mode)
    local kind = type(name)
    if kind ~= "string" and kind ~= "number" or mode ~= nil and type(mode) ~= "string" then
      return replaced.open(name, mode)
    end
    name, mode = name .. "", mode or "r"
    local ok, fault, fault_code = core.fault(sub(mode, 1, 1) == "r")
    if not ok then return nil, name .. ": " .. fault, fault_code end
    local path, reason, code = core.path(name, mode, true)
    if not path then return nil, reason, code end
    local file
    file, reason, code = replaced.open(path, mode)
    if not file then return nil, name .. sub(reason, #path + 1), code end
    numbers[file] = core.open(path, mode)
    if not numbers[file] then names[file], unread[file] = name, true end
    set_metatable(file, File)
    return file
  end

  -- Opens a file for a function that raises an error if that fails. It can be open already.
  function M.opened(file, mode)
    local reason
    if type(file) == "string" then file, reason = M.open(file, mode) end
    if not file then error(reason, 3) end
    note_read(file)
    return file
  end

  for _, name in pairs { "lines", "loadfile", "dofile" } do
    local call = replaced[name]
    M[name] = function(file, ...)
      if name == "lines" then
        local ok, reason = core.fault(true)
        if not ok then error(reason, 2) end
      end
      if type(file) == "string" then file = core.path(file, "r") or file end
      return call(file, ...)
    end
  end

  function M.close_dropped()
    local closing = dropped
    dropped = {}
    sort(closing)
    for i = 1, #closing do core.close(closing[i]) end
  end

  M.remove, M.rename = core.remove, core.rename

  function io.close(file)
    if file == nil then file = replaced.output() end
    if numbers[file] then return file:close() end
    return close(file)
  end

  function io.flush()
    local file = replaced.output()
    if numbers[file] then return file:flush() end
    return flush()
  end

  return M
end
