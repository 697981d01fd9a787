-- Threads join and leave concurrently. In the end, only the nodes at even positions are members.
local stage, patterns = require "stage", require "splay.etcd.patterns"
local check = require "splay.check"

local watched = {}
check.expose(function() return { watched = watched } end)
stage.settles("watchers know the members and their values", function(state, nodes)
  for _, node in ipairs(nodes) do
    local is_member = node.position % 2 == 0
    if (state.watched["n" .. node.position] == node.position) ~= is_member then return false end
  end
  return true
end)

stage.run(function(client)
  local registry, name = patterns.registry(client, "/nodes", { ttl = 3 }), "n" .. job.position
  registry:watch(
    function(member, value) watched[member] = value end,
    function(member) watched[member] = nil end
  )
  events.periodic(1, function()
    local since = registry:here()
    local members = since and registry:members()
    if members and not members[name] and registry:here() == since then
      check.unreachable("a member that is here isn't listed")
    end
  end, true)
  for _ = 1, 10 do
    events.thread(function()
      if math.random(2) == 1 then registry:join(name, job.position) else registry:leave() end
    end)
    events.sleep(math.random() * 3)
  end
  if job.position % 2 == 1 then return registry:leave() end
  while not registry:join(name, job.position) do events.sleep(0.5) end
end)
