--- Provides helpers for programs that run outside a job: creating a local job, parsing arguments
--- and printing values.
local M = {}

local identity_table = require("splay.base_core").identity_table

local by_call = { __call = function(nodes) return nodes end }

--- Returns a `job` table like the one a deployed instance receives. Its nodes are all on this
--- machine, on consecutive ports. The `nodes` field is an array that you can also call like a
--- function.
---
--- ```lua
--- job = utils.generate_job(2, 50, 20001)
--- job.me        --> { ip = "127.0.0.1", port = 20002 }
--- #job.nodes()  --> 50
--- ```
---
--- Errors: raises an error if the position is not a number.
---@param position integer this instance's position, starting at 1
---@param nb_nodes integer? number of nodes, default 50
---@param first_port integer? port of the first node, default 20000
---@param list_size integer? number of nodes in the node list; defaults to all of them
---@param random boolean? if true, the node list is a random selection of the other nodes rather
--- than the first `list_size` nodes
---@return table job
function M.generate_job(position, nb_nodes, first_port, list_size, random)
  position, nb_nodes = tonumber(position), tonumber(nb_nodes) or 50
  if not position then error("generate_job: position is not a number", 2) end
  first_port = tonumber(first_port) or 20000
  local nodes = {}
  for i = 1, nb_nodes do
    if not random or i ~= position then
      nodes[#nodes + 1] = { ip = "127.0.0.1", port = first_port + i - 1 }
    end
  end
  list_size = math.min(tonumber(list_size) or nb_nodes, #nodes)
  if random then nodes = require("splay.misc").random_pick(nodes, list_size) end
  for i = #nodes, list_size + 1, -1 do nodes[i] = nil end
  setmetatable(nodes, by_call)
  return {
    ref = "local",
    me = not random and nodes[position] or { ip = "127.0.0.1", port = first_port + position - 1 },
    position = position,
    total = nb_nodes,
    list_type = random and "random" or "head",
    first = nodes[1],
    started = require("splay.misc").time(),
    nodes = nodes,
    get_live_nodes = function() return nodes end,
  }
end

--- Parses command-line arguments of the form `name=value` into a table.
---
--- For example, if you run `splay lua app.lua port=20000`, then `utils.args().port` is `"20000"`.
---
--- `utils.args({ "port=20000" }).port  --> "20000"`
---@param list string[]? arguments to parse; defaults to the global `arg`
---@return table<string, string>
function M.args(list)
  local named = {}
  for _, text in ipairs(list or _G.arg or {}) do
    local name, value = text:match("^%-*([^=]+)=(.*)$")
    if name then named[name] = value end
  end
  return named
end

--- Returns the number of entries in a table, regardless of key type.
---
--- `utils.size({1, a = 2})  --> 2`
---@param t table
---@return integer
function M.size(t) return require("splay.misc").size(t) end

local function sorted_keys(t)
  local keys = {}
  for k in pairs(t) do keys[#keys + 1] = k end
  table.sort(keys, function(a, b)
    if type(a) == "number" and type(b) == "number" then return a < b end
    return tostring(a) < tostring(b)
  end)
  return keys
end

--- Prints a value. Tables are printed recursively.
---
--- ```lua
--- utils.print_r({ 1, a = { 2 } })
--- --> prints [1] 1
--- --> [a] table:
--- -->   [1] 2
--- ```
---@param value any
---@param indent string? text to prepend to each line
function M.print_r(value, indent)
  local path = identity_table()
  local function walk(t, margin)
    path[t] = true
    for _, k in ipairs(sorted_keys(t)) do
      local v = t[k]
      local head = ("%s[%s] "):format(margin, tostring(k))
      if type(v) ~= "table" then
        print(head .. tostring(v))
      elseif path[v] then
        print(head .. "table: (contains this one)")
      else
        print(head .. "table:")
        walk(v, margin .. "  ")
      end
    end
    path[t] = nil
  end
  indent = indent or ""
  if type(value) == "table" then walk(value, indent) else print(indent .. tostring(value)) end
end
M.pr = M.print_r

--- Prints the names of the loaded modules.
---
--- `utils.package() -- prints splay.base and others`
function M.package()
  for _, name in ipairs(sorted_keys(package.loaded)) do print(name) end
end
M.pk = M.package

--- Runs the garbage collector, then prints or returns Lua's memory usage.
---
--- `utils.mem(true)  --> e.g. 123.4`
---@param ret boolean? if true, return the number instead of printing it
---@return number? kilobytes memory in use, in kilobytes
function M.mem(ret)
  collectgarbage()
  local kilobytes = collectgarbage("count")
  if ret then return kilobytes end
  print(("%.1f KB"):format(kilobytes))
end

return M
