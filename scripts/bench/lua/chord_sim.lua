-- Chord as a load for the simulator: datagrams that are forwarded and answered directly, fixed
-- periods, a steady rate of lookups. apps/chord.lua has the protocol in a readable form.
--
-- Most nodes only forward a lookup, { id, ip, port, tag, "?" and the key } with its requester,
-- unchanged: they read the key, three bytes at a fixed place. The key is at the end because LuaJIT
-- hashes a few bytes of a string, with the last ones; equal ones would cause collisions. The state
-- of a node is in local variables of the receiving loop, which are fast.
--
-- Run:    splay sim chord_sim.lua -n 10000 --list-type head --list-size 1 --for 1200s
-- Prints: once, on the first node, after `duration` seconds: the number of nodes that a message
--    along the successors has visited, and the sums of their counters. Then all nodes end.
require "splay.base"
local benc = require "splay.benc"
local dht = require "splay.dht"
local socket = require "splay.socket"

local p = require("splay.cli").parameters {
  stabilize = 20, -- seconds between two rounds of stabilization
  fingers = 120, -- seconds between two repairs of a finger
  check = 120, -- seconds between two looks at the predecessor
  lookup = 10, -- seconds between two lookups of a node; the others are multiples of it
  join = 100, -- seconds over which nodes join
  duration = 1000, -- seconds until the first node takes stock
}

local BITS = 24 -- of an identifier
local QUESTION = ("?"):byte()

-- The end of a lookup: "?" and the three bytes of a key.
local function about(key)
  local low = key % 65536
  return string.char(QUESTION, (key - low) / 65536, (low - low % 256) / 256, low % 256)
end

events.run(function()
  local encode, decode, byte, frexp = benc.encode, benc.decode, string.byte, math.frexp
  local question, ring = QUESTION, 2 ^ BITS
  local id, ip, port = dht.id(job.me, BITS), job.me.ip, job.me.port
  local self = { id, ip, port }

  local successor, gap -- and the distance to it
  local predecessor, behind, silent = nil, 0, false -- the distance from it; it owes a "pong"
  -- The routing table. From [6 * i] on the first node known at a distance of 2^(i-1) to
  -- 1.5 * 2^(i-1), from [6 * i + 3] on the first one from there to 2^i: its distance
  -- (that of the whole ring if none is known), ip and port. At [0] the successor.
  local way, last = {}, 6 * BITS + 3
  for i = 0, last, 3 do way[i], way[i + 1], way[i + 2] = ring, false, false end
  local sent, forwarded, asked, answered = 0, 0, 0, 0

  local udp = assert(socket.udp())
  assert(udp:setsockname("*", port))
  local sendto, receive = udp.sendto, udp.receive

  local function send(node, message)
    sent = sent + 1
    sendto(udp, encode(message), node[2], node[3])
  end

  local function learn(node)
    local distance = (node[1] - id) % ring
    if distance == 0 then return end
    local part, i = frexp(distance)
    i = part < 0.75 and 6 * i or 6 * i + 3
    if distance < way[i] then way[i], way[i + 1], way[i + 2] = distance, node[2], node[3] end
  end

  local function follow(node)
    successor, gap = node, (node[1] - id) % ring
    if gap == 0 then gap = ring end
    way[0], way[1], way[2] = gap, node[2], node[3]
    learn(node)
  end

  local function look_up(key, tag)
    local distance = (key - id) % ring
    if distance <= gap then
      if tag == "lookup" then answered = answered + 1 end
      return
    end
    local part, i = frexp(distance)
    i = part < 0.75 and 6 * i or 6 * i + 3
    while way[i] >= distance do i = i - 3 end
    sent = sent + 1
    sendto(udp, encode { id, ip, port, tag, about(key) }, way[i + 1], way[i + 2])
  end

  -- The periodic tasks of a node.
  events.thread(function()
    local random, sleep, period = math.random, events.sleep, p.lookup
    if job.position == 1 then
      follow(self)
    else
      local first = { 0, job.nodes[1].ip, job.nodes[1].port }
      sleep(p.join * (job.position - 1 + random()) / job.total)
      repeat
        send(first, { id, ip, port, "join", about(id) })
        sleep(5)
      until successor
    end
    local stabilize, fingers, check = p.stabilize / period, p.fingers / period, p.check / period
    local finger = BITS
    sleep(random() * period)
    for round = random(check * fingers), math.huge do
      asked = asked + 1
      look_up(random(0, ring - 1), "lookup")
      if round % stabilize == 0 then send(successor, { "stabilize", self }) end
      if round % fingers == 0 then
        -- Lookups repair the far entries. The near ones are repaired from the successor on.
        if finger == BITS then finger = select(2, frexp(gap)) end
        look_up((id + 2 ^ finger) % ring, "finger")
        finger = finger + 1
      end
      if round % check == 0 then
        if silent then predecessor, behind = nil, 0 end
        silent = predecessor ~= nil
        if predecessor then send(predecessor, { "ping", self }) end
      end
      sleep(period)
    end
  end)

  -- walk, nodes met, laps, sums of sent, asked, answered, forwarded
  local function walk(m)
    if m[2] > 0 and job.position == 1 then
      local ok = m[2] == job.total and m[3] == 1
      print(("ring %s: %d of %d nodes in %d laps"):format(ok and "correct" or "wrong",
        m[2], job.total, m[3]))
      print(("%.1f messages a node, %.1f lookups a node, %.2f%% answered, %.1f%% of messages "
        .. "passed on"):format(m[4] / m[2], m[5] / m[2], m[6] / m[5] * 100, m[7] / m[4] * 100))
      send(successor, { "bye" })
      return events.thread(function() os.exit(ok and 0 or 1) end)
    end
    if m[2] > job.total then return end
    m[2], m[4], m[5] = m[2] + 1, m[4] + sent, m[5] + asked
    m[6], m[7] = m[6] + answered, m[7] + forwarded
    if successor[1] <= id then m[3] = m[3] + 1 end
    send(successor, m)
  end

  if job.position == 1 then
    events.thread(function()
      events.sleep(p.duration)
      walk { "walk", 0, 0, 0, 0, 0, 0 }
    end)
  end

  while true do
    local data = receive(udp)
    local to, answer
    local mark, a, b, c = byte(data, -5, -2)
    if mark == question then
      local distance = (a * 65536 + b * 256 + c - id) % ring
      if not successor then -- not a part of the ring yet
      elseif distance > gap and ring - distance >= behind then
        -- The closest known node before the key.
        local part, i = frexp(distance)
        i = part < 0.75 and 6 * i or 6 * i + 3
        while way[i] >= distance do i = i - 3 end
        sent, forwarded = sent + 1, forwarded + 1
        sendto(udp, data, way[i + 1], way[i + 2])
      else
        local m, mine = decode(data), distance == 0 or distance > gap
        to, answer = m, { "found", mine and self or successor, m[4] }
      end
    else
      local m = decode(data)
      local kind, node = m[1], m[2]
      if kind == "found" then
        if successor then learn(node) end
        if m[3] == "lookup" then
          answered = answered + 1
        elseif m[3] == "join" and node[1] == id then
          id = math.random(0, ring - 1) -- its own is taken
          self[1] = id
        elseif m[3] == "join" and not successor then
          follow(node)
          to, answer = node, { "join", self }
        end
      elseif kind == "stabilize" then
        to, answer = node, { "before", predecessor or self }
      elseif kind == "before" then
        if node[1] ~= id and (node[1] - id) % ring < gap then follow(node) end
        to, answer = successor, { "notify", self }
      elseif kind == "notify" then
        local distance = (id - node[1]) % ring
        if distance > 0 and (distance < behind or not predecessor) then
          predecessor, behind = node, distance
        end
      elseif kind == "ping" then
        to, answer = node, { "pong" }
      elseif kind == "pong" then
        silent = false
      elseif kind == "join" then
        -- A new predecessor: it gets the fingers of this node and its successor.
        local known, before = {}, predecessor or self
        for i = 6, last, 3 do
          if way[i] < ring then
            known[#known + 1] = { (id + way[i]) % ring, way[i + 1], way[i + 2] }
          end
        end
        local distance = (id - node[1]) % ring
        if distance < behind or not predecessor then predecessor, behind = node, distance end
        to, answer = node, { "welcome", before, known }
      elseif kind == "welcome" then
        for _, other in ipairs(m[3]) do learn(other) end
        if node[1] ~= id and (node[1] - id) % ring < gap then
          -- Another new node has joined between this one and its successor.
          follow(node)
          to, answer = node, { "join", self }
        elseif not predecessor then
          predecessor, behind = node, (id - node[1]) % ring
          to, answer = node, { "follow", self }
        end
      elseif kind == "follow" then
        if (node[1] - id) % ring < gap then follow(node) else learn(node) end
      elseif kind == "walk" then
        walk(m)
      elseif kind == "bye" and job.position > 1 then
        to, answer = successor, { "bye" }
        events.thread(function() os.exit(0) end)
      end
    end
    if answer then
      sent = sent + 1
      sendto(udp, encode(answer), to[2], to[3])
    end
  end
end)
