-- Uses two layers of a broadcast protocol over one lower layer, without `splay.base`. Each node
-- prints its deliveries. It ends only because its layers stop.
local events, messages = require "splay.events", require "splay.messages"
local p = require("splay.cli").parameters { protocol = "" }
local globals, heard, is_origin = {}, {}, messages.me().position == 2
if p.protocol == "scribe" then require("scribe").defaults() end -- released modules have globals
for name in pairs(_G) do globals[name] = true end

local function note(name)
  return function(value, origin)
    assert(origin.position == 2 and origin == messages.node(origin))
    if type(value) == "table" then value = value.text end
    if type(value) == "string" and #value > 1000 then value = #value end
    heard[#heard + 1] = name .. " " .. tostring(value)
  end
end

local first = require(p.protocol).start { deliver = note "first" }
local second = require(p.protocol).start { name = "second", over = first.p.over }
second:watch("deliver", note "second")

events.run(function()
  assert(first:wait_ready(20) and second:wait_ready(20))
  events.sleep(10)
  if is_origin then
    assert(not pcall(first.broadcast, first, print), "a function is accepted")
    local reused = { text = "same" }
    first:broadcast(reused)
    first:broadcast(reused)
    reused.text = "changed"
    first:broadcast(false)
    for _ = 1, 3 do second:broadcast(("x"):rep(30000)) end -- together they exceed a datagram
  end
  events.sleep(10)
  if not is_origin then first:stop() end
  events.sleep(10)
  if is_origin then
    first.p.deliver = function() end
    first:broadcast "late"
    second:broadcast "late"
  end
  events.sleep(10)
  for _, layer in ipairs { first, second, first.p.over } do layer:stop() end
  for name in pairs(_G) do assert(globals[name], name) end
  table.sort(heard)
  print(table.concat(heard, ", "))
end)
