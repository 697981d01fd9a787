-- Uses every feature of a layer whose protocol has taken the names of all the library's methods.
require "splay.base"
local layer, messages = require "splay.layer", require "splay.messages"
local p = require("splay.cli").parameters { shadow = false }

local swim = layer.new("swim", { members = { 1, 2, 3 } }, { timeout = 1, up = layer.ignore })
local library, inherited = {}, getmetatable(swim).__index
for name, value in pairs(inherited) do library[name] = value end
for _, name in ipairs { "suspects", "monitor", "is_behind_nat" } do
  library[name] = function(...) return inherited[name](...) end
end
for name, value in pairs(library) do
  if p.shadow and (type(value) == "function" or name == "on") then swim[name] = "taken" end
end

local seen = {}
local function note(what) return function() seen[what] = (seen[what] or 0) + 1 end end

local rpc = library.rpc(swim)
function rpc.serve.yes() return true end
library.links(swim).on.linked = note "link"
library.assume_no_nat(swim)
library.on_stop(swim, note "stop")
library.every(swim, 4, note "every", 1)
library.after(swim, 1, note "after")
local stop_periodic
stop_periodic = library.periodic(swim, 2, function()
  note "periodic"()
  if seen.periodic == 2 then stop_periodic() end
end)
library.watch(swim, "up", note "up")
function swim.neighbours() return { "a node" } end
library.report_neighbours(swim)
for _ = 1, 4 do library.note_reply(swim, true, nil, "too late") end

events.run(function()
  local other = messages.node(job.nodes[job.position % 3 + 1])
  library.wait_ready(swim, 2)
  library.set_ready(swim)
  library.links(swim).send(other, "linked")
  rpc.suspects(1, note "rpc.suspects")(other)
  library.suspects(swim, { period = 1, probe = rpc.ping, recovered = note "suspects" }).add(other)
  local settings = { period = 1, probe_after = 0, give_up_after = 3, answered = note "monitor" }
  library.monitor(swim, settings).check { other }
  if rpc.find_member "yes" then note "find_member"() end
  if rpc.find_contact "yes" then note "find_contact"() end
  events.sleep(8)
  layer.stop_all()
  local counts = {}
  for what, count in pairs(seen) do counts[#counts + 1] = what .. "=" .. count end
  table.sort(counts)
  print(table.concat(counts, " "))
end)
