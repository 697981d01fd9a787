-- Floods one block over a circulant graph of degree 8, once its connections are open.
require "splay.base"
local events, measure, misc = require "splay.events", require "splay.measure", require "splay.misc"
local messages = require "splay.messages"
local size = require("splay.cli").parameters { size = 1000000 }.size

local OFFSETS, START_SECONDS = { 1, 7, 31, 97 }, 3
local links, published_at = messages.reliable(), misc.time() + START_SECONDS
---@type splay.messages.Node[], boolean
local neighbours, has_block = {}, false

---@param sender splay.messages.Node?
---@param block string
local function relay(sender, block)
  if has_block then return end
  has_block = true
  if sender then measure("arrival", misc.time() - published_at) end
  for _, neighbour in ipairs(neighbours) do
    if neighbour ~= sender then links.send(neighbour, "block", block) end
  end
end

links.on.block = relay
function links.on.hello(sender) table.insert(neighbours, sender) end

---@async
events.run(function()
  events.sleep(1)
  for index, offset in ipairs(OFFSETS) do
    neighbours[index] = messages.node(job.nodes[(job.position + offset - 1) % job.total + 1])
    links.send(neighbours[index], "hello")
  end
  events.sleep(START_SECONDS - 1)
  if job.position == 1 then relay(nil, ("x"):rep(size)) end
end)
