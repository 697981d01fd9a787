--- Finds out whether release 0.6.0 ran a script on LuaJIT. This file is part of `splay nbd`.
---
--- A script that moves to Lua 5.3 writes `2.0` where it used to write `2`, so it may no longer find
--- the data that it stored. That release chose by the script's tokens: any mention of SPLAY's
--- libraries meant LuaJIT, and so did a name that only LuaJIT has, unless the same file tested for
--- that name or for the Lua version.

local core = require "splay.nbd_core"
local script = require "splay.nbd_script"

local M = {}

local function set_of(words)
  local set = {}
  for word in words:gmatch "%S+" do set[word] = true end
  return set
end

local LIBRARIES = set_of "debug io math package string table"
local BEFORE_TEST = set_of "if elseif not and or"
local AFTER_TEST = set_of "and or then == ~="

-- Returns the contents of a token, if it's a string.
local function literal(token)
  return token and (token:match "^[\"'](.*).$" or token:match "^%[=*%[(.-)%]=*%]$")
end

-- Returns whether the code only asks if the name from `first` to `last` exists.
local function is_test(tokens, first, last)
  local after = tokens[last + 1] or ""
  local is_used = after:find "^[(.:{%[\"']"
  return AFTER_TEST[after] or not is_used and BEFORE_TEST[tokens[first - 1]]
    or tokens[first - 2] == "type" and after == ")"
end

-- If a name that only LuaJIT has, and that the script doesn't define, begins at `at`, returns the
-- name and its last token's index.
local function luajit_name(outline, tokens, at)
  local name, field = tokens[at], tokens[at + 1] == "." and tokens[at + 2]
  local global = outline.globals[name]
  if not global or tokens[at - 1] == "." or tokens[at - 1] == ":" then return nil end
  if LIBRARIES[name] and field and _G[name][field] then
    local is_defined = outline.fields[field] and #outline.fields[field] > 0
    if is_defined or core.host53("has_field", name, field) then return nil end
    return name .. "." .. field, at + 2
  end
  if #global == 0 and _G[name] ~= nil and core.host53("global", name) == "nil" then
    return name, at
  end
end

-- Returns what made that release choose LuaJIT for one file.
local function scan(sources, file)
  local tokens = core.tokens(script.without_header(script.read(file) or ""))
  local used, tested = {}, {}
  for at, token in ipairs(tokens) do
    local name, last = luajit_name(sources.outline, tokens, at)
    local text = literal(token)
    if name then
      used[#used + 1] = name
      tested[name] = tested[name] or is_test(tokens, at, last)
    elseif token == "_VERSION" and tokens[at - 1] ~= "." then
      tested.jit = tested.jit or (tokens[at + 1] or ""):find "^[=~<>:]"
    elseif token == "require" and tokens[at - 1] ~= "or" then
      local module = literal(tokens[at + 1]) or tokens[at + 3] == ")" and literal(tokens[at + 2])
      if module and sources:find("require", module).lacks then used[#used + 1] = module end
    elseif text and text:find "^splay%." then
      if text == "splay." or sources:find("require", text).lacks then return "SPLAY's libraries" end
    end
  end
  for _, name in ipairs(used) do
    if not tested[name] and not tested.jit then return "`" .. name .. "`" end
  end
end

--- Explains why that release ran the script on LuaJIT, or returns nil if it didn't.
---@param sources splay.nbd.Sources
---@return string? reason
function M.why_luajit(sources)
  local files = {}
  for file in pairs(sources.files) do
    if not sources.is_trusted[file] then files[#files + 1] = file end
  end
  table.sort(files)
  for _, file in ipairs(files) do
    local what = scan(sources, file)
    if what then return file .. " mentions " .. what end
  end
end

return M
