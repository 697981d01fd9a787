-- Generates a random program that works on tables, runs it, and returns a digest of everything it
-- observed: the order of `pairs`, lengths, lookups and printed identities. `seed` chooses the
-- program. `disturbance` changes things that must not matter.
local seed, disturbance = ...

local function generator(state)
  return function(n)
    state = state * 48271 % 2147483647
    return state % n + 1
  end
end
local draw = generator(seed * 7919 + 1)
local function pick(list) return list[draw(#list)] end

local function key()
  return pick {
    '"k" .. r(24)', '"field' .. draw(6) .. '"', "r(12)", tostring(draw(6)),
    "r(9) + 0.5", "r(2) == 1", "-r(5)",
    "objects[r(#objects)]", "objects[r(#objects)]", "constant" .. draw(3), "new()",
  }
end
local function value() return pick { "i", "i", "nil", "r(3) > 1 and i or nil", '"v"' } end
local function name() return pick { "a", "b", "t", "t" } end

local statements = {
  function() return ("%s[%s] = %s"):format(name(), key(), value()) end,
  function() return ("%s[%s] = %s"):format(name(), key(), value()) end,
  function() return ("rawset(%s, %s, %s)"):format(name(), key(), value()) end,
  function() return ("%s.field%d = %s"):format(name(), draw(6), value()) end,
  function() return ("note(%s[%s])"):format(name(), key()) end,
  function() return ("note(#%s)"):format(name()) end,
  function() return (("T[#T + 1] = i note(#T)"):gsub("T", name())) end,
  function() return ("table.insert(%s, i)"):format(name()) end,
  function() return ("table.remove(%s)"):format(name()) end,
  function() return ("t = { %s, [%s] = i, x = %s }"):format(value(), key(), value()) end,
  function() return ("t = { i, y = 1, three(i, %s) }"):format(value()) end,
  function() return ("t = list(%s, %s, i)"):format(value(), value()) end,
  function() return "t = {}" end,
  function() return ("if r(%d) == 1 then walk(%s) end"):format(pick { 2, 20 }, name()) end,
  function() return ("if r(30) == 1 then %s = t end"):format(pick { "a", "b" }) end,
  function() return "objects[r(#objects)] = new()" end,
  function() return "if r(40) == 1 then note(tostring(objects[r(#objects)])) end" end,
  function()
    return (("if r(50) == 1 then for k in pairs(T) do T[k] = nil end end"):gsub("T", name()))
  end,
  function() return ("resume_walker(%s)"):format(pick { "a", "b" }) end,
  function() return ("resume_walker(%s)"):format(pick { "a", "b" }) end,
  function() return ('note(pcall(after, %s, "k" .. r(24)))'):format(name()) end,
  function()
    return (("do local left = 30 for _, v in pairs(T) do note(v) left = left - 1 "
      .. "if left == 0 then break elseif r(8) == 1 then T[K] = i end end end")
      :gsub("[TK]", { T = name(), K = key() }))
  end,
}

local body = {}
for i = 1, 2 + draw(8) do body[i] = pick(statements)() end
local source = [[
local r, new, note, walk, disturb = ...
local a, b, objects = {}, {}, {}
local constant1, constant2, constant3 = new(), new(), new()
for i = 1, 12 do objects[i] = new() end
local function three(x, y) return x, y, x end
local function list(...) return { ... } end
local function after(t, key)
  for _ = 1, 3 do key = next(t, key) end
  note(t[key])
end
-- These walks wait, while the other statements change their tables.
local walks = {
  function(t) for _, v in pairs(t) do note(v) coroutine.yield() end end,
  function(t) for _, v in next, t do note(v) coroutine.yield() end end,
  function(t)
    -- The same loop goes by key in some passes.
    local next = r(8) == 1 and function(...) return next(...) end or next
    for _, v in next, t do note(v) if r(4) == 1 then coroutine.yield() end end
  end,
  function(t)
    for _, v in pairs(t) do
      -- The compiler can't compile a closure, so it gives up on this loop.
      note((function() return v end)())
      if r(4) == 1 then coroutine.yield() end
    end
  end,
}
local walkers = {}
local function resume_walker(t)
  for kind, walk in ipairs(walks) do
    if not walkers[kind] or coroutine.status(walkers[kind]) == "dead" then
      walkers[kind] = coroutine.create(walk)
    end
    note((coroutine.resume(walkers[kind], t)))
  end
end
local function step(i)
  local t = {}
  ]] .. table.concat(body, "\n  ") .. "\n" .. [[
  if i % 16 == 0 then walk(t) end
end
for i = 1, 400 do
  step(i)
  if i % 8 == 0 then disturb() end
end
a[constant1], b[constant2] = 1, 2
for i = 1, 200 do step(i) end
walk(a) walk(b)
]]

local ffi = require "ffi"
local made, digest = 0, 0
local kinds = {
  function(n) return { n } end,
  function(n) return { n } end,
  function(n) return function() return n end end,
  function(n) return coroutine.create(function() return n end) end,
  function() return newproxy() end,
  function(n) return ffi.new("int[1]", n) end,
  function(n) return ffi.new("int[?]", 2, n) end,
}
local r = generator(seed)
local function new()
  made = made + 1
  local object = kinds[seed % 3 == 0 and r(#kinds) or seed % #kinds + 1](made)
  return object
end

local function note(observed)
  local kind = type(observed)
  if kind == "string" then
    for i = 1, #observed do digest = (digest * 31 + observed:byte(i)) % 1000000007 end
  else
    digest = (digest * 31 + (kind == "number" and observed * 2 or observed and 3 or 5)) % 1000000007
  end
end

-- Objects are recognized by their values, because printing them all would leave no unprinted ones.
local function walk(t)
  for k, v in pairs(t) do
    local kind = type(k)
    note(kind == "table" and k[1] or kind == "function" and k()
      or (kind == "string" or kind == "number") and k or kind)
    note(v)
  end
end

local noise, litter = generator(disturbance + 1), {}
local function disturb()
  if disturbance == 0 then return end
  for _ = 1, noise(6) do
    litter[noise(20)] = { "k" .. noise(40), ("x"):rep(noise(100)), function() end }
  end
  if noise(4) == 1 then collectgarbage(noise(4) == 1 and "collect" or "step") end
end

if disturbance % 2 == 1 then
  jit.on()
  jit.opt.start("hotloop=" .. noise(20), "hotexit=" .. noise(5))
else
  jit.off()
end
collectgarbage("setpause", disturbance == 0 and 100000 or 100 + noise(100))
assert(loadstring(source))(r, new, note, walk, disturb)
return digest .. "\n" .. source
