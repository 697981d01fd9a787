--- Prepares a study without sending a message. One function gives each node its part, such as a
--- shard of a data set, and a roster lets a DHT start with full tables. See
--- [Set-up and attackers](../setup.md).
---
--- ```lua
--- local part, shared = setup.run("letters", function(nodes)
---   return { "a", "b", "c" }, { count = #nodes }
--- end)
--- part, shared.count  --> "a", 3
--- ```

-- The instances of a simulation share all functions of this file, so none of them keeps state.
local base, core = require "splay.base_core", require "splay.setup_core"
local error, pairs, setmetatable, tostring, type = error, pairs, setmetatable, tostring, type

-- Only the first instance needs to run the rest of the file.
local loaded_once = base.common("metatable of splay.setup", function() return {} end)
if loaded_once[1] then return setmetatable({}, loaded_once[1]) end

local M = {}

---@return table job
local function own_job()
  return base.globals().job or error("splay.setup needs a job: use `splay run` or `splay sim`", 3)
end

---@param given any
---@return splay.layer.members members
---@return string key the same text for the same members
local function read_members(given)
  if given == nil then return nil, "" end
  local layer_members = require "splay.layer.members"
  local members, problem = layer_members.read(given)
  if problem then error("`members`: " .. problem, 3) end
  return members, layer_members.key_of(members)
end

---@param members splay.layer.members
---@return splay.messages.Node[]
local function first_nodes(members)
  local layer_members = require "splay.layer.members"
  return core.first_nodes(layer_members.positions_of(members)) or layer_members.list(members)
end

--- Runs a function once for the whole job, and returns this node's part of its results.
---
--- The function gets the nodes that start at time 0. It returns a table of parts, indexed by
--- position, and optionally a value that all nodes share. A part is the node's own copy. A shared
--- table or vector is stored once and is read-only. You can index a table and take its length, or
--- `copy` it.
---
--- ```lua
--- local part, shared = setup.run("ring", function(nodes)
---   local parts = {}
---   for i = 1, #nodes do parts[i] = { successor = nodes[i % #nodes + 1] } end
---   return parts, { weights = { 0.5, 0.25 } }
--- end)
--- part.successor.port, #shared.weights, shared.weights[2]  --> 20002, 2, 0.25
--- ```
---
--- Errors: raises an error if the function fails, waits, depends on the node that runs it, or
--- returns anything that a message can't carry.
---@param name string identifies the set-up, and gives it its own random numbers
---@param f fun(nodes: splay.messages.Node[]): table<integer, any>?, any
---@param members string|table? restricts `nodes`, like a layer's setting of that name
---@return any part
---@return any shared
function M.run(name, f, members)
  if type(name) ~= "string" or type(f) ~= "function" then
    error("bad argument to 'run' (a name and a function expected)", 2)
  end
  local position, key = own_job().position, nil
  members, key = read_members(members)
  local function prepare() return require "splay.setup.globals"(), first_nodes(members) end
  local ok, part, shared = core.run(name .. "\0" .. key, f, position, prepare)
  if not ok then error(("set-up `%s`: %s"):format(name, part), 2) end
  return part, shared
end

--- Returns an ordinary copy of a shared table or vector, which you can change. A table also needs
--- one to be sent or passed to `pairs`.
---
--- ```lua
--- local _, shared = setup.run("primes", function() return nil, { 2, 3, 5 } end)
--- setup.copy(shared)  --> { 2, 3, 5 }
--- ```
---@param shared any the second result of `run`, or a table or vector in it
---@return any
function M.copy(shared) return core.copy(shared) end

--- Chooses a node's identifier, from inside a set-up function. It applies to the bundled DHTs, and
--- to `splay.dht` with no salt or an empty one. If you give only the leading digits, the others
--- stay random.
---
--- ```lua not run: requires a job
--- setup.run("sybil", function(nodes) setup.choose_id(nodes[1], "c0ffee") end)
--- dht.node_hex_id(job.nodes[1], 24)  --> "c0ffee"
--- ```
---
--- Errors: raises an error outside a set-up function, or if identifiers are already in use.
---@param node splay.Node|integer a node or its position
---@param digits string 1 to 40 lowercase hexadecimal digits
function M.choose_id(node, digits) return core.choose_id(node, digits) end

--- The nodes that start at time 0, in the order of their identifiers. Indices count from 1.
---
--- ```lua
--- local roster = setup.roster { bits = 40 }
--- ```
---@class splay.setup.Roster
---@field size integer the number of nodes
local Roster = {}

--- Returns the node at an index, which wraps around in both directions.
---
--- `roster:at(0) == roster:at(roster.size)  --> true`
---@param index integer
---@return splay.messages.Node
function Roster:at(index) return core.at(self[1], index) end

--- Returns the index of an identifier's successor: the first node whose identifier is at least as
--- large. If there is none, the result is `size` + 1.
---
--- `roster:at(roster:find(require("splay.dht").node_id(job.me, 40))).port  --> 20001`
---@param id number|string
---@return integer index
function Roster:find(id) return (core.range(self[1], id)) end

--- Returns the range of nodes whose identifiers share their leading bits with `id`. It's empty if
--- `last` is less than `first`.
---
--- `roster:range(0, 0)  --> 1, 3`
---@param id number|string an identifier, or its leading digits
---@param bits integer the length of the common prefix
---@return integer first
---@return integer last
function Roster:range(id, bits) return core.range(self[1], id, bits) end

--- Returns distinct random nodes of a range, in a new array.
---
--- `#roster:sample(1, 2, 5)  --> 2`
---@param first integer
---@param last integer
---@param count integer the maximum number of nodes
---@return splay.messages.Node[]
function Roster:sample(first, last, count) return core.sample(self[1], first, last, count) end

--- Draws nodes like `sample`, and returns the one with the shortest round trip from this node,
--- according to `nodes.latency`.
---
--- `roster:nearest(2, 2, 8) == roster:at(2)  --> true`
---@param first integer
---@param last integer
---@param count integer the maximum number of nodes to compare
---@return splay.messages.Node? node nil if the range is empty
---@return number? seconds its round trip
function Roster:nearest(first, last, count) return core.nearest(self[1], first, last, count) end

local of_rosters = base.common("metatable of rosters", function()
  return { __index = Roster, __metatable = false }
end)

--- Returns the roster of the job's first nodes. A node that has joined later, or has restarted,
--- gets nil: the roster may be out of date by then, so it has to join in the usual way.
---
--- `setup.roster({ bits = 160 }).size  --> 3`
---
--- Errors: raises an error if a setting is wrong, or if two nodes have the same identifier.
---@param settings { bits: integer, salt: string|number?, members: string|table? } with up to 52
--- bits, the identifiers are those of `dht.node_id`, and otherwise those of `dht.node_hex_id`
---@return splay.setup.Roster?
function M.roster(settings)
  if type(settings) ~= "table" or type(settings.bits) ~= "number" then
    error("bad argument #1 to 'roster' (a table with `bits` expected)", 2)
  end
  for name in pairs(settings) do
    if name ~= "bits" and name ~= "salt" and name ~= "members" then
      local text = "a roster has no setting `%s`; there are: bits, members, salt"
      error(text:format(tostring(name)), 2)
    end
  end
  own_job()
  local bits, salt, members, key = settings.bits, settings.salt, read_members(settings.members)
  if not core.start() then return nil end
  key = bits .. "\0" .. key .. (salt and "\0" .. salt or "")
  local number, size = core.roster(key)
  if not number then number, size = core.roster(key, first_nodes(members), bits, salt) end
  return setmetatable({ number, size = size }, of_rosters)
end

-- The instances of a simulation have one module.
local common = base.common("splay.setup", function()
  local function refuse() error("cannot change the module splay.setup", 2) end
  return setmetatable({}, { __index = M, __newindex = refuse })
end)
loaded_once[1] = getmetatable(common)
return setmetatable({}, loaded_once[1])
