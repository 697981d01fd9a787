-- Prints every field of `job` in the middle of each second, while every third instance exits early.
require "splay.base"
local messages = require "splay.messages"

local LAST_SECOND = 4

-- Addresses differ between the engines, so a node is shown as its position.
local function show(value)
  if type(value) ~= "table" then return tostring(value) end
  if value.port then return "#" .. messages.node(value).position end
  local parts = {}
  for key, item in pairs(value) do parts[#parts + 1] = key .. "=" .. show(item) end
  table.sort(parts)
  return "{" .. table.concat(parts, ",") .. "}"
end

local function show_job()
  local fields = { called = job.nodes(), length = #job.nodes(), second = job.nodes()[2] }
  for name, value in pairs(job) do fields[name] = value end
  for _, name in ipairs { "ref", "etcd", "started", "get_live_nodes" } do
    fields[name] = type(fields[name])
  end
  fields.name = job.name or "app" -- only a testbed names its jobs, by default after the file
  return show(fields)
end

events.run(function()
  local first = math.floor(misc.time() - job.started + 0.25)
  for second = first, job.position % 3 == 1 and first or LAST_SECOND do
    events.sleep(job.started + second + 0.5 - misc.time())
    print(("job at %d.5: %s"):format(second, show_job()))
  end
end)
