-- Correct code that looks like the mistakes in python_habits.lua.
require "splay.base"
local messages = require "splay.messages"

local entries = { [0] = { term = 0 } }
entries[#entries + 1] = { term = 1 }
print(entries[0].term, #entries)

local ring = { "a", "b", "c" }
for i = 0, #ring do
  if i > 0 then print(ring[i]) end
  print(ring[i % #ring + 1], ring[math.floor(i / 2)] or "none")
end
for i in ipairs(ring) do print(i) end
for i, name in ipairs(ring) do
  if name == "b" then
    table.remove(ring, i)
    break
  end
end
if not ring or #ring == 0 then print("empty") end

local function describe(value, options)
  if options and options.verbose then print("verbose") end
  if value == false then return "no" end
  return value
end
print(describe(1, { colour = true }))

local Point = { __tostring = function(point) return tostring(point.x) end }
print(setmetatable({ x = 1 }, Point))
local defaults = setmetatable({}, { __index = function(_, key) return key end })
print(defaults[0], defaults.length)

local answered, leader = {}, nil
function messages.on.here(from) answered[from], leader = true, from end
function messages.on.count(_, wanted)
  if leader then print(leader.position, wanted) end
  for _, node in ipairs(job.nodes) do print(answered[messages.node(node)]) end
end

local ok = pcall(error)
if DEBUG then print(ok) end
events.run(function()
  messages.send(job.me, "here", "ignored")
  messages.send(job.me, "count", 3)
  events.wait("never")
end)
