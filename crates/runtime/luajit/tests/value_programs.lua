-- Generates a random expression over numbers and strings, and evaluates it for many operands, both
-- in the interpreter and compiled. Returns the first difference, or "same".
local seed = ...

local state = seed * 7919 + 1
local function draw(n)
  state = state * 48271 % 2147483647
  return state % n + 1
end
local function pick(list) return list[draw(#list)] end

local constants = {
  "0", "1", "2", "-1", "3", "0.5", "-0.0", "10", "0.1", "2^31", "2^32", "2^53", "1e308",
}
local numbers = {
  "N + N", "N - N", "N * N", "N / N", "N % N", "N ^ N", "N ^ 2", "-N", "N % 7", "N + 1",
  "N - N + N", "math.floor(N)", "math.ceil(N)", "math.abs(N)", "math.sqrt(N)", "math.min(N, N)",
  "math.max(N, N, N)", "math.log(N)", "math.log(N, N)", "math.log10(N)", "math.exp(N)",
  "math.sin(N)", "math.atan2(N, N)", "math.fmod(N, N)", "math.modf(N)", "select(2, math.modf(N))",
  "math.ldexp(N, N)", "math.pow(N, N)", "math.deg(N)", "N < N and 1 or 2",
  "not (N >= N) and 1 or 2", "N == N and 1 or 2", "#S", "tonumber(S) or 4", "bit.tobit(N)",
  "bit.band(N, N)", "bit.bxor(N, N)", "bit.bor(N + N, 0)", "bit.lshift(N, N)", "bit.rshift(N, N)",
  "bit.arshift(N, I)", "bit.rol(N, N)", "bit.bnot(N)", "S:byte(I) or 5", "S:byte(N) or 5",
  "S:find(S, I, true) or 6", "S < S and 1 or 2", "sum(I, I, N)", "list[N] or 7",
}
local strings = {
  "S .. S", "S .. N", "tostring(N)", "S:sub(I, I)", "S:sub(N)", "S:rep(I % 3)", "S:upper()",
  "S:reverse()", "('%d'):format(N)", "('%5.2f|%g'):format(N, N)", "('%x'):format(N)",
  "('%s %q'):format(N, S)", "string.char(I % 256)", "bit.tohex(N, I)", "table.concat({ S, N }, S)",
}
local leaves = {
  N = function() return pick { "x", "y", "x", "y", "i", "j", pick(constants) } end,
  I = function() return pick { "i % 9", "j", "j", "1", "-2" } end,
  S = function() return pick { "s", "s", "'12'", "''" } end,
}

local function expression(kind, depth)
  if depth == 0 or kind == "I" or draw(5) == 1 then return "(" .. leaves[kind]() .. ")" end
  local form = pick(kind == "N" and numbers or strings)
  local function expand(part) return expression(part, depth - 1) end
  return "(" .. form:gsub("%f[%w][NIS]%f[%W]", expand) .. ")"
end

local text = expression(draw(4) == 1 and "S" or "N", draw(3))
local source = [[
local xs, ys, words, results = ...
local list = { 3, 1, 4, 1, 5, [0] = 9, [0.5] = 2 }
local function sum(first, last, step)
  local total, turns = 0, 0
  for k = first, last, step do
    total, turns = total + k, turns + 1
    if turns == 5 then break end
  end
  return total
end
for i = 1, #xs do
  local x, y, s, j = xs[i], ys[i], words[i % #words + 1], i % 11 - 5
  results[i] = ]] .. text .. [[

end
]]

local edges = {
  0, -0.0, 1, -1, 0.5, -2.5, 2^31, -2^31, 2^31 - 1, 2^32 + 5, 2^53, 2^63, 1e308, 5e-324, 1 / 0,
  -1 / 0, 0 / 0,
}
local function operand()
  local kind = draw(4)
  return kind == 1 and pick(edges) or kind == 2 and draw(20) - 10
    or (draw(2^30) - 2^29) / draw(2^30)
end
local xs, ys = {}, {}
for i = 1, 600 do xs[i], ys[i] = operand(), operand() end

local function evaluate()
  local results = {}
  assert(loadstring(source))(xs, ys, { "abc", "", "0x10", " 1e2 ", "a\0b\n", "-0" }, results)
  return results
end
jit.off()
local interpreted = evaluate()
jit.on()
local compiled = evaluate()

local function exactly(value) return type(value) == "number" and ("%a"):format(value) or value end
for i = 1, #xs do
  local expected, found = exactly(interpreted[i]), exactly(compiled[i])
  if expected ~= found then
    return ("%s with x = %.17g, y = %.17g, i = %d: %q, but %q when compiled")
      :format(text, xs[i], ys[i], i, expected, found)
  end
end
return "same"
