-- A solution to the broadcast lab: twice a second, each server sends all its values to two peers.
-- Sending the whole set batches the values, and makes up for lost messages without any replies.
require "splay.base"
local groups, messages = require "splay.groups", require "splay.messages"

local peers = {} ---@type splay.messages.Node[] the other servers
for _, server in ipairs(groups.members "servers") do
  if server ~= messages.me() then peers[#peers + 1] = server end
end

local known = {} ---@type table<string, true> the set of values that this server has

---@param value string
function messages.on.publish(_, value) known[value] = true end

---@param client splay.messages.Node
function messages.on.read(client)
  messages.send(client, "values", known) -- splay: allow(unknown-kind), lab.lua handles it
end

---@param values table<string, true>
function messages.on.gossip(_, values)
  for value in pairs(values) do known[value] = true end
end

messages.every(0.5, function() messages.broadcast(misc.random_pick(peers, 2), "gossip", known) end)
events.run()
