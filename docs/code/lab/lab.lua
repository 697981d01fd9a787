-- The broadcast lab's workload. The servers run the student's broadcast.lua. The client never loads
-- that file, so a submission can only influence the verdict by answering the client's reads.
require "splay.base"
local groups, messages = require "splay.groups", require "splay.messages"

local VALUES = 100 -- how many values the client publishes
local INTERVAL = 0.2 -- seconds between values
local DEADLINE = 5 -- seconds for a value to reach every server
local READ_TIMEOUT = 0.15 -- seconds: one round trip, but not enough for a server to ask its peers

-- Other modules, such as splay.observer and splay.etcd, would let the servers share state without
-- sending messages, or reach into the client.
local MODULES = { "splay.base", "splay.events", "splay.groups", "splay.messages", "splay.misc" }

local function run_server()
  local load_module, allowed = require, {}
  for _, name in ipairs(MODULES) do allowed[name] = load_module(name) end
  -- Raw sockets would give access to the run's key-value store, which never loses a message.
  for _, name in ipairs { "module", "package", "socket", "splay" } do rawset(_G, name, nil) end
  rawset(_G, "require", function(name)
    return allowed[name] or error(("this lab doesn't allow %s"):format(tostring(name)), 2)
  end)
  load_module "broadcast"
end

if groups.is "servers" then return run_server() end

local check = require "splay.check"
local servers = groups.members "servers"
local published_at = {} ---@type table<string, number>

function messages.on.values(server, values) events.fire(server, values) end

--- Reads a server's values, and returns what's wrong with them, if anything.
---@param server splay.messages.Node
---@return string? problem
local function find_problem(server)
  local asked_at = misc.time()
  messages.send(server, "read")
  local answered, values = events.wait(server, READ_TIMEOUT)
  if not answered then return "didn't answer a read in time" end
  if type(values) ~= "table" then return "didn't answer a read with a table" end
  for value in pairs(values) do
    if not published_at[value] then return "has a value that was never published" end
  end
  for value, at in pairs(published_at) do
    if asked_at >= at + DEADLINE and values[value] ~= true then
      return ("is missing a value after %g s"):format(DEADLINE)
    end
  end
end

local is_done, problem = false, nil
check.always("reads are correct", function() return not problem, problem end)
check.eventually("the workload finishes", function() return is_done end, 29)

---@param server splay.messages.Node
local function read(server)
  local found = find_problem(server)
  problem = problem or found and ("server %d %s"):format(server.position, found)
end

events.run(function()
  for _ = 1, VALUES do
    events.sleep(INTERVAL)
    -- Random values can't be guessed, so a server can only learn them from messages.
    local value = ("%06x%06x"):format(math.random(0, 0xffffff), math.random(0, 0xffffff))
    published_at[value] = misc.time()
    messages.send(misc.random_pick(servers), "publish", value)
    events.thread(function() read(misc.random_pick(servers)) end)
  end
  events.sleep(DEADLINE)
  for _, server in ipairs(servers) do read(server) end
  is_done = true
end)
