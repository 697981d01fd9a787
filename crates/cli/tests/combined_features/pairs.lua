-- Nodes that greet each other, with the features that the arguments name.
require "splay.base"
local groups, measure = require "splay.groups", require "splay.measure"
local messages, signatures = require "splay.messages", require "splay.signatures"
local has = {}
for _, name in ipairs(arg or {}) do has[name] = true end

function leave() end -- a fault calls it

function messages.on.push(from, signature)
  if has.signatures and not signatures.verify(from, "push", signature) then return end
  measure("from", from.position, (groups.of(from)))
  messages.send(from, "reply")
end

function messages.on.reply() events.fire("reply") end

-- The network counts a message when it leaves, so none may wait for a signature at the end.
local function greet()
  if misc.time() - job.started > 2.5 then return end
  messages.broadcast(messages.nodes(2), "push", has.signatures and signatures.sign("push"))
  return events.wait("reply", 0.3)
end

-- Sends a large message to two nodes, and takes it back from one of them.
local function offer_block()
  local links, block = messages.reliable(), ("x"):rep(70000)
  function links.broken() end
  function links.on.block(_, bytes) assert(#bytes == #block) end
  events.sleep(0.9)
  local peers = messages.nodes(2)
  local ticket = links.offer(peers, "block", block)
  assert(not peers[2] or links.withdraw(peers[2], ticket))
end

events.run(function()
  if has.blocks then events.thread(offer_block) end
  if has.links then messages.reliable() end
  local own = groups.of()
  for _, node in ipairs(own and groups.members(own) or {}) do assert(groups.is(own, node)) end
  measure("me", job.position, (groups.of()))
  if has.load then return require("splay.load").open { rate = 4, request = greet } end
  messages.every(0.25, greet)
end)
