--- Encodes and decodes JSON through the JSON4Lua API. New programs should use `splay.json` instead.

local type, pairs, tostring = type, pairs, tostring

local M = {
  --- A marker that programs written for the original SPLAY use to recognize this library. It is
  --- always true.
  leo = true,
}

-- Deepest nesting that the module encodes. A cycle exceeds it.
local MAX_DEPTH = 200

--- Stands for JSON null when encoding. `decode` turns null into nil instead.
---
--- `json.encode({ 1, json.null })  --> "[1,null]"`
---@return nil
function M.null()
  return nil
end

-- Returns the highest index if all keys are positive integers.
local function array_length(t)
  local highest, count = 0, 0
  for key in pairs(t) do
    if type(key) ~= "number" or key < 1 or key % 1 ~= 0 then return nil end
    if key > highest then highest = key end
    count = count + 1
  end
  -- A table with a few large keys is no array.
  if highest > 2 * count + 64 then return nil end
  return highest
end

local function port_of(value) return value.ip and value.port end

-- Recognises a node value of `splay.messages`.
local function is_node(value)
  if type(value) ~= "userdata" then return false end
  local ok, port = pcall(port_of, value)
  return ok and type(port) == "number"
end

local function encodable(value)
  local kind = type(value)
  return kind == "string" or kind == "boolean" or kind == "number" or kind == "nil"
    or kind == "table" or value == M.null or is_node(value)
end

-- Lua and `cjson` write 14 digits, which would round an identifier.
local function is_exact(number) return number % 1 == 0 and math.abs(number) <= 2 ^ 53 end

local function encode(value, depth)
  local kind = type(value)
  if kind == "nil" or value == M.null then return "null" end
  if kind == "boolean" then return tostring(value) end
  if kind == "number" and is_exact(value) then return ("%.0f"):format(value) end
  if kind == "string" or kind == "number" or is_node(value) then
    return require("cjson").encode(value)
  end
  if kind ~= "table" then
    error("encode attempt to encode unsupported type " .. kind .. ":" .. tostring(value), 0)
  end
  if depth > MAX_DEPTH then error("encode attempt to encode too deeply nested tables", 0) end
  local parts = {}
  local length = array_length(value)
  if length then
    for i = 1, length do
      parts[i] = encodable(value[i]) and encode(value[i], depth + 1) or "null"
    end
    return "[" .. table.concat(parts, ",") .. "]"
  end
  for key, item in pairs(value) do
    if encodable(key) and encodable(item) then
      local name = type(key) == "number" and is_exact(key) and encode(key) or tostring(key)
      parts[#parts + 1] = encode(name, depth + 1) .. ":" .. encode(item, depth + 1)
    end
  end
  return "{" .. table.concat(parts, ",") .. "}"
end

--- Encodes a value as JSON. An empty table, or one whose keys are all positive integers, becomes an
--- array, with null for any missing elements. A very sparse array, whose highest index exceeds
--- twice the number of elements plus 64, becomes an object, as does any other table. Objects omit
--- functions and other values that JSON can't represent.
---
--- `json.encode({ a = { 1, "two" } })  --> '{"a":[1,"two"]}'`
---
--- Errors: raises an error if JSON can't represent the value, or if tables are nested more than 200
--- levels deep.
---@param value any
---@return string text
function M.encode(value)
  return encode(value, 1)
end

--- Decodes the JSON value that starts at a given position in a string.
---
--- `json.decode("[1,null,3]")  --> { 1, nil, 3 }, 11`
---
--- Errors: raises an error if there is no value at that position.
---@param text string
---@param start? integer position to start decoding at, default 1
---@return any value
---@return integer next the position just after the value
function M.decode(text, start)
  return require("splay.cjson_core").decode_at(text, start or 1)
end

return M
