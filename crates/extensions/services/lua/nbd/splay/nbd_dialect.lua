--- Finds out whether a script for `splay nbd` needs LuaJIT. Running it to see would repeat its side
--- effects, so this file reads the script and the modules that it names instead.
---
--- A script needs LuaJIT if it uses syntax, a module, a global or a library function that Lua 5.3
--- lacks and LuaJIT has. Portable code mentions such names too, as in `table.unpack or unpack`, so
--- a name doesn't count in a file that tests for it or for the Lua version.

local core = require "splay.nbd_core"
local script = require "splay.nbd_script"
local host53 = core.host53

local M = {}

local function set_of(words)
  local set = {}
  for word in words:gmatch "%S+" do set[word] = true end
  return set
end

local LIBRARIES = set_of "debug io math package string table"
local BEFORE_TEST = set_of "if elseif not and or"
local AFTER_TEST = set_of "and or then == ~="

-- The contents of a string token.
local function literal(token)
  return token and (token:match "^[\"'](.*).$" or token:match "^%[=*%[(.-)%]=*%]$")
end

-- The literal argument of the function named at `at`.
local function argument(tokens, at)
  if tokens[at + 1] ~= "(" then return literal(tokens[at + 1]) end
  return tokens[at + 3] == ")" and literal(tokens[at + 2]) or nil
end

-- Whether the code only asks if the name from `first` to `last` exists.
local function is_test(tokens, first, last)
  local after = tokens[last + 1] or ""
  local is_used = after:find "^[(.:{%[\"']"
  return AFTER_TEST[after] or not is_used and BEFORE_TEST[tokens[first - 1]]
    or tokens[first - 2] == "type" and after == ")"
end

local function luajit_finds(module)
  if package.loaded[module] then return true end
  for _, search in ipairs(package.loaders) do
    local ok, loader = pcall(search, module)
    if ok and type(loader) == "function" then return true end
  end
  return false
end

-- If a global or library function that only LuaJIT has begins at `at`, returns its name and end.
local function luajit_name(tokens, at, globals)
  local name, field = tokens[at], tokens[at + 1] == "." and tokens[at + 2]
  if globals[name] == nil or tokens[at - 1] == "." or tokens[at - 1] == ":" then return nil end
  if LIBRARIES[name] and field and _G[name][field] and not host53("has_field", name, field) then
    return name .. "." .. field, at + 2
  end
  if _G[name] ~= nil and host53("global", name) == "nil" then return name, at end
end

local scan

local function scan_file(search, file)
  if search.seen[file] then return end
  search.seen[file] = true
  local source = script.read(file)
  if source then scan(search, source, file) end
end

-- Follows a `require`. Returns whether only LuaJIT has the module.
local function scan_module(search, module)
  local is_found, file = host53("find", module, search.templates)
  -- A module that was installed for Lua 5.3 works there, whatever it mentions.
  if file and not file:find("/lua/5.3/", 1, true) then scan_file(search, file) end
  return not is_found and luajit_finds(module)
end

-- Adds a file's reasons for LuaJIT to `search.needs`, and its own names to `search.defined`.
function scan(search, source, file)
  local function need(what, name)
    table.insert(search.needs, { reason = file .. " uses " .. what, name = name })
  end
  source = script.without_header(source)
  local globals = core.globals(source)
  if not globals then
    if require("splay.nbd_luajit").compile(source, file) then need "LuaJIT's syntax" end
    return
  end
  for name, is_assigned in pairs(globals) do
    if is_assigned then search.defined[name] = true end
  end
  local tokens, used, tested = core.tokens(source), {}, {}
  for at, token in ipairs(tokens) do
    local text, given = literal(token), argument(tokens, at)
    local name, last = luajit_name(tokens, at, globals)
    if name then
      used[#used + 1] = name
      tested[name] = tested[name] or is_test(tokens, at, last)
      if last > at and (tokens[last + 1] == "=" or tokens[at - 1] == "function") then
        search.defined[name] = true
      end
    elseif token == "_VERSION" and tokens[at - 1] ~= "." then
      tested.jit = tested.jit or tokens[at + 1] and tokens[at + 1]:find "^[=~<>:]"
    elseif token == "require" and given and scan_module(search, given) then
      -- In `bit32 or require "bit"`, the module is only a fallback.
      if tokens[at - 1] ~= "or" then used[#used + 1] = ('require "%s"'):format(given) end
    elseif (token == "dofile" or token == "loadfile") and given then
      scan_file(search, given)
    elseif text and text:find "^splay%." and (text == "splay." or luajit_finds(text)) then
      need "SPLAY's libraries"
    elseif text and text:find "%?.*%.lua" then
      search.templates = search.templates .. text .. ";" -- an addition to `package.path`
    end
  end
  for _, name in ipairs(used) do
    if not tested[name] and not tested.jit then need("`" .. name .. "`", name) end
  end
end

--- Explains why a script needs LuaJIT, or returns nil if it doesn't.
---@param source string
---@param file string
---@return string? reason
function M.why_luajit(source, file)
  local search = { needs = {}, defined = {}, seen = {}, templates = "" }
  scan(search, source, file)
  for _, need in ipairs(search.needs) do
    if not search.defined[need.name] then return need.reason end
  end
end

--- Explains why a script that failed to load on Lua 5.3 needs LuaJIT after all, for example because
--- it computes a module's name. Returns nil for any other error.
---@param message string
---@return string? reason
function M.why_luajit_after(message)
  local module = message:match "module '(.-)' not found"
  if module and luajit_finds(module) then return "the script requires " .. module end
  local global = message:match "a nil value %(global '(.-)'%)"
  if global and _G[global] ~= nil then return "the script uses `" .. global .. "`" end
end

return M
