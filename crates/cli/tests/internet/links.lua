-- Nodes send numbered messages, reply, withdraw and close at random. Receivers check the order and
-- the bytes. Each node prints what happens, so that the test can account for every message.
require "splay.base"
local messages = require "splay.messages"
local links, all, life = messages.reliable(), messages.nodes(), ("%.0f"):format(misc.time() * 1e3)
local count, last, closes_at = 0, {}, job.started + tonumber(arg[1])

local function body(number, size) return ("%08d"):format(number):rep(size / 8) end

local function send(node)
  local size = ({ 0, 0, 0, 800, 40000, 400000 })[math.random(6)]
  count = count + 1
  local number = count
  local ticket = links.offer({ node }, "data", life, number, body(number, size), size)
  if math.random(8) == 1 and links.withdraw(node, ticket) then return end
  print("sent", job.position, node.position, life .. "/" .. number)
  if math.random(3) == 1 then links.close(node) end
end

function links.on.data(from, born, number, bytes, size)
  local before = last[from] or { born = "", number = 0 }
  assert(born > before.born or born == before.born and number > before.number, "out of order")
  assert(bytes == body(number, size), "changed bytes")
  last[from] = { born = born, number = number }
  print("got", from.position, job.position, born .. "/" .. number)
  if math.random(3) == 1 and misc.time() < closes_at then send(from) end
end

function links.broken(node) print("broken", job.position, node.position, life) end

events.run(function()
  events.sleep(0.3)
  while misc.time() < closes_at do
    send(all[math.random(#all)])
    -- Pauses on a grid make the actions of different nodes coincide.
    events.sleep(0.01 * math.random(0, 8))
  end
  events.sleep(tonumber(arg[2]))
  print("done", job.position, 0, life)
  events.sleep(0.5)
  events.exit()
end)
