--- Confines an instance before its program runs. It removes functions that reach the machine and
--- adds restricted versions. The runtime loads this file after `splay.boot.prelude`, only in the
--- sandbox. Programs cannot require it. docs/reference/sandbox.md lists the remaining functions.
--
-- The program shares its globals with the libraries. It can change all of them, also by `setfenv`
-- on any function that it gets. Therefore, nothing here or in `splay.restricted_io` looks up a
-- global after the program has begun. Only locals hold real files, the `require` of the libraries
-- and the real `package`.

local core, now = require "splay.sandbox_core", require("splay.misc_core").time
local write = require("splay.base_core").write
local G = _G
local type, error, pairs, rawget = type, error, pairs, rawget
local tostring, setfenv, setmetatable = tostring, setfenv, setmetatable
local find, gmatch, floor = string.find, string.gmatch, math.floor
local concat, loadstring, pcall = table.concat, loadstring, pcall
local real_io, real_os, real_package, traceback = io, os, package, debug.traceback

-- Files --------------------------------------------------------------------------------------

-- Globals for splay.restricted_io during its load. It is loaded when the program first uses a file.
-- By then, the program may have changed its own globals.
local pristine = {
  require = require, type = type, tostring = tostring, pairs = pairs, ipairs = ipairs,
  select = select, error = error, setmetatable = setmetatable, getmetatable = getmetatable,
  unpack = unpack, collectgarbage = collectgarbage,
  string = {
    find = string.find, sub = string.sub, gsub = string.gsub, match = string.match,
    format = string.format,
  },
  table = { sort = table.sort },
  os = { remove = real_os.remove, rename = real_os.rename },
  io = {
    open = real_io.open, sync = real_io.sync, stdout = real_io.stdout, stderr = real_io.stderr,
    type = function(value)
      return (value == real_io.stdout or value == real_io.stderr) and "file" or nil
    end,
  },
}

local stdout = real_io.stdout
local io = { stdout = stdout, stderr = real_io.stderr }

function io.write(...) return stdout:write(...) end

local first_write = io.write
local lazy = { __metatable = false }
local files

-- Loads the functions of `io` at the first use of one of them.
local function restricted()
  if files then return files end
  files = setfenv(core.chunk "splay.restricted_io", pristine)(require)
  -- The program must not reach these globals through the functions of `io`.
  for name in pairs(pristine) do pristine[name] = nil end
  files.init(core.settings())
  if rawget(io, "write") == first_write then io.write = nil end
  for name, value in pairs(files) do
    if rawget(io, name) == nil then io[name] = value end
  end
  lazy.__index = nil
  return files
end

function lazy.__index(_, name)
  if files then return nil end
  restricted()
  return rawget(io, name)
end

setmetatable(io, lazy)

local real_date, real_time = real_os.date, real_os.time
local os = {
  clock = real_os.clock, difftime = real_os.difftime, exit = real_os.exit,
  -- The time is that of `misc.time`, which the host corrects and faults change.
  date = function(format, time) return real_date(format or "%c", time or floor(now())) end,
  time = function(parts)
    if parts == nil then return floor(now()) end
    return real_time(parts)
  end,
  remove = function(name) return restricted().remove(name) end,
  rename = function(old, new) return restricted().rename(old, new) end,
  tmpname = function() return restricted().tmpname() end,
}

-- Globals ------------------------------------------------------------------------------------

local kept = " _G _VERSION arg job print assert collectgarbage error gcinfo getfenv"
  .. " getmetatable ipairs loadstring next pairs pcall rawequal rawget rawset select setfenv"
  .. " setmetatable tonumber tostring type unpack xpcall string table math coroutine bit "
for name in pairs(G) do
  if not kept:find(" " .. name .. " ", 1, true) then G[name] = nil end
end
-- Bytecode could break out.
string.dump = core.dump
G.io, G.os, G.debug = io, os, { traceback = traceback }

-- Lua's `load`, for source text. `loadstring` refuses bytecode.
function G.load(source, name, mode, environment)
  if type(source) == "function" then
    local pieces = {}
    repeat
      local ok, piece = pcall(source)
      if not ok then return nil, piece end
      if piece ~= nil and type(piece) ~= "string" and type(piece) ~= "number" then
        return nil, "reader function must return a string"
      end
      pieces[#pieces + 1] = piece
    until piece == nil or piece == ""
    source, name = concat(pieces), name or "=(load)"
  end
  if mode and not find(mode, "t") then return nil, "attempt to load chunk with wrong mode" end
  local chunk, reason = loadstring(source, name)
  if not chunk then return nil, reason end
  return type(environment) == "table" and setfenv(chunk, environment) or chunk
end

-- Modules ------------------------------------------------------------------------------------

local loaded, preload = {}, {}
-- Libraries read and extend the path. `require` does not use it.
G.package = {
  loaded = loaded, preload = preload, seeall = real_package.seeall,
  config = real_package.config, path = "",
}
for _, name in pairs { "_G", "string", "table", "math", "coroutine", "bit", "io", "os", "debug",
  "package" } do
  loaded[name] = G[name]
end
loaded["splay.restricted_io"] = io

-- The `require` of the libraries reaches the same files and functions as the program.
local private = real_package.loaded
for name in pairs(private) do
  if not name:find("^splay%.") then private[name] = loaded[name] end
end

local LOADING = {}

-- Modules that `splay.boot.published` completes for the program.
local COMPLETED = " crypto json socket socket.core splay.benc splay.bits splay.json splay.llenc"
  .. " splay.luasocket splay.out splay.restricted_socket splay.socket_events splay.utils "

local function complete(name, module)
  if find(COMPLETED, " " .. name .. " ", 1, true) then
    require "splay.boot.published"(name, module)
  end
  return module
end

--- As Lua's, for the libraries of SPLAY, `package.preload`, the modules of the program and
--- the native libraries of the job. Within `pcall`, any other module is an error.
---
--- `require "ffi"  --> nil, "not permitted"`
---@param name string
---@return any module nil if the module is not permitted
---@return string? reason
function G.require(name)
  if type(name) ~= "string" then
    error("bad argument #1 to 'require' (string expected, got " .. type(name) .. ")", 2)
  end
  local module = rawget(loaded, name)
  if module == LOADING then
    error("loop or previous error loading module '" .. name .. "'", 2)
  elseif module then
    return complete(name, module)
  end
  local loader, reason = rawget(preload, name), nil
  if not loader then
    if core.permits(name) then
      module = require(name)
      loaded[name] = module
      return complete(name, module)
    end
    loader, reason = core.own(name)
    if not loader and not reason then loader, reason = core.native(name) end
    if reason then error("error loading module '" .. name .. "':\n\t" .. reason, 2) end
    loader = loader or core.shipped(name)
    if not loader then
      local meant, remedy = core.refuse(name)
      write(1, "[splay.sandbox] W: Require of " .. name .. " refused"
        .. (meant and "; did you mean " .. meant .. "?" or remedy or "") .. "\n")
      return nil, "not permitted"
    end
  end
  loaded[name] = LOADING
  module = loader(name)
  if module ~= nil then
    loaded[name] = module
  elseif rawget(loaded, name) == LOADING then
    loaded[name] = true
  end
  return loaded[name]
end

-- Returns the global table with a name, and creates missing tables on the way. Returns nil if
-- another value has the name.
local function global_table(name)
  local t = G
  for part in gmatch(name, "[^.]+") do
    local inner = rawget(t, part)
    if inner == nil then
      inner = {}
      t[part] = inner
    elseif type(inner) ~= "table" then
      return nil
    end
    t = inner
  end
  return t
end

--- Works like `module` of Lua: creates a module and sets it as the environment of the caller.
---@param name string
---@param ... fun(module: table) for example `package.seeall`
function G.module(name, ...)
  if type(name) ~= "string" then
    error("bad argument #1 to 'module' (string expected, got " .. type(name) .. ")", 2)
  end
  local module = rawget(loaded, name)
  if type(module) ~= "table" or module == LOADING then
    module = global_table(name)
    if not module then error("name conflict for module '" .. name .. "'", 2) end
    loaded[name] = module
  end
  if module._NAME == nil then
    module._M, module._NAME = module, name
    module._PACKAGE = name:match("^(.*%.)[^.]*$") or ""
  end
  setfenv(2, module)
  for _, option in pairs { ... } do option(module) end
end
