require "splay.base"
local groups, messages = require "splay.groups", require "splay.messages"
local on, tables, values = messages.on, groups.nodes("a"), groups.members("a")
function on.wrong(from) print(from == job.me, tables[1] ~= from, values[1] == job.nodes[1]) end
function on.vote(ballot) print(ballot.colour) end
function on.right(from) print(from == values[1], from == messages.node(job.me), from.position) end
events.run(function() print(job.me == job.nodes[1]) end)
