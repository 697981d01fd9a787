-- Changes large tables at random. The state that checks see is encoded incrementally, and has to
-- equal a copy that `splay.benc` encodes from scratch.
require "splay.base"
local benc, check = require "splay.benc", require "splay.check"
local tables = { {}, {}, {} }

check.expose(function() return { tables = tables, copy = benc.encode(tables) } end)
check.global("it", function(nodes)
  return benc.encode(nodes[1].state.tables) == nodes[1].state.copy
end)

---@return any
local function value()
  if math.random(3000) == 1 then return { math.random() } end
  return ({ true, false, math.random(), "v" .. math.random(1000, 9999) })[math.random(4)]
end

---@type fun(t: table)[]
local changes = {
  function(t) t[#t + 1] = value() end,
  function(t) table.insert(t, 1, value()) end,
  function(t) t[#t] = nil end,
  function(t) t[math.random(-5, 99)] = value() end,
  function(t) t["k" .. math.random(99)] = value() end,
  function(t) t[("\0"):rep(math.random(0, 9)) .. ("x"):rep(math.random(0, 2))] = value() end,
  function(t) t["k" .. math.random(99)], t[math.random(99)] = nil, nil end,
}

events.run(function()
  for _ = 1, 2000 do
    local which = math.random(3)
    if math.random(100) == 1 then tables[which] = {} end
    local chosen = tables[which]
    -- A new string could take the address of the one that it replaces.
    if type(chosen[1]) == "string" then
      chosen[1] = true
      collectgarbage()
      chosen[1] = "v" .. math.random(1000, 9999)
    end
    for _ = 1, math.random(0, 8) do changes[math.random(which == 1 and 3 or 7)](chosen) end
    events.sleep(0.01)
  end
end)
