--- Implements the reliable links of `splay.messages`: a queue for each receiver, and a thread that
--- writes it to a connection of `splay.messages.connections`. That thread has to wait for the CPU
--- like any other, so an idle link is written to as soon as the sender waits or finishes.
---@methods-of splay.messages

local core, listen = require "splay.messages_core", require "splay.messages.connections"
local events = require "splay.events"
local now, warn = require("splay.misc_core").now, require("splay.layer_core").warn
local run_next = core.run_next

-- The default for `max_queued_bytes`.
local MAX_QUEUED_BYTES = 8 * core.max_frame_bytes
-- Time for a silent receiver to end a closed link. If its machine is gone, TCP would never tell.
local CLOSE_SECONDS = 60
-- The part of a grace time in which links may write. `broken` gets the rest.
local WRITING_FRACTION = 0.9

-- By number: the links that have not ended, and the functions that close all links of a listener.
local live, closers, is_ending = {}, {}, false
local numbers = 0 -- of these, and of tickets

local function next_number()
  numbers = numbers + 1
  return numbers
end

local function abort(link, reason)
  link.reason = link.reason or reason
  local stream = link.dialling or link.connection and not link.answer and link.connection.socket
  if stream then stream:close() end
  events.fire(link)
end

local function await_links(seconds)
  local deadline = now() + seconds
  while next(live) and events.wait(live, math.max(deadline - now(), 0)) do end
end

-- Runs after the program has ended in order. Each link writes its messages, or breaks. It then
-- waits until they arrive, as the kernel drops unsent bytes if others reach the closed socket.
local function finish(seconds)
  seconds, is_ending = seconds or CLOSE_SECONDS, true
  for _, close in pairs(closers) do close() end
  await_links(WRITING_FRACTION * seconds)
  for _, link in pairs(live) do abort(link, "timeout") end
  await_links((1 - WRITING_FRACTION) * seconds)
end

core.linger(function() return next(live) and finish end)

-- Ends a link whose messages are written, and waits until the peer has them.
local function close_link(connections, link, stream)
  local is_asking = link.connection.is_duplex and not connections.is_stopped
  if is_asking then
    local ok, reason = stream:send(connections.CLOSE)
    if not ok then return reason end
  elseif is_ending and core.is_acknowledged(stream) then
    link.reason = "closed"
  else
    stream:shutdown "send"
  end
  link.is_written = true
  local received, deadline = stream:getstats(), now() + CLOSE_SECONDS
  while true do
    if link.owes_answer and is_asking then stream:send(connections.DONE) end
    link.owes_answer = false
    if link.reason then break end
    if now() < deadline then
      events.wait(link, deadline - now() + 0.001)
    elseif stream:getstats() > received then -- the answer can be behind the peer's own messages
      received, deadline = stream:getstats(), now() + CLOSE_SECONDS
    else
      return "timeout"
    end
  end
  -- A peer that has never spoken can also answer by closing. If it closed before everything had
  -- reached it, that was no answer.
  local needs_answer = is_asking and (link.connection.is_heard or not core.is_acknowledged(stream))
  link.is_delivered = link.answer ~= nil or not needs_answer and link.reason == "closed"
end

-- Removes a message from the queue. The negative indices have the tickets.
local function dequeue(link, index, fate)
  local frame = link.queue[index]
  link.queue[index], link.queue[-index] = nil, nil
  if frame then link.bytes = link.bytes - core.count_frame(link.node, frame, fate) end
  return frame
end

-- Writes the queue of a link until the link ends. Returns the reason, unless the link has one.
local function write(connections, link, stream)
  while not link.reason do
    local frame, sent
    link.is_idle = false
    if link.begun then
      frame, sent, link.begun = link.begun, link.sent, nil
      if link.failure ~= "full" then return link.failure end
    elseif link.owes_answer then
      frame, link.owes_answer = connections.KEEP, false
    elseif link.first <= link.last then
      frame, link.first = dequeue(link, link.first, "written"), link.first + 1
    else
      link.has_unsent = false
      if link.closing then return close_link(connections, link, stream) end
      link.is_idle = true
      events.wait(link)
    end
    if frame then
      local ok, reason = core.write(stream, frame, sent)
      if not ok then return reason end
    end
  end
end

-- Writes as much as fits, and leaves the rest to the link's thread.
local function write_without_waiting(link)
  while link.is_idle and not link.reason and not link.owes_answer do
    link.has_unsent = link.first <= link.last
    if not link.has_unsent then return end
    local frame = dequeue(link, link.first, "written")
    link.first = link.first + 1
    if frame then
      local ok, failure, sent = core.write(link.connection.socket, frame, false)
      if not ok then
        link.is_idle, link.begun, link.failure, link.sent = false, frame, failure, sent
        events.fire(link)
      end
    end
  end
end

-- The idle links on which the running thread has sent messages.
local pending = {}

local function write_pending()
  local links = pending
  pending = {}
  for _, link in ipairs(links) do write_without_waiting(link) end
end

-- Connects a link and writes its messages. Returns the reason why it has ended.
local function run(connections, link)
  local connection, reason = connections:connect(link)
  if connection then
    reason = write(connections, link, connection.socket)
    -- The peer's last messages may still be unread.
    while reason == "closed" and connection.is_duplex and not link.reason do events.wait(link) end
  end
  reason, connection = link.reason or reason, link.connection
  if connection then
    connection.link = nil
    if connection.is_over or connections.is_stopped or link.answer ~= connections.KEEP then
      connections:close(connection)
    end
    if not link.is_delivered then connections:suspect(link.node) end
  end
  return reason
end

--- Opens the links of an instance.
---
--- `local links = require "splay.messages.links"()`
---@return { public: splay.messages.Links, close: function, of_layers: table[] }? links
---@return string? reason
return function()
  -- By node: its link, which is the successor of a closed one until that has ended.
  local outgoing = {}
  local connections, reason = listen(function(node) return outgoing[node] end)
  if not connections then return nil, reason end
  local tried = {} -- the nodes that have had a link during the start of the job
  local of_layers = {} -- the tables in which layers have their own `broken`
  local is_closed = false

  --- Reliable links deliver each message exactly once, and preserve message order between any two
  --- nodes. If a link can't keep this guarantee, it breaks, and the next message opens a new one.
  ---
  --- ```lua
  --- local links = messages.reliable()
  --- function links.on.step(_, n) events.fire("step", n) end
  --- links.send(messages.me(), "step", 1)
  --- events.wait("step", 1)  --> true, 1
  --- ```
  ---@class splay.messages.Links
  ---@field send fun(node: splay.messages.Node|splay.Node, kind: string, ...: any) works like
  --- `messages.send`, but for messages of up to 16 MiB
  ---@field broadcast fun(nodes: (splay.messages.Node|splay.Node)[], kind: string, ...: any) works
  --- like `messages.broadcast`, but for messages of up to 16 MiB
  ---@field offer fun(nodes: (splay.messages.Node|splay.Node)[], kind: string, ...: any): integer
  --- works like `broadcast`, and returns a ticket for `withdraw`
  ---@field withdraw fun(node: splay.messages.Node|splay.Node, ticket: integer): boolean removes a
  --- message from the send queue for `node`, so it counts as neither sent nor dropped. Returns
  --- false if the link has already begun to write the message. TCP's send buffer can hold several
  --- megabytes, so in practice the message has to be stuck behind a large one, or its link must
  --- still be connecting
  ---@field close fun(node: splay.messages.Node|splay.Node) closes the link to a node once its
  --- queued messages have been sent. This doesn't count as a broken link
  ---@field on table<string, fun(from: splay.messages.Node, ...: any)> the same table
  --- as `messages.on`
  ---@field broken nil|fun(node: splay.messages.Node, reason: string) an optional callback, called
  --- when the link to a node breaks and messages to that node may have been lost. It runs in its
  --- own thread
  ---@field max_queued_bytes integer how many bytes may wait for one node; 128 MiB by default.
  --- Beyond that, the link breaks instead of filling the memory, and the run prints a warning
  local Links = { on = core.handlers(), max_queued_bytes = MAX_QUEUED_BYTES }

  local function start(link)
    link.earlier = nil
    -- It adopts the connection before the peer can close it.
    link.is_idle = connections:adopt(link) ~= nil
    core.linger(events.thread(function()
      local why = run(connections, link)
      live[link.number] = nil
      if is_ending then events.fire(live) end
      for index = link.first, link.last do dequeue(link, index, "dropped") end
      if outgoing[link.node] == link then outgoing[link.node] = nil end
      if link.successor then start(link.successor) end
      if link.is_delivered or is_ending and not link.has_unsent then return end
      local is_handled = false
      for _, links in ipairs(of_layers) do
        if links.broken then
          is_handled = true
          events.thread(function() return links.broken and links.broken(link.node, why) end)
        end
      end
      if Links.broken then return Links.broken(link.node, why) end
      if is_handled or is_closed and of_layers[1] then return end
      core.warn("the link to " .. link.node .. " broke: " .. why .. "; set `broken` to handle that")
    end))
  end

  local function enqueue(node, frame, ticket)
    local link = outgoing[node]
    if not link or link.closing or link.reason then
      local earlier = link
      link = { node = node, number = next_number(), queue = {}, first = 1, last = 0, bytes = 0 }
      outgoing[node], live[link.number], link.earlier = link, link, earlier
      if core.peers_may_start() then link.is_first, tried[node] = not tried[node], true end
      if earlier then earlier.successor = link else start(link) end
    end
    local bytes, is_charged = core.count_frame(node, frame)
    link.last, link.bytes = link.last + 1, link.bytes + bytes
    link.queue[link.last], link.queue[-link.last], link.has_unsent = frame, ticket, true
    if link.bytes > Links.max_queued_bytes then
      warn(("a reliable link broke and dropped its messages, because more than "
        .. "%.3g MiB were queued for one node; raise `messages.reliable().max_queued_bytes`")
        :format(Links.max_queued_bytes / 2 ^ 20))
      abort(link, "the receiver is too slow")
    elseif is_charged then
      write_without_waiting(link) -- it leaves after its own cost, not after the thread's last one
    elseif link.is_idle then
      if not pending[1] then run_next(write_pending) end
      pending[#pending + 1] = link
    end
  end

  -- Raises the error of a native function at the line of the program.
  local function check(name, ok, result)
    return ok and result or error((result:gsub("to '%?'", "to '" .. name .. "'")), 3)
  end

  -- Checks a function's first argument. Layers are called with a colon, so it's an easy slip here.
  local function check_receivers(name, convert, receivers)
    if rawequal(receivers, Links) then
      error(("call `%s` with a dot, not a colon: `links.%s(...)`"):format(name, name), 3)
    end
    return check(name, pcall(convert, receivers))
  end

  Links.send = function(node, kind, ...)
    node = check_receivers("send", core.node, node)
    enqueue(node, check("send", pcall(core.frame, nil, kind, ...)))
  end

  Links.broadcast = function(nodes, kind, ...)
    local receivers = check_receivers("broadcast", core.values, nodes)
    local frame = check("broadcast", pcall(core.frame, nil, kind, ...))
    for _, node in ipairs(receivers) do enqueue(node, frame) end
  end

  Links.offer = function(nodes, kind, ...)
    local receivers = check_receivers("offer", core.values, nodes)
    local frame, ticket = check("offer", pcall(core.frame, nil, kind, ...)), next_number()
    for _, node in ipairs(receivers) do enqueue(node, frame, ticket) end
    return ticket
  end

  Links.withdraw = function(node, ticket)
    local link = outgoing[check_receivers("withdraw", core.node, node)]
    if type(ticket) ~= "number" then
      error("bad argument #2 to 'withdraw' (ticket expected, got " .. type(ticket) .. ")", 2)
    end
    while link do
      for index = link.last, link.first, -1 do
        if link.queue[-index] == ticket then return dequeue(link, index, "withdrawn") ~= nil end
      end
      link = link.earlier
    end
    return false
  end

  Links.close = function(node)
    local link = outgoing[check_receivers("close", core.node, node)]
    if link then
      link.closing = true
      events.fire(link)
    end
  end

  local number = next_number()
  closers[number] = function()
    connections:stop()
    for node in pairs(outgoing) do Links.close(node) end
  end

  local function close()
    is_closed = true
    if closers[number] then closers[number]() end
    closers[number] = nil
  end

  return { public = Links, close = close, of_layers = of_layers }
end
