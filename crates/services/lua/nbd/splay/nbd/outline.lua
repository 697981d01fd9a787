--- Parses Lua 5.3 source into an outline: what is assigned to each name, how often each name is
--- read, and which calls there are. `splay.nbd.extras` uses it to tell a script's callbacks from
--- its own helpers. This file is part of `splay.nbd`.
---
--- Scripts for nbdkit don't declare the difference, and a trial run would repeat their side
--- effects.

local core = require "splay.nbd_core"

local M = {}

--- An expression. Its other fields depend on its kind: `string` (text), `variable` (symbol),
--- `field` (name), `call` (callee, arguments), `function` (parameters, returns), `unknown`.
---@alias splay.nbd.Node table<string, any>

--- A local, a global, or all fields with one name. Its array part lists the values assigned to it.
---@class splay.nbd.Symbol
---@field [integer] splay.nbd.Node
---@field name string
---@field reads integer

--- The outline of one or more files.
---@class splay.nbd.Outline
---@field globals table<string, splay.nbd.Symbol>
---@field fields table<string, splay.nbd.Symbol>
---@field calls splay.nbd.Node[]
---@field texts string[] all string literals

local UNKNOWN = { kind = "unknown" }
local UNREADABLE = {}

local function set_of(words)
  local set = {}
  for word in words:gmatch "%S+" do set[word] = true end
  return set
end

local IS_BINARY = set_of "or and < > <= >= ~= == | ~ & << >> .. + - * / // % ^"
local IS_UNARY = set_of "not - # ~"
local IS_VALUE = set_of "nil true false ..."
local ENDS_BLOCK = {
  [""] = true, ["end"] = true, ["else"] = true, ["elseif"] = true, ["until"] = true,
}

local function symbol_in(symbols, name)
  symbols[name] = symbols[name] or { name = name, reads = 0 }
  return symbols[name]
end

local function is_named(node, name) return node.kind == "variable" and node.symbol.name == name end

-- Tokens and scopes ------------------------------------------------------------------------------

local Parser = {}
Parser.__index = Parser

function Parser:peek(ahead) return self.tokens[self.at + (ahead or 0)] or "" end

function Parser:take()
  self.at = self.at + 1
  return self.tokens[self.at - 1] or error(UNREADABLE)
end

function Parser:accept(token) return self:peek() == token and self:take() end

function Parser:expect(token) return self:accept(token) or error(UNREADABLE) end

function Parser:name() return self:take():match "^[%a_][%w_]*$" or error(UNREADABLE) end

-- Calls a method in a new scope.
function Parser:within(method, ...)
  local scope = self.scope
  self.scope = setmetatable({}, { __index = scope })
  local result = method(self, ...)
  self.scope = scope
  return result
end

function Parser:declare(name, value)
  self.scope[name] = { value, name = name, reads = 0 }
  return self.scope[name]
end

local function variable(symbol)
  symbol.reads = symbol.reads + 1
  return { kind = "variable", symbol = symbol }
end

function Parser:global(name) return variable(symbol_in(self.outline.globals, name)) end

function Parser:variable(name)
  if self.scope[name] then return variable(self.scope[name]) end
  if self.scope._ENV then return { kind = "field", name = name } end
  return self:global(name)
end

function Parser:assign(target, value)
  if target.kind == "variable" then
    target.symbol.reads = target.symbol.reads - 1
    table.insert(target.symbol, value)
  elseif target.kind == "field" then
    table.insert(symbol_in(self.outline.fields, target.name), value)
  end
end

-- Expressions ------------------------------------------------------------------------------------

function Parser:field(owner, name)
  if is_named(owner, "_G") or is_named(owner, "_ENV") then return self:global(name) end
  return { kind = "field", name = name }
end

function Parser:table()
  while not self:accept "}" do
    local name
    if self:accept "[" then
      name = self:expression().text
      self:expect "]"
      self:expect "="
    elseif self:peek(1) == "=" then
      name = self:name()
      self:take()
    end
    local value = self:expression()
    if name then self:assign({ kind = "field", name = name }, value) end
    if self:peek() ~= "}" and not self:accept ";" then self:expect "," end
  end
  return UNKNOWN
end

function Parser:body(is_method)
  local outer, node = self.current, { kind = "function", parameters = {}, returns = {} }
  self.current = node
  if is_method then node.parameters[1] = self:declare("self") end
  self:expect "("
  while not self:accept ")" do
    if not self:accept "..." then table.insert(node.parameters, self:declare(self:name())) end
    self:accept ","
  end
  self:block()
  self:expect "end"
  self.current = outer
  return node
end

function Parser:list()
  local list = {}
  repeat table.insert(list, self:expression()) until not self:accept ","
  return list
end

function Parser:arguments()
  if not self:accept "(" then return { self:operand() } end
  local arguments = self:peek() == ")" and {} or self:list()
  self:expect ")"
  return arguments
end

function Parser:call(callee)
  local arguments = self:arguments()
  local key = arguments[2] and is_named(arguments[1], "_G") and arguments[2].text
  if key and is_named(callee, "rawget") then return self:global(key) end
  if key and is_named(callee, "rawset") then
    self:assign(self:global(key), arguments[3] or UNKNOWN)
  end
  local node = { kind = "call", callee = callee, arguments = arguments }
  table.insert(self.outline.calls, node)
  return node
end

function Parser:suffixed()
  local node
  if self:accept "(" then
    node = self:expression()
    self:expect ")"
  else
    node = self:variable(self:name())
  end
  while true do
    if self:accept "." then
      node = self:field(node, self:name())
    elseif self:accept "[" then
      local key = self:expression().text
      node = key and self:field(node, key) or UNKNOWN
      self:expect "]"
    elseif self:accept ":" then
      node = self:call(self:field(node, self:name()))
    elseif self:peek():find "^[({[\"']" then
      node = self:call(node)
    else
      return node
    end
  end
end

function Parser:operand()
  local token = self:peek()
  local text = token:match "^[\"'](.*).$" or token:match "^%[=*%[(.-)%]=*%]$"
  if text then
    self:take()
    table.insert(self.outline.texts, text)
    return { kind = "string", text = text }
  end
  if IS_VALUE[token] or token:find "^%.?%d" then
    self:take()
    return UNKNOWN
  end
  if self:accept "{" then return self:table() end
  if self:accept "function" then return self:within(self.body) end
  return self:suffixed()
end

-- The result of any operator is unknown, so precedence makes no difference to the outline.
function Parser:expression()
  local start = self.at
  while IS_UNARY[self:peek()] do self:take() end
  local has_operator, node = self.at > start, self:operand()
  while IS_BINARY[self:peek()] do
    has_operator = true
    repeat self:take() until not IS_UNARY[self:peek()]
    self:operand()
  end
  return has_operator and UNKNOWN or node
end

-- Statements -------------------------------------------------------------------------------------

local STATEMENTS = {}

function Parser:block()
  while not ENDS_BLOCK[self:peek()] do
    local statement = STATEMENTS[self:peek()]
    if statement then
      self:take()
      statement(self)
    else
      self:assignment_or_call()
    end
  end
end

function Parser:assignment_or_call()
  local targets = { self:suffixed() }
  if self:peek() ~= "," and self:peek() ~= "=" then return end
  while self:accept "," do table.insert(targets, self:suffixed()) end
  self:expect "="
  local values = self:list()
  for i, target in ipairs(targets) do self:assign(target, values[i] or UNKNOWN) end
end

STATEMENTS["local"] = function(self)
  if self:accept "function" then
    self:declare(self:name())
    self:within(self.body)
    return
  end
  local names = {}
  repeat table.insert(names, self:name()) until not self:accept ","
  local values = self:accept "=" and self:list() or {}
  for i, name in ipairs(names) do self:declare(name, values[i]) end
end

STATEMENTS["function"] = function(self)
  local target, is_method = self:variable(self:name()), false
  while self:peek() ~= "(" do
    is_method = self:take() == ":"
    target = self:field(target, self:name())
  end
  self:assign(target, self:within(self.body, is_method))
end

STATEMENTS["if"] = function(self)
  repeat
    self:expression()
    self:expect "then"
    self:within(self.block)
  until not self:accept "elseif"
  if self:accept "else" then self:within(self.block) end
  self:expect "end"
end

STATEMENTS["do"] = function(self)
  self:within(self.block)
  self:expect "end"
end

function Parser:loop(names)
  for _, name in ipairs(names) do self:declare(name) end
  self:expect "do"
  self:block()
  self:expect "end"
end

STATEMENTS["while"] = function(self)
  self:expression()
  self:within(self.loop, {})
end

STATEMENTS["for"] = function(self)
  local names = {}
  repeat table.insert(names, self:name()) until not self:accept ","
  self:take()
  self:list()
  self:within(self.loop, names)
end

STATEMENTS["repeat"] = function(self)
  self:within(function()
    self:block()
    self:expect "until"
    self:expression()
  end)
end

STATEMENTS["return"] = function(self)
  local values = (ENDS_BLOCK[self:peek()] or self:peek() == ";") and {} or self:list()
  table.insert(self.current.returns, values)
end

STATEMENTS["break"] = function() end

STATEMENTS["goto"] = Parser.name

STATEMENTS["::"] = function(self)
  self:name()
  self:expect "::"
end

STATEMENTS[";"] = function() end

--- Creates an empty outline.
---@return splay.nbd.Outline
function M.new() return { globals = {}, fields = {}, calls = {}, texts = {} } end

--- Adds a file to an outline.
---@param outline splay.nbd.Outline
---@param source string
---@return boolean is_complete false if the file isn't written in Lua 5.3
function M.add(outline, source)
  local parser = {
    outline = outline, tokens = core.tokens(source), at = 1, scope = {}, current = { returns = {} },
  }
  local ok, reason = pcall(Parser.block, setmetatable(parser, Parser))
  if not ok and reason ~= UNREADABLE then error(reason, 0) end
  return ok
end

return M
