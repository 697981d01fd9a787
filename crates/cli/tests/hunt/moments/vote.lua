-- Node 1 gives one vote a term, in plain datagrams. The bug: it sends the vote, and then writes
-- it.
require "splay.base"
local socket, journal = require "splay.socket", require "splay.journal"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local won = 0
check.expose(function() return { won = won } end)
check.global("one winner a term", function(nodes)
  local winners = {}
  for _, node in ipairs(nodes) do
    local term = node.state and node.state.won or 0
    if term > 0 and winners[term] then return false, "term " .. term end
    winners[term] = true
  end
  return true
end)

local function vote(udp)
  local disk, records = assert(journal.open("votes"))
  local last = records[#records] or 0
  while true do
    local data, ip, port = udp:receivefrom()
    local term = data and tonumber(data:match("^ask (%d+)"))
    if term and term > last then
      last = term
      if not p.bug then assert(disk:append(term)) end
      udp:sendto("vote " .. term, ip, port)
      if p.bug then assert(disk:append(term)) end
    end
  end
end

events.run(function()
  local udp = assert(socket.udp())
  assert(udp:setsockname("*", job.me.port))
  if job.position == 1 then return vote(udp) end
  events.thread(function()
    while true do won = tonumber((udp:receive() or ""):match("%d+")) or won end
  end)
  while true do
    events.sleep(0.5 + math.random())
    udp:sendto("ask " .. math.floor(misc.time() / 3), job.nodes[1].ip, job.nodes[1].port)
  end
end)
