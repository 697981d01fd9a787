local leader, ready = 0, true
local function elect(node)
  local leader = node
end
if raedy then elect(1) end
print(leader, ready)
