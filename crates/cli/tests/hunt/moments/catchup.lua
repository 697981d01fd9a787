-- Node 1 counts, and keeps its last five steps. A follower that has missed more gets a snapshot,
-- as every follower does at first. The bug: it saves the snapshot's position before its contents.
require "splay.base"
local rpc, check = require "splay.urpc", require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local disk, records = assert(require("splay.journal").open("state"))
local state = { position = 0, sum = 0 }
for _, record in ipairs(records) do
  state.position, state.sum = record.position or state.position, record.sum or state.sum
end
local has_snapshot = #records > 0

local function successor() return { position = state.position + 1, sum = state.sum + 2 } end

function fetch(position)
  if not position or position < state.position - 5 then return { snapshot = state } end
  return { step = position < state.position }
end

local function follow()
  local answer = rpc.call(job.nodes[1], { "fetch", has_snapshot and state.position }, 1) or {}
  local new = answer.snapshot or answer.step and successor()
  if not new then return end
  if answer.snapshot and p.bug then
    assert(disk:append { position = new.position })
    assert(disk:append { sum = new.sum })
  else
    assert(disk:append(new))
  end
  state, has_snapshot = new, true
end

check.always("the sum matches the position", function() return state.sum == 2 * state.position end)
events.run(function()
  assert(rpc.server(job.me))
  while true do
    if job.position > 1 then follow() end
    events.sleep(job.position > 1 and 0.4 or 1)
    if job.position == 1 then state = successor() end
  end
end)
