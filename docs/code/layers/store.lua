-- A key-value store on any routing layer. All keys start on node 1, and migrate as nodes join.
require "splay.base"
local rpc = require "splay.urpc"
local p = require("splay.cli").parameters { over = "chord", keys = 30, after = 40 }

local values, checks_left = {}, 0
-- Lookups take a few seconds to converge after a change, so recheck the keys several times.
local function check_soon() checks_left = 10 end
local ring = require(p.over).start { keys_changed = check_soon }

function get(key) return values[key] end

function put(key, value)
  if values[key] ~= value then check_soon() end
  values[key] = value
end

local function replicate(key)
  for _, node in ipairs(ring:replicas(key, 2) or {}) do
    rpc.call(node, { "put", key, values[key] }, 2)
  end
end

events.run(function()
  assert(rpc.server(job.me.port))
  events.periodic(1, function()
    checks_left = checks_left - 1
    if checks_left >= 0 then splay.parallel.each(misc.table_keyset(values), replicate) end
  end)
  if job.position > 1 then return end
  for i = 1, p.keys do put("key " .. i, i) end
  events.sleep(p.after)
  local found = splay.parallel.times(p.keys, function(i)
    local owner = ring:lookup("key " .. i)
    return owner and rpc.call(owner, { "get", "key " .. i }) == i or nil
  end)
  print(("%d of %d keys are at their owners"):format(misc.size(found), p.keys))
end)
