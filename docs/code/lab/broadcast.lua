-- A server for the broadcast lab. It stores values and answers reads, but doesn't share anything.
require "splay.base"
local groups, messages = require "splay.groups", require "splay.messages"

local peers = {} ---@type splay.messages.Node[] the other servers
for _, server in ipairs(groups.members "servers") do
  if server ~= messages.me() then peers[#peers + 1] = server end
end

local known = {} ---@type table<string, true> the set of values that this server has

---@param value string
function messages.on.publish(_, value)
  known[value] = true
  -- TODO: make sure that the peers learn about this value too.
end

---@param client splay.messages.Node
function messages.on.read(client)
  messages.send(client, "values", known) -- splay: allow(unknown-kind), lab.lua handles it
end

events.run()
