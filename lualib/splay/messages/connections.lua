--- Manages the TCP connections beneath the reliable links of `splay.messages`. A connection carries
--- at most one link in each direction, whichever end has opened it. The wire format is described in
--- docs/reference/wire-formats.md.
---
--- Two nodes share one connection because a node behind NAT can't accept a second one for replies.
--- Closing a link therefore takes a handshake. An exiting instance also has to wait for its peers,
--- since a reply that reaches a closed socket makes the kernel discard that socket's unsent data.
--- Two nodes that dial each other simultaneously may keep both connections.

local core = require "splay.messages_core"
local events, socket = require "splay.events", require "splay.socket"

-- Digits of the longest length, with room for a peer that writes it in another way.
local MAX_LENGTH_DIGITS = 20
local BACKLOG = 4096
-- The first pause before another attempt to reach a peer that has not started. It doubles.
local RETRY_SECONDS, MAX_RETRY_SECONDS = 0.005, 0.25

--- One end of a connection.
---@class splay.messages.Connection
---@field socket any
---@field node splay.messages.Node? the peer, once it is known
---@field link splay.messages.Link? this node's link on the connection
---@field is_duplex boolean? whether the peer's link may use the connection too
---@field number integer? the order in which it was accepted
---@field is_heard boolean? whether the peer has sent anything on it
---@field is_suspect boolean? whether a link to the same peer has broken since it was opened
---@field has_discarded boolean? whether messages have arrived after this node has stopped
---@field is_over boolean?

--- The messages from this node to one peer, from the first one until they are closed or broken.
---@class splay.messages.Link
---@field node splay.messages.Node
---@field connection splay.messages.Connection?
---@field is_connecting boolean?
---@field dialling any the socket of a connection attempt
---@field reason string? why the link has ended
---@field is_idle boolean? whether it is connected, and its thread has nothing to write
---@field is_first boolean? whether it is the first link to the peer during the start of the job
---@field is_written boolean? whether it is closed, and the kernel has all of its bytes
---@field answer string? the peer's answer to that, KEEP or DONE
---@field owes_answer boolean? whether the peer has closed its own link, and waits for an answer

--- The connections of an instance.
---@class splay.messages.Connections
---@field incoming table<splay.messages.Node, splay.messages.Connection> where each peer's link is
---@field open table<integer, splay.messages.Connection> the accepted ones, by number
---@field link_to fun(node: splay.messages.Node): splay.messages.Link?
---@field server any
---@field is_stopped boolean?
local Connections = {}
Connections.__index = Connections

-- CLOSE ends the sender's link. The receiver confirms that it has delivered all messages: with KEEP
-- if its own link still uses the connection, and otherwise with DONE.
local CLOSE, KEEP, DONE = "_close\n", "_keep\n", "_done\n"
Connections.CLOSE, Connections.KEEP, Connections.DONE = CLOSE, KEEP, DONE

-- Returns the next message, or else nil with one of these words or the reason for the end.
local function receive_frame(stream)
  local line = ""
  repeat
    local digit, reason = stream:receive(1)
    if not digit or #line > MAX_LENGTH_DIGITS then return nil, reason or "closed" end
    line = line .. digit
  until digit == "\n"
  if line == CLOSE or line == KEEP or line == DONE then return nil, line end
  local length = tonumber(line:match "^%d+")
  if not length or length > core.max_frame_bytes then return nil, "closed" end
  local message, reason = stream:receive(length)
  return message, reason
end

-- Takes a connection out of use, and tells its link.
local function abandon(self, connection, reason)
  connection.is_over = true
  if self.incoming[connection.node] == connection then self.incoming[connection.node] = nil end
  local link = connection.link
  if link then
    link.reason = link.reason or reason
    events.fire(link)
  end
end

--- Closes a connection.
---@param connection splay.messages.Connection
function Connections:close(connection)
  abandon(self, connection, "closed")
  self.open[connection.number or 0] = nil
  connection.socket:close()
end

-- Handles the end of the peer's link. Returns false if the connection has no further use.
local function end_incoming(self, connection)
  local function open_link()
    return connection.link and not connection.link.answer and connection.link or nil
  end
  -- The handlers of the last messages may reply, and a peer behind NAT can't be dialled for that.
  if not open_link() then events.yield() end
  if self.incoming[connection.node] == connection then self.incoming[connection.node] = nil end
  local link = open_link()
  if link then
    link.owes_answer = not connection.has_discarded
    events.fire(link)
  elseif not connection.has_discarded then
    connection.socket:send(DONE)
  end
  return link ~= nil
end

-- Delivers the peer's messages until the connection ends. Returns the reason.
local function read(self, connection)
  local node, incoming = connection.node, self.incoming
  while true do
    local message, word = receive_frame(connection.socket)
    if not message and word ~= CLOSE and word ~= KEEP and word ~= DONE then return word end
    connection.is_heard = true
    if connection.is_over or (incoming[node] or connection) ~= connection and word ~= DONE then
      return "closed" -- the peer has given up this link, so its messages must not overtake others
    end
    local link = connection.link
    if link and link.is_written and (word == KEEP or word == DONE) then
      link.answer, link.reason = word, link.reason or "closed"
      events.fire(link)
    end
    if word == DONE or word == CLOSE and not end_incoming(self, connection) then return "closed" end
    if word ~= CLOSE then incoming[node] = connection end
    if message and self.is_stopped then
      connection.has_discarded = true
    elseif message then
      core.deliver(node, message)
    end
  end
end

local function read_to_end(self, connection)
  abandon(self, connection, read(self, connection))
  -- Closing interrupts a writer that is blocked. Others close it themselves, and may owe an answer.
  local link = connection.link
  if not link or connection.is_duplex and not link.is_written then self:close(connection) end
end

local function serve(self, connection)
  local greeting = receive_frame(connection.socket)
  local node, is_duplex = core.sender(greeting or "")
  local earlier = self.incoming[node]
  if not node or connection.is_over or earlier and (earlier.number or 0) > connection.number then
    return self:close(connection)
  end
  if earlier then abandon(self, earlier, "closed") end
  if earlier and earlier.link then self:close(earlier) end
  connection.node, connection.is_duplex, connection.is_heard = node, is_duplex, true
  self.incoming[node] = connection
  -- An attempt to dial the same peer may never get through its NAT.
  local link = self.link_to(node)
  if link and link.is_connecting and self:adopt(link) then
    if link.dialling then link.dialling:close() end
    link.dialling = nil
    events.fire(link)
  end
  read_to_end(self, connection)
end

--- Puts a link on the connection over which its peer sends, if there is one.
---@param link splay.messages.Link
---@param is_refused boolean? the peer can't be dialled, so even a suspect connection will do
---@return splay.messages.Connection?
function Connections:adopt(link, is_refused)
  local connection = self.incoming[link.node]
  if link.connection or self.is_stopped then return link.connection end
  local is_free = connection and connection.is_duplex and not connection.link
  if is_free and (is_refused or not connection.is_suspect) then
    connection.link, link.connection = link, connection
    connection.socket:setoption("tcp-nodelay", true)
  end
  return link.connection
end

--- Makes the next link to a peer dial. The peer may not know that the last one has broken, and only
--- a greeting tells it.
---@param node splay.messages.Node
function Connections:suspect(node)
  if self.incoming[node] then self.incoming[node].is_suspect = true end
end

local function greet(self, link, stream)
  local is_duplex = not self.is_stopped
  local connection = { socket = stream, node = link.node, link = link, is_duplex = is_duplex }
  link.connection = connection
  core.carry(stream)
  stream:setoption("tcp-nodelay", true)
  local ok, reason = stream:send(core.greeting(is_duplex, "_link", core.me()))
  if not ok then return nil, reason end
  core.linger(events.thread(function() read_to_end(self, connection) end))
  return connection
end

--- Finds or opens a connection for a link. A peer that refuses it may be about to start.
---@async
---@param link splay.messages.Link
---@return splay.messages.Connection?
---@return string? reason
function Connections:connect(link)
  local pause = RETRY_SECONDS
  link.is_connecting = true
  while not link.reason and not self:adopt(link) do
    local stream, reason = socket.tcp()
    if not stream then return nil, reason end
    local may_start, ok = link.is_first and core.peers_may_start(), nil
    link.dialling = stream
    ok, reason = stream:connect(link.node.ip, link.node.port)
    ok, link.dialling = ok and link.dialling and not link.reason, nil
    if ok then return greet(self, link, stream) end
    stream:close()
    if link.reason or self:adopt(link, true) then break end
    if not may_start or reason ~= "connection refused" then return nil, reason or "closed" end
    events.wait(link, pause)
    pause = math.min(2 * pause, MAX_RETRY_SECONDS)
  end
  return link.connection
end

--- Stops accepting and delivering. Connections stay open for as long as this node's links use them.
function Connections:stop()
  if self.is_stopped then return end
  self.is_stopped = true
  self.server:close()
  for _, connections in ipairs { self.open, self.incoming } do
    for _, connection in pairs(connections) do
      if not connection.link then self:close(connection) end
    end
  end
end

local function accept(self)
  local accepted = 0
  while not self.is_stopped do
    local stream = self.server:accept()
    if stream then
      core.carry(stream)
      accepted = accepted + 1
      local connection = { socket = stream, number = accepted }
      self.open[accepted] = connection
      core.linger(events.thread(function() serve(self, connection) end))
    elseif not self.is_stopped then
      events.sleep(0.1) -- too many sockets are open
    end
  end
end

-- Like `socket.bind`, but a private run keeps other programs from connecting.
local function listen(ip, port)
  local server, reason = socket.tcp()
  if not server then return nil, reason end
  server:setoption("reuseaddr", true)
  local ok
  ok, reason = server:bind(ip, port)
  if ok then
    core.keep_to_members(server)
    ok, reason = server:listen(BACKLOG)
  end
  if ok then return server end
  server:close()
  return nil, reason
end

--- Starts to accept connections on the instance's port.
---
--- `local connections = require "splay.messages.connections"(function() end)`
---@param link_to fun(node: splay.messages.Node): splay.messages.Link?
---@return splay.messages.Connections?
---@return string? reason
return function(link_to)
  local me = core.me()
  local server, reason = listen(me.ip:find ":" and "::" or "0.0.0.0", me.port)
  if not server then
    return nil, ("cannot accept links on port %d: %s"):format(me.port, reason)
  end
  local self = { server = server, incoming = {}, open = {}, link_to = link_to }
  setmetatable(self, Connections)
  core.linger(events.thread(function() accept(self) end))
  return self
end
