-- Source that precedes the expressions of `lua53_results.lua`, in Lua 5.3 and in a handler.
return [[
-- Describes a value with its type and all its digits.
local function describe(ok, value)
  if not ok then return "error" end
  if value ~= value then return "nan" end
  if math.type(value) == "float" then return ("float %.17g"):format(value) end
  if math.type(value) == "integer" then return ("%d"):format(value) end
  return type(value) .. " " .. tostring(value)
end

local TEXT = "The quick brown fox jumps over the lazy dog!"

-- Passes a value through an argument, a table and a result.
local function via(value) local t = { value } return t[1] end

local function fold(hash, step)
  for i = 1, #TEXT do hash = step(hash, TEXT:byte(i)) end
  return hash
end

local function fnv_in_steps(hash)
  for i = 1, #TEXT do
    hash = hash ~ TEXT:byte(i)
    local product = hash * 16777619
    hash = product & 0xffffffff
  end
  return hash
end

local function murmur3(h)
  local function rotl(x, r) return (x << r | x >> 32 - r) & 0xffffffff end
  for i = 1, #TEXT, 4 do
    local a, b, c, d = TEXT:byte(i, i + 3)
    local k = (a | b << 8 | c << 16 | d << 24) * 0xcc9e2d51 & 0xffffffff
    h = rotl(h ~ rotl(k, 15) * 0x1b873593 & 0xffffffff, 13) * 5 + 0xe6546b64 & 0xffffffff
  end
  h = h ~ #TEXT
  h = (h ~ h >> 16) * 0x85ebca6b & 0xffffffff
  h = (h ~ h >> 13) * 0xc2b2ae35 & 0xffffffff
  return h ~ h >> 16
end

local function splitmix(z)
  z = z + 0x9e3779b97f4a7c15
  z = (z ~ z >> 30) * 0xbf58476d1ce4e5b9
  z = (z ~ z >> 27) * 0x94d049bb133111eb
  return z ~ z >> 31
end

local function factorial(product, n)
  for i = 2, n do product = product * i end
  return product
end

local function loop(first, limit, step)
  local values = {}
  for value = first, limit, step do values[#values + 1] = describe(true, value) end
  return table.concat(values, ",")
end

local function sorted(t)
  table.sort(t)
  return table.concat(t, ",")
end

local Operators = {}
for _, name in ipairs { "add", "mul", "mod", "unm", "idiv", "band", "concat" } do
  Operators["__" .. name] = function() return name end
end
local object = setmetatable({}, Operators)
]]
