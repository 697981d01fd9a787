-- Parallel trees, which distribute a file to all nodes and spread the forwarding load among them.
--
-- L. Leonini, E. Riviere, P. Felber, "SPLAY: Distributed Systems Evaluation Made Simple", NSDI
-- 2009, figure 13. The source sends a file's blocks down two binary trees, alternating between
-- them. Each remaining node is an interior node in at most one tree, and forwards each block to its
-- children in parallel. The trees are derived from node positions. Left out: tree repair, storing
-- the file.
--
-- Run:    splay run apps/trees.lua -n 50        (needs the full node list)
-- Parameters: size=256  file size in KiB; at most 30,000 per tree
--             block=16  block size in KiB
--             trees=2   1 or 2
--             limit=60  deadline for delivering the file, in seconds; longer in large jobs
-- Measures: each node's `completion` time in seconds since the first block, and the `first` and
--    `last` of these times. On a testbed, they include clock offsets.
-- Prints: `file correct: 50 nodes, 16 blocks, complete after 0.5 to 0.7 s` or `file wrong: reason`.
--    All nodes then exit.
-- Proves: Every node receives each block once, intact. No node forwards blocks for both trees.
require "splay.base"
local parallel, proof = require "splay.parallel", require "splay.proof"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local total = job.total or #job.nodes
local p = require("splay.cli").parameters {
  size = 256, block = 16, trees = 2, limit = 60 + total / 10,
}
assert(p.trees == 1 or p.trees == 2, "trees must be 1 or 2")
assert(p.size > 0 and p.block > 0, "size and block must be above 0")
assert(p.size <= 30000 * p.trees, "size must be at most 30000 for each tree") -- fits a link's queue
require("splay.check").assume_no("crash restart reset", "no node sends a block again")

-- Protocol ------------------------------------------------------------------------------------

local block_count = math.ceil(p.size / p.block)
local receivers = total - 1 -- the first node is the source
local links = messages.reliable()
local deliver -- gets each block that arrives

local function tree_of(index) return (index - 1) % p.trees + 1 end

-- A tree is a heap of all receivers. The second starts in the middle, at the leaves of the first.
local function children(tree)
  local shift = (tree - 1) * math.floor(receivers / 2)
  if job.position == 1 then return { job.nodes[shift + 2] } end
  local rank, list = (job.position - 2 - shift) % receivers + 1, {}
  for child = 2 * rank, math.min(2 * rank + 1, receivers) do
    list[#list + 1] = job.nodes[(child - 1 + shift) % receivers + 2]
  end
  return list
end

local function forward(index, bytes)
  for _, child in ipairs(children(tree_of(index))) do links.send(child, "block", index, bytes) end
end

function messages.on.block(_, index, bytes)
  forward(index, bytes)
  deliver(index, bytes)
end

function links.broken() end -- the check finds the blocks that are missing

local function send_file(read)
  for index = 1, block_count do forward(index, read(index)) end
end

-- Check ---------------------------------------------------------------------------------------

local received, received_count = {}, 0
local forwarded = {} -- by tree: whether this node has sent a block of it
local sent_at, complete_at, problem

-- Blocks differ, and every node can compute them.
local function content(index)
  local kib = math.min(p.block, p.size - (index - 1) * p.block)
  return ("%16d"):format(index):rep(kib * 64)
end

function deliver(index, bytes)
  if received[index] then problem = "block " .. index .. " twice" end
  if bytes ~= content(index) then problem = "a wrong block " .. index end
  received[index], received_count = true, received_count + 1
  if received_count == block_count then complete_at = misc.time() end
  if children(tree_of(index))[1] then forwarded[tree_of(index)] = true end
  if misc.size(forwarded) > 1 then problem = "children in two trees" end
end

function report() return { complete_at = complete_at, problem = problem } end

local function property()
  if not sent_at then return nil, "nodes do not answer" end
  local summary = ("%d nodes, %d blocks"):format(total, block_count)
  if receivers == 0 then return true, summary end
  -- Calls to all nodes would take bandwidth from the blocks, so one node has to be complete first.
  local leaf = rpc.call(job.nodes[total], "report")
  if not (leaf and leaf.complete_at) then return nil, ("node %d lacks blocks"):format(total) end
  local reports, times = parallel.ask(rpc, job.nodes, "report"), {}
  for position = 2, total do
    local node = reports[position] or {}
    if node.problem then return nil, ("node %d has %s"):format(position, node.problem) end
    if not node.complete_at then return nil, ("node %d lacks blocks"):format(position) end
    times[#times + 1] = node.complete_at - sent_at
  end
  table.sort(times)
  local measure = require "splay.measure"
  for _, time in ipairs(times) do measure("completion", time) end
  measure("first", times[1])
  measure("last", times[#times])
  return true, ("%s, complete after %.1f to %.1f s"):format(summary, times[1], times[#times])
end

-- Picture -------------------------------------------------------------------------------------

view = {
  status = function() return (job.position == 1 or complete_at) and "complete" or "waiting" end,
  state = function() return { blocks = received_count } end,
}

events.run(function()
  assert(rpc.server(job.me.port))
  events.thread(function()
    proof.judge { what = "file", rpc = rpc, property = property, limit = p.limit }
  end)
  if job.position > 1 then return end
  repeat events.sleep(0.5) until proof.alive(rpc) -- a link to a closed port would lose its blocks
  sent_at = misc.time()
  send_file(content)
end)
