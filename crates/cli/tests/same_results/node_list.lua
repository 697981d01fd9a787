-- An entry of the node list is the same table however a program gets it, also after a change.
require "splay.base"

local count, second, picked = #job.nodes, job.nodes[2], misc.random_pick(job.nodes)
second.mark, picked.is_picked = "kept", true
local is_same = job.nodes[2].mark == "kept" and job.nodes[count + 1] == nil
local is_whole = true
if job.position <= 3 then
  local marks = 0
  for _, node in ipairs(job.nodes) do marks = marks + (node.is_picked and 1 or 0) end
  table.remove(job.nodes, 1)
  is_whole = marks == 1 and job.nodes[1] == second and #job.nodes == count - 1
end
print(("%d %s %s"):format(count, is_same, is_whole))
