--- A layer's parameters and callbacks: where their values come from, who else listens to a
--- callback, and which layer the `over` parameter selects.
---@methods-of splay.layer

local base, core = require "splay.base_core", require "splay.layer_core"
local lifetime = require "splay.layer.lifetime"
local find, ignore = lifetime.find, lifetime.ignore
local error, ipairs, pairs = error, ipairs, pairs
local getmetatable, tostring, type = getmetatable, tostring, type
local concat, sort = table.concat, table.sort

local Layer = {} ---@class splay.layer.Layer

local function check_setting(protocol, name, value, defaults)
  local default = defaults[name]
  if default == nil then
    local known = { "name", defaults.members == nil and "members" or nil }
    if defaults.attack == nil then known[#known + 1] = "attack" end
    for other in pairs(defaults) do known[#known + 1] = other end
    sort(known)
    local text = "%s has no setting `%s`; there are: %s"
    error(text:format(protocol, tostring(name), concat(known, ", ")), 4)
  elseif type(value) ~= type(default) and not (name == "over" and type(value) == "table") then
    local text = "setting `%s` of %s: %s expected, got %s"
    error(text:format(name, protocol, type(default), type(value)), 4)
  end
end

-- Returns the settings that the command line has, as in `cyclon.c=20`, and the other ones of `p`.
local function read_arguments(protocol, p, arguments)
  local current, read = { [protocol .. ".members"] = p.members == nil and "" or nil }, {}
  for name, value in pairs(p) do
    local is_text = type(value) ~= "table" and type(value) ~= "function"
    if is_text and type(value) ~= "userdata" then current[protocol .. "." .. name] = value end
  end
  for name, value in pairs(require("splay.cli").parameters(current, arguments)) do
    read[name:sub(#protocol + 2)] = value
  end
  return read
end

-- A protocol may have a setting `members` of its own, which then means whatever it likes.
local function apply(self, settings)
  for name, value in pairs(settings) do
    if name == "attack" and self.p.attack == nil then
      error(("setting `attack` of %s: the layer exists already"):format(self.name), 0)
    elseif name ~= "members" or self.p.members ~= nil then
      self.p[name] = value
    elseif value ~= "" then
      local members, problem = require("splay.layer.members").read(value)
      if problem then error(("setting `members` of %s: %s"):format(self.name, problem), 0) end
      self._splay_members = members
    end
  end
end

--- Changes the settings of a layer whose protocol hasn't started running yet. As with `layer.new`,
--- the program's arguments take precedence.
---
--- ```lua
--- flood:configure { over = "cyclon" }
--- flood.p.over  --> "cyclon"
--- ```
---@param settings table<string, any> the new values, by parameter name
function Layer:configure(settings)
  local protocol, plain = getmetatable(self).protocol, getmetatable(self).plain
  apply(self, settings)
  local arguments = core.arguments(protocol)
  if arguments and plain then
    error(("parameter `%s`: this program takes it without `%s.`"):format(arguments[1], protocol), 0)
  elseif arguments then
    apply(self, read_arguments(protocol, self.p, arguments))
  end
end

--- Registers an additional handler for one of a running layer's callbacks. The new handler runs
--- after any that are already registered.
---
--- ```lua
--- flood:watch("up", print)
--- flood.p.up("a node")  --> prints a node
--- ```
---
--- Errors: raises an error if the layer has no such callback.
---@param callback string the callback's name, such as "up"
---@param f function
function Layer:watch(callback, f)
  local earlier = self.p[callback]
  if type(earlier) ~= "function" then
    error(self.name .. " has no callback `" .. tostring(callback) .. "`", 2)
  elseif type(f) ~= "function" then
    error("bad argument #2 to 'watch' (function expected, got " .. type(f) .. ")", 2)
  end
  if (callback == "up" or callback == "down") and self.neighbours then
    self._reported = self._reported or self:neighbours()
  end
  self.p[callback] = earlier == ignore and f or function(...)
    earlier(...)
    return f(...)
  end
end

local function each_missing(nodes, others, callback)
  local is_there = {}
  for _, node in ipairs(others) do is_there[node] = true end
  for _, node in ipairs(nodes) do
    if not is_there[node] then callback(node) end
  end
end

--- Calls the `down` and `up` callbacks for every change in `neighbours()` since the last report. A
--- membership protocol should call this function whenever its view may have changed.
---
--- ```lua
--- flood:watch("up", print)
--- function flood:neighbours() return { "a node" } end
--- flood:report_neighbours()  --> prints a node
--- ```
function Layer:report_neighbours()
  local p = self.p
  if p.up == ignore and p.down == ignore or self.is_stopped then return end
  local before, now = self._reported or {}, self:neighbours()
  self._reported = now
  each_missing(before, now, p.down)
  each_missing(now, before, p.up)
end

--- Returns the underlying layer selected by the `over` parameter. `over` can be a layer, the name
--- of a running layer, or the name of a module, in which case the module is started. The two layers
--- have the same `members`.
---
--- ```lua
--- layer.new("upper", { over = flood }, { over = "cyclon" }):below() == flood  --> true
--- ```
---
--- Errors: raises an error if the module doesn't exist, or if the underlying layer lacks a required
--- function or has different members.
---@param ... string the names of the functions that this protocol needs from the underlying layer
---@return splay.layer.Layer
function Layer:below(...)
  local over = self.p.over
  local below = type(over) == "table" and over or find(over)
  if not below then
    local module = base.globals().require(over)
    if type(module) ~= "table" or type(module.start) ~= "function" then
      error(self.name .. " cannot run over " .. over .. ", which has no function `start`", 0)
    end
    below = module.start { members = self._splay_members }
  end
  for _, needed in ipairs { ... } do
    if type(below[needed]) ~= "function" then
      local text = "%s cannot run over %s, which has no function `%s`"
      error(text:format(self.name, below.name or "this table", needed), 0)
    end
  end
  local members = self._splay_members
  if members and not require("splay.layer.members").are_same(members, below._splay_members) then
    local text = "%s cannot run over %s, which has other `members`; start a second %s with "
      .. "another `name` on every member, and pass it as `over`"
    error(text:format(self.name, below.name, below.name), 0)
  end
  self.p.over = below
  self._splay_members = below._splay_members
  return below
end

return { methods = Layer, check = check_setting }
