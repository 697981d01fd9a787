--- The operators of an nbdkit script on LuaJIT, whose numbers have 53 bits where Lua 5.3's integers
--- have 64. A result that doesn't fit is reported. This file is part of `splay.nbd`.

local bit = require "bit"
local library = require "splay.nbd.library"

local type, tonumber, error = type, tonumber, error
local floor, abs = math.floor, math.abs

local M = {}

local TOO_WIDE = "the result needs more than 53 bits, which LuaJIT's numbers don't have"

local WORD = 2 ^ 32

local function operand(a, what)
  local number = tonumber(a)
  if not number then
    error(("attempt to perform %s on a %s value"):format(what, type(a)), 3)
  end
  return number
end

local function idiv(a, b)
  if type(a) ~= "number" then a = operand(a, "arithmetic") end
  if type(b) ~= "number" then b = operand(b, "arithmetic") end
  if b == 0 then error("attempt to perform 'n//0'", 2) end
  return floor(a / b)
end

-- The two 32-bit halves of a 64-bit integer, as numbers from 0. Literals with more than 53 bits are
-- strings.
local function halves(a)
  local digits = type(a) == "string" and a:match "^0x(%x+)$"
  if digits then
    return tonumber(digits:sub(-16, -9), 16) or 0, tonumber(digits:sub(-8), 16)
  end
  a = operand(a, "bitwise operation")
  if a ~= floor(a) or a < -2 ^ 63 or a >= 2 ^ 63 then
    error("number has no integer representation", 3)
  end
  return floor(a / WORD) % WORD, a % WORD
end

local function whole(high, low)
  if high >= 2 ^ 31 then high = high - WORD end
  local result = high * WORD + low
  if result - high * WORD ~= low then
    error(TOO_WIDE, 3)
  end
  return result
end

local function small(a) return type(a) == "number" and a >= 0 and a < 2 ^ 31 and a == floor(a) end

-- The 64-bit integers of `ffi` are already exact.
local function is_cdata(a) return type(a) == "cdata" end

local function binary(f)
  return function(a, b)
    if small(a) and small(b) or is_cdata(a) or is_cdata(b) then return f(a, b) end
    local ah, al = halves(a)
    local bh, bl = halves(b)
    return whole(f(ah, bh) % WORD, f(al, bl) % WORD)
  end
end

local band, bor, bxor = binary(bit.band), binary(bit.bor), binary(bit.bxor)

local function bnot(a)
  if is_cdata(a) then return bit.bnot(a) end
  local high, low = halves(a)
  return whole(WORD - 1 - high, WORD - 1 - low)
end

local shl

local function shr(a, n)
  if is_cdata(a) then return bit.rshift(a, n) end
  n = operand(n, "bitwise operation")
  if n < 0 then return shl(a, -n) end
  local high, low = halves(a)
  if n >= 64 then return 0 end
  if n >= 32 then return floor(high / 2 ^ (n - 32)) end
  local step = 2 ^ n
  return whole(floor(high / step), floor(low / step) + (high % step) * (WORD / step))
end

function shl(a, n)
  if is_cdata(a) then return bit.lshift(a, n) end
  n = operand(n, "bitwise operation")
  if n < 0 then return shr(a, -n) end
  if small(a) and n < 22 then return a * 2 ^ n end
  local high, low = halves(a)
  if n >= 64 then return 0 end
  if n >= 32 then return whole(low * 2 ^ (n - 32) % WORD, 0) end
  local step = 2 ^ n
  return whole((high * step + floor(low * step / WORD)) % WORD, low * step % WORD)
end

local function is_integer(a) return type(a) == "number" and a % 1 == 0 and abs(a) <= 2 ^ 63 end

-- Whether an operation on integers has a result from 2^53 upwards.
local function is_wide(result, a, b)
  return type(result) == "number" and abs(result) >= 2 ^ 53 and is_integer(a) and is_integer(b)
end

local function is_exact_sum(sum, a, b)
  return abs(sum) < 2 ^ 63 and sum - a == b and sum - b == a
end

-- Rounding changes the lowest 11 bits of a product below 2^63.
local function is_exact_product(product, a, b)
  return abs(product) < 2 ^ 63 and (a % 2048) * (b % 2048) % 2048 == product % 2048
end

--- Returns the functions that a translated chunk calls.
---@param is_lua53 boolean whether the chunk uses Lua 5.3's operators. Otherwise, it may have been
--- written with floating-point arithmetic in mind, so rounding only causes a warning
---@return table<string, function>
function M.new(is_lua53)
  local has_warned = false
  local function report_rounding()
    if is_lua53 then error(TOO_WIDE, 3) end
    if has_warned then return end
    has_warned = true
    local _, warning = pcall(error, TOO_WIDE, 4)
    io.stderr:write("warning: ", warning, ", so it differs from nbdkit's\n")
  end

  local operators = {
    idiv = idiv, band = band, bor = bor, bxor = bxor, bnot = bnot, shl = shl, shr = shr,
    text = library.text, receiver = library.receiver,
  }

  function operators.add(a, b)
    if not (a and b) then operand(a and b, "arithmetic") end
    local sum = a + b
    if is_wide(sum, a, b) and not is_exact_sum(sum, a, b) then report_rounding() end
    return sum
  end

  function operators.sub(a, b)
    if not (a and b) then operand(a and b, "arithmetic") end
    local sum = a - b
    if is_wide(sum, a, b) and not is_exact_sum(sum, a, -b) then report_rounding() end
    return sum
  end

  function operators.mul(a, b)
    if not (a and b) then operand(a and b, "arithmetic") end
    local product = a * b
    if is_wide(product, a, b) and not is_exact_product(product, a, b) then report_rounding() end
    return product
  end

  return operators
end

return M
