-- Prints each node's part at each of its starts. Only positions are equal on all engines.
require "splay.base"
local groups, setup = require "splay.groups", require "splay.setup"

local part, shared = setup.run("parts", function(nodes)
  print "the set-up runs"
  local words, first, parts = {}, {}, {}
  for line in io.lines "words.txt" do words[line] = math.random(1000) end
  for i, node in ipairs(nodes) do first[i] = node.position end
  for position = 1, job.total do
    local peer = misc.random_pick_one(nodes)
    parts[position] = { peer = peer, group = groups.of(position), words = {} }
  end
  for word, number in pairs(words) do
    table.insert(parts[math.random(job.total)].words, word .. "=" .. number)
  end
  return parts, { first = table.concat(first, ",") }
end)

local fields = {
  job.position, shared.first, setup.roster { bits = 40 } and "converged" or "joins",
  part.peer.position, part.group or "-", table.concat(part.words, ","),
}
print("part of " .. table.concat(fields, " "))
part.words[1] = "changed"
events.run(function() events.sleep(job.started + 4 - misc.time()) end)
