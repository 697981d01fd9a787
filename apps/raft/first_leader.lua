-- The setting `leader` of Raft, PBFT and HotStuff: a replica's position, a node, or a site's name.
local groups, messages = require "splay.groups", require "splay.messages"
local misc, nodes = require "splay.misc", require "splay.nodes"

local M = {}

--- Returns a log's settings with `leader` as text, which is how the command line gives it.
---@param settings any
---@return any
function M.as_text(settings)
  if type(settings) ~= "table" then return settings end
  local leader = rawget(settings, "leader")
  local kind = type(leader)
  local is_node = kind == "userdata" or kind == "table" and leader.ip and leader.port
  if not is_node and kind ~= "number" then return settings end
  local node = leader --[[@as splay.Node]]
  local text = is_node and (messages.node(node).position or nodes.name(node)) or leader
  return misc.merge({ leader = tostring(text) }, settings)
end

--- Returns the index of the replica that should lead first, or nil if any will do. Raises an error
--- if the setting matches no replica.
---@param log splay.layer.Layer
---@param replicas integer[] positions
---@return integer?
function M.find(log, replicas)
  local wanted, known = log.p.leader, {}
  if wanted == "" then return nil end
  for index, position in ipairs(replicas) do
    local site = not tonumber(wanted) and groups.site(position)
    if position == tonumber(wanted) or site == wanted then return index end
    known[index] = site and ("%d in %s"):format(position, site) or position
  end
  log:stop()
  local text = "%s: `leader` must be a replica or a replica's site, not `%s`; the replicas are %s"
  error(text:format(log.name, wanted, table.concat(known, ", ")), 0)
end

return M
