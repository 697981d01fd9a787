--- Encodes and decodes JSON with the interface of JSON4Lua. Use `cjson` for new programs.
---
--- Since: 0.1

local type, pairs, tostring = type, pairs, tostring

local M = {
  --- Identifies this library to programs for the original SPLAY. The value is always true.
  leo = true,
}

-- Deepest nesting that the module encodes. A cycle exceeds it.
local MAX_DEPTH = 200

--- Represents null in a value to encode. `decode` returns nil for null.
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

local function encode(value, depth)
  local kind = type(value)
  if kind == "nil" or value == M.null then return "null" end
  if kind == "boolean" then return tostring(value) end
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
      parts[#parts + 1] = encode(tostring(key), depth + 1) .. ":" .. encode(item, depth + 1)
    end
  end
  return "{" .. table.concat(parts, ",") .. "}"
end

--- Encodes a value. A table whose keys are all positive integers is an array, and so is `{}`.
--- Missing elements become null. Any other table becomes an object, without functions and other
--- values that JSON lacks.
---
--- `json.encode({ a = { 1, "two" } })  --> '{"a":[1,"two"]}'`
---
--- Errors: raises an error for a value that JSON cannot represent, and for more than 200 levels of
--- tables.
---@param value any
---@return string text
function M.encode(value)
  return encode(value, 1)
end

--- Decodes the value at a position of a text.
---
--- `json.decode("[1,null,3]")  --> { 1, nil, 3 }, 11`
---
--- Errors: raises an error if there is no value at the position.
---@param text string
---@param start? integer default 1
---@return any value
---@return integer next position after the value
function M.decode(text, start)
  return require("splay.cjson_core").decode_at(text, start or 1)
end

return M
