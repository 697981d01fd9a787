-- The code of apps/cyclon.lua without a layer: the baseline for the cost of one. It leaves out
-- the probing of silent partners, since the benchmark has none.
require "splay.base"
local messages, partial_view = require "splay.messages", require "splay.partial_view"

local p = { c = 20, l = 8, period = 1, timeout = 2, rejoin = true }
local on, send, me = messages.on, messages.send, messages.me()
local cache = partial_view.new(p.c, messages.nodes(p.c))
local q, offer, waited -- the partner that has not replied yet, the entries for it, and seconds

local function merge(received, replaceable)
  received:remove(me)
  cache:merge(received, replaceable)
end

local function shuffle()
  q = cache:oldest()
  if not q then return end
  cache:remove(q)
  offer, waited = cache:sample(p.l - 1, me), 0
  send(q, "shuffle", offer)
end

function on.shuffle(from, received)
  local sent = cache:sample(p.l)
  send(from, "reply", sent)
  merge(received, sent)
end

function on.reply(from, received)
  merge(received, from == q and offer or nil)
  if p.rejoin and #cache < p.c then merge(partial_view.new(1, { from })) end
  if from == q then q, offer = nil, nil end
end

messages.every(p.period, function()
  cache:grow_older()
  waited = q and waited + p.period
  if q and waited < p.timeout then send(q, "shuffle", offer) else shuffle() end
end)

events.run()
