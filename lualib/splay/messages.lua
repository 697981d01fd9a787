--- Sends one-way messages, as papers do: "send m to p" and "upon m". Messages are datagrams from
--- and to the port of the instance, so they can be lost or reordered. `reliable` returns links that
--- keep their order. Nodes are values. See [Messages](../messages.md).
---
--- ```lua
--- function messages.on.hello(from, text) events.fire("heard", text, from == messages.me()) end
--- messages.send(messages.me(), "hello", "world")
--- events.wait("heard", 1)  --> true, "world", true
--- ```
---
--- Since: 0.3

local core, base = require "splay.messages_core", require "splay.base_core"
local error, setmetatable, tostring, random = error, setmetatable, tostring, math.random
local pairs = pairs

--- The address of a node. Values with the same address are equal, and can be keys of tables. They
--- cannot be changed. `<` orders them, and `tostring` and `..` give `ip:port`.
---@class splay.messages.Node
---@field ip string
---@field port integer
---@field position integer? nil for a node outside the job

---@class splay.messages.Counts
---@field sent integer
---@field received integer messages that reached their handler
---@field bytes integer payload of the sent messages
---@field dropped integer messages that could not be sent, or that arrived and reached no handler

---@class splay.messages
---@field on table<string, fun(from: splay.messages.Node, ...: any)> handlers by kind. Each message
--- calls its handler with the sender and the arguments. A handler may wait, and others run
--- meanwhile. With a handler, the instance runs until `close`
local M = {}

--- Sends a message in one datagram. The function does not wait. Arguments can be nil, booleans,
--- numbers, strings, nodes, partial views, and tables of these. The receiver gets copies.
---
--- `messages.send(messages.me(), "push", 42, { a = 1 })`
---
--- Errors: raises an error for a value that cannot be sent, and for more than 65,507 bytes.
---@param node splay.messages.Node|splay.Node
---@param kind string a name of at most 31 letters, digits and `_`
---@param ... any
M.send = core.send

--- Sends the same message to each node of an array, and encodes it once.
---
--- `messages.broadcast(messages.nodes(), "push", 42)`
---
--- Errors: raises the errors of `send`, before it sends anything.
---@param nodes (splay.messages.Node|splay.Node)[]
---@param kind string
---@param ... any
M.broadcast = core.broadcast

--- Calls a function periodically. The first call comes at a random time of the first period, so
--- that nodes do not act in step. The periods do not drift. A call may wait, and the next one does
--- not wait for it.
---
--- ```lua
--- local calls = 0
--- local stop = messages.every(1, function() calls = calls + 1 end, 0.5)
--- events.sleep(3)
--- stop()
--- calls  --> 3
--- ```
---
--- Errors: raises an error for a period below a microsecond.
---@param period number seconds
---@param f function
---@param delay number? seconds until the first call
---@return function stop ends the calls
function M.every(period, f, delay) return core.every(period, f, delay, delay or random()) end

--- Returns this instance as a node value.
---
--- `messages.me().port == job.me.port  --> true`
---
--- Errors: raises an error without a job.
---@return splay.messages.Node
M.me = core.me

--- Returns the live nodes of the instance's node list, as a new array of node values. A list of the
--- type "head" can contain the instance itself. With `count`, the function returns random other
--- nodes of the list, and takes no time or memory for the rest.
---
--- `#messages.nodes()   --> 3`
--- `#messages.nodes(5)  --> 2`
---
--- Errors: raises an error without a job.
---@param count integer? highest number of nodes
---@return splay.messages.Node[]
function M.nodes(count) return core.nodes(count, random) end

--- Returns the node value of a table with `ip` and `port`. It returns a node value unchanged.
---
--- `messages.node(job.me) == messages.me()  --> true`
--- `tostring(messages.node { ip = "192.0.2.1", port = 7 })  --> "192.0.2.1:7"`
---
--- Errors: raises an error if `ip` is neither an IP address nor "localhost".
---@param node splay.Node|splay.messages.Node
---@return splay.messages.Node
M.node = core.node

local function zeros() return { sent = 0, received = 0, bytes = 0, dropped = 0 } end

--- Returns the counters of this instance by kind, with zeros for unused kinds. Remote calls have
--- kinds such as "urpc.call". That includes the calls of layers, so `pairs` leaves out their own
--- counters, such as "chord.urpc.call".
---
--- ```lua
--- messages.send(messages.me(), "counted", 7)
--- messages.counts().counted  --> { sent = 1, received = 0, bytes = 10, dropped = 0 }
--- ```
---@return table<string, splay.messages.Counts>
function M.counts()
  local counts, of_layers = core.counts(), {}
  for kind, own in pairs(counts) do of_layers[kind] = kind:find(".urpc.", 1, true) and own end
  for kind, own in pairs(of_layers) do
    local sum = counts[kind:match "%.(.*)"] or zeros()
    for name, count in pairs(own) do sum[name] = sum[name] + count end
    counts[kind], counts[kind:match "%.(.*)"] = nil, sum
  end
  local function other(_, kind) return of_layers[kind] or zeros() end
  return setmetatable(counts, { __index = other, __metatable = false })
end

--- Returns the reliable links of the instance, and accepts those of other nodes on its TCP port.
---
--- `messages.reliable().on == messages.on  --> true`
---
--- Errors: raises an error if the port is in use, for example by a server of `splay.rpc`.
---@return splay.messages.Links
function M.reliable()
  local own = base.own()
  if not own.links then
    local links, reason = require "splay.messages_links"()
    own.links = links or error(reason, 2)
  end
  return own.links.public
end

--- Closes the socket of the messages and all links, so that they do not keep the instance alive.
--- Periodic functions continue. The next `send` opens the socket again.
---
--- `messages.close()`
function M.close()
  local own = base.own()
  if own.links then own.links.close() end
  own.links = nil
  core.close()
end

-- The instances of a simulation have one module. Only its field `on` differs between them.
setmetatable(M, { __index = function(_, name) return name == "on" and core.handlers() or nil end })
local common = base.common("splay.messages", function()
  return setmetatable({}, {
    __index = M,
    __newindex = function(_, name)
      error("cannot set messages." .. tostring(name) .. "; a handler is messages.on.KIND", 2)
    end,
  })
end)
return setmetatable({}, getmetatable(common))
