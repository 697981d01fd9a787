-- A template for heaps.rs, which fills in the keys and the actions. Each node adds and removes
-- keys, and tells others the order in which `pairs` visits them.
require "splay.base"
local net = require "splay.messages"
local measure = require "splay.measure"
local round, set, keys = 0, {}, {}

local function pick(list)
  return list[math.random(#list)]
end

local makers = {
  --[[keys]]
}

local function change()
  if math.random(3) > 1 then keys[math.random(25)] = pick(makers)() end
  local key = keys[math.random(25)]
  if key ~= nil then set[key] = math.random(3) > 1 and math.random(1000) or nil end
end

local function order()
  local values = {}
  for _, value in pairs(set) do values[#values + 1] = value end
  return values
end

function net.on.order(_, values)
  measure.record("first value", values[1] or 0)
end

local function serve(client)
  print(client:receive())
  client:close()
end

events.run(function()
  local server = assert(socket.bind("*", job.me.port + 1))
  events.thread(function()
    while true do
      local client = server:accept()
      events.thread(function() serve(client) end)
    end
  end)
  while true do
    round = round + 1
    for _ = 1, 20 do change() end
    net.send(pick(net.nodes()), "order", order())
    if round % 5 == 0 then print(table.concat(order(), " ")) end
    --[[actions]]
    events.sleep(0.2)
  end
end)
