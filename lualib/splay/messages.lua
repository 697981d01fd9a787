--- Sends one-way messages in the style of published pseudocode: "send m to p" and "upon m".
--- Messages travel as datagrams between the instances' ports, so they can be lost or reordered. If
--- you need ordered delivery, use the links returned by `reliable`. Nodes are represented as values
--- that you can compare with `==`. See [Messages](../messages.md).
---
--- ```lua
--- function messages.on.hello(from, text) events.fire("heard", text, from == messages.me()) end
--- messages.send(messages.me(), "hello", "world")
--- events.wait("heard", 1)  --> true, "world", true
--- ```

local core, base = require "splay.messages_core", require "splay.base_core"
local error, setmetatable, tostring, random = error, setmetatable, tostring, math.random
local pairs, type = pairs, type

--- A node's address, as an immutable value. Node values with the same address are equal, and you
--- can use them as table keys and order them with `<`. `tostring` and `..` convert them to
--- `ip:port`.
---@class splay.messages.Node: splay.Node
---@field ip string
---@field port integer
---@field position integer? nil for a node outside the job

---@class splay.messages.Counts
---@field sent integer the number of messages sent
---@field received integer the number of messages that reached their handler
---@field bytes integer the total payload size of the messages sent, in bytes
---@field dropped integer the number of messages that couldn't be sent, or that arrived but didn't
--- reach a handler

---@class splay.messages
---@field on table<string, fun(from: splay.messages.Node, ...: any)> the message handlers, indexed
--- by kind. A handler is called with the sender, followed by the message's arguments. It may wait,
--- and other handlers run in the meantime. Defining a handler keeps the instance running until you
--- call `close`
local M = {}

--- Sends a message as a single datagram, without waiting. The arguments can be nil, booleans,
--- numbers, strings, nodes, partial views, vectors, sized values, or tables of these. The receiver
--- gets a copy of each.
---
--- `messages.send(messages.me(), "push", 42, { a = 1 })`
---
--- Errors: raises an error if a value can't be sent, or if the message exceeds 65,491 bytes, or
--- 65,507 in a simulation or with `--public`.
---@param node splay.messages.Node|splay.Node
---@param kind string the name of the receiver's handler: up to 31 letters, digits and `_`
---@param ... any the arguments to pass to the handler
M.send = core.send

--- Sends the same message to every node in an array, encoding it only once.
---
--- `messages.broadcast(messages.nodes(), "push", 42)`
---
--- Errors: raises the same errors as `send`, before anything is sent.
---@param nodes (splay.messages.Node|splay.Node)[]
---@param kind string the name of the receivers' handler
---@param ... any the arguments to pass to the handler
M.broadcast = core.broadcast

--- Calls a function periodically. By default, the first call happens at a random point in the first
--- period, so that nodes don't run in lockstep. The schedule doesn't drift. The function may wait,
--- but the next call starts on time even if the previous one hasn't finished.
---
--- ```lua
--- local calls = 0
--- local stop = messages.every(1, function() calls = calls + 1 end, 0.5)
--- events.sleep(3)
--- stop()
--- calls  --> 3
--- ```
---
--- Errors: raises an error if the period is shorter than a microsecond.
---@param period number seconds between calls
---@param f function
---@param delay number? seconds until the first call
---@return function stop cancels any further calls
function M.every(period, f, delay) return core.every(period, f, delay, delay or random()) end

--- Calls a function once after a delay. The function may wait. Until it's called or cancelled, the
--- timer keeps the instance running.
---
--- ```lua
--- local cancel = messages.after(1, function() events.fire("timer", "cancelled") end)
--- messages.after(2, function() events.fire("timer", "expired") end)
--- cancel()
--- events.wait("timer", 3)  --> true, "expired"
--- ```
---
--- Errors: raises an error if the delay is negative, or if you pass arguments for the function.
---@param seconds number
---@param f function
---@param ... nil like `every`, it calls the function without arguments
---@return function cancel does nothing if the timer has already expired or been cancelled
function M.after(seconds, f, ...)
  if type(seconds) ~= "number" or seconds < 0 or seconds ~= seconds then
    error("bad argument #1 to 'after' (a delay of 0 or more seconds expected)", 2)
  elseif type(f) ~= "function" then
    error("bad argument #2 to 'after' (function expected, got " .. type(f) .. ")", 2)
  elseif select("#", ...) > 0 then
    error("bad argument #3 to 'after' (timers pass no arguments; use `function() f(x) end`)", 2)
  end
  local cancel
  cancel = core.every(1, function()
    cancel()
    return f()
  end, seconds)
  return cancel
end

--- Returns this instance as a node value.
---
--- `messages.me().port == job.me.port  --> true`
---
--- Errors: raises an error if the program isn't running in a job.
---@return splay.messages.Node
M.me = core.me

--- Returns the live nodes in this instance's node list, as a new array of node values. If
--- `job.list_type` is "head", the list can include the instance itself. If you pass `count`, the
--- function instead returns a random sample of the other nodes in the list, without the time and
--- memory cost of building the whole list.
---
--- `#messages.nodes()   --> 3`
--- `#messages.nodes(5)  --> 2`
---
--- Errors: raises an error if the program isn't running in a job.
---@param count integer? the maximum number of nodes to return
---@return splay.messages.Node[]
function M.nodes(count) return core.nodes(count, random) end

--- Converts a table with `ip` and `port` fields to a node value. A node value is returned
--- unchanged.
---
--- `messages.node(job.me) == messages.me()  --> true`
--- `tostring(messages.node { ip = "192.0.2.1", port = 7 })  --> "192.0.2.1:7"`
---
--- Errors: raises an error if `ip` is neither an IP address nor "localhost".
---@param node splay.Node|splay.messages.Node
---@return splay.messages.Node
M.node = core.node

--- Makes a value that takes as much room in messages and remote calls as a string of `bytes`
--- letters. Use it for a block or a signature whose real contents don't matter.
---
--- `#messages.sized(96, "signed by 3")  --> 96`
---
--- Errors: raises an error if `bytes` exceeds 16 MiB, or if the value can't be sent or doesn't fit.
--- It needs the bytes that it would take in a message, and 8 more.
---@param bytes integer
---@param value any what the receiver needs to know, such as the block's number
---@return splay.messages.Sized
M.sized = core.sized

local function zeros() return { sent = 0, received = 0, bytes = 0, dropped = 0 } end

--- Returns this instance's message counters, indexed by kind. The counters for an unused kind are
--- all zero. Remote calls appear under kinds such as "urpc.call", which also include the calls made
--- by layers. To avoid counting those twice, `pairs` skips the per-layer counters, such as
--- "chord.urpc.call".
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

--- Returns this instance's reliable links, and starts accepting links from other nodes on its TCP
--- port.
---
--- `messages.reliable().on == messages.on  --> true`
---
--- Errors: raises an error if the port is already in use, for example by a `splay.rpc` server.
---@return splay.messages.Links
function M.reliable()
  local own = base.own()
  if not own.links then
    local links, reason = require "splay.messages.links"()
    own.links = links or error(reason, 2)
  end
  return own.links.public
end

--- Closes the message socket and all links, so that they no longer keep the instance alive.
--- Periodic functions keep running, and the next `send` reopens the socket.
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
