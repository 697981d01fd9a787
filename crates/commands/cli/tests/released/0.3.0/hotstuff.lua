-- HotStuff, in which 3f + 1 replicas agree on a chain of blocks with a linear number of messages.
--
-- M. Yin, D. Malkhi, M. K. Reiter, G. Golan Gueta, I. Abraham, "HotStuff: BFT Consensus with
-- Linearity and Responsiveness", PODC 2019. The program implements chained HotStuff with the rules
-- of algorithm 4. Votes go to the next leader. A quorum certificate (QC) is a list of n - f
-- signatures, not a threshold signature. The parent of a block is the block that its QC certifies.
-- Skipped views have no blank blocks, so a commit takes three consecutive views. The paper leaves
-- the pacemaker open: here a leader stays for several views, and replicas synchronize views as in
-- PBFT. Added: replicas fetch the blocks that they lack. Left out: removal of old blocks, recovery.
-- This file orders the requests. The state machine is in `pbft/service.lua`, and the clients and
-- checks are in `pbft/experiment.lua`.
--
-- Run:    splay run apps/hotstuff.lua -n 4        (a head list of all nodes)
--    or:  splay hunt apps/hotstuff.lua -n 4 --twins 1
-- Parameters: replicas=7    the first N nodes are replicas, or the group `replicas`. All nodes are
--                           clients
--             timeout=1     seconds until a client repeats a request, or a replica leaves a view
--             turn=8        views of one leader; with fewer than 4, one crash can stop all commits
--             batch=100     requests in a block, at most
--             linear=true   false: replicas send their votes to all, as in PBFT
--             requests=3    requests of each client; in a hunt, clients send until the faults end
--             think=2       mean seconds before each request
--             crash=0       number of replicas that crash, at most f: the first leaders
--             clients=0     no check: this many clients send without a pause. They run on the
--                           nodes that are no replicas, if there are any
--             stay          keep running after the verdict
-- Measures: the requests in the `batch` of each block that replica 1 commits. With `clients`, the
--    `latency` of each request in seconds.
-- Prints: `log correct: 4 nodes, 4 replicas, 12 requests, view 40` or `log wrong: reason`. Then all
--    nodes end.
-- Proves: Correct replicas commit the same blocks with requests, in the same order. Each request is
--    executed once and has its own result. All replicas end in the same state.
require "splay.base"
local cli = require "splay.cli"
local messages = require "splay.messages"
local signatures = require "splay.signatures"
local service = require "pbft.service"
local experiment = require "pbft.experiment"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local p = cli.parameters {
  replicas = 7, timeout = 1, turn = 8, batch = 100, linear = true,
  requests = 3, think = 2, crash = 0, clients = 0, stay = false,
}
service.configure(p.replicas)
local me, n, f = job.position, service.n, service.f
local quorum = n - f
local on = me <= n and messages.on or {} -- a client has none of the handlers below

-- Blocks --------------------------------------------------------------------------------------

-- A block has a `view`, a `batch` of requests, the QC of its parent in `justify`, and the leader's
-- `signature`. Each replica adds the `digest`, the `parent`, and the number of `batches` up to the
-- block that are not empty.
-- A QC has the `view` and the `digest` of a block, and `votes`: signatures by replica.
local genesis = { view = 0, batches = 0, digest = "genesis" }
genesis.parent = genesis
local blocks = { [genesis.digest] = genesis } -- by digest; each has all its ancestors

local high_qc = { view = 0, digest = genesis.digest, votes = {} }
local voted_view = 0
local locked, executed = genesis, genesis
local newest = genesis -- the block with the highest view
local decisive = genesis -- the block whose QC committed `executed`

local function leader_of(view) return (math.floor(view / p.turn) + 1) % n + 1 end

local function digest_of(view, justify, batch)
  return service.digest { view, justify.digest, batch }
end

-- The arguments of a block's proposal.
local function proposal_of(block) return block.view, block.batch, block.justify, block.signature end

-- A block and its ancestors above a view, the newest first.
local function branch(block, above_view)
  local list = {}
  while block.view > above_view do list[#list + 1], block = block, block.parent end
  return list
end

local function extends(block, ancestor)
  while block.view > ancestor.view do block = block.parent end
  return block == ancestor
end

local function is_valid_qc(qc)
  if qc.view == 0 then return qc.digest == genesis.digest end
  return misc.equal(qc, high_qc)
    or service.is_certificate(qc.votes, quorum, { "vote", qc.view, qc.digest })
end

-- Pacemaker (section 6) -----------------------------------------------------------------------

local view = 1
local asked_views = {} -- by replica: the view of its latest new-view message
local announcement -- the latest own new-view message
local patience = p.timeout -- doubles with each timeout, until a commit
local propose, leave_view

local timer = service.timer(function()
  patience = 2 * patience
  leave_view((math.floor(view / p.turn) + 1) * p.turn)
end)

local function has_quorum_in_view()
  return high_qc.view == view - 1 or service.view_of(quorum, asked_views) >= view
end

-- A replica that is alone in a view starts no timer, so it cannot run away from the others.
local function beat()
  if not (service.oldest_pending() and has_quorum_in_view()) then return timer.stop() end
  if not timer.is_running then timer.start(patience) end
  if leader_of(view) == me then events.thread(propose) end
end

local function update_high_qc(qc)
  if qc.view > high_qc.view then high_qc = qc end
  if qc.view < view then return end
  view = qc.view + 1
  timer.stop()
end

function leave_view(next_view)
  view = next_view
  timer.stop()
  local signature = signatures.sign { "new_view", next_view }
  if view ~= next_view then return end
  asked_views[me], announcement = view, { "new_view", view, high_qc, signature }
  local leader = leader_of(view)
  if leader ~= me then messages.send(service.replicas[leader], unpack(announcement)) end
  beat()
end

function on.new_view(from, asked_view, qc, signature)
  local replica = from.position
  if asked_view <= (asked_views[replica] or 0) then return end
  if not service.is_signed(replica, { "new_view", asked_view }, signature) then return end
  if qc.view > high_qc.view and not is_valid_qc(qc) then return end
  asked_views[replica] = math.max(asked_view, asked_views[replica] or 0)
  update_high_qc(qc)
  local joined_view = service.view_of(f + 1, asked_views)
  if joined_view > view then leave_view(joined_view) else beat() end
end

function on.request(_, request)
  if service.receive(view, request) then beat() end
end

-- Safety (algorithm 4) ------------------------------------------------------------------------

local votes = {} -- of a leader, by view: the `signatures` by digest and replica

local function count_vote(replica, block_view, digest, signature)
  if block_view <= high_qc.view then return end
  votes[block_view] = votes[block_view] or {}
  local of_block = votes[block_view][digest] or {}
  votes[block_view][digest], of_block[replica] = of_block, signature
  if misc.size(of_block) < quorum then return end
  votes[block_view] = nil
  update_high_qc { view = block_view, digest = digest, votes = of_block }
  beat()
end

function on.vote(from, block_view, digest, signature)
  if block_view <= high_qc.view then return end
  if service.is_signed(from.position, { "vote", block_view, digest }, signature) then
    count_vote(from.position, block_view, digest, signature)
  end
end

local function vote(block)
  local is_safe = extends(block, locked) or block.justify.view > locked.view
  -- Without the last condition, a leader could use up all views with one proposal.
  if not (is_safe and block.view > voted_view and block.view <= view) then return end
  voted_view = block.view
  local signature = signatures.sign { "vote", block.view, block.digest }
  local leader = leader_of(block.view + 1)
  if leader == me then count_vote(me, block.view, block.digest, signature) end
  if not p.linear then
    messages.broadcast(service.others, "vote", block.view, block.digest, signature)
  elseif leader ~= me then
    messages.send(service.replicas[leader], "vote", block.view, block.digest, signature)
  end
end

local function commit(block)
  local new_blocks = branch(block, executed.view)
  for i = #new_blocks, 1, -1 do
    executed = new_blocks[i]
    local batch = executed.batch
    -- The digest of a later batch covers the empty blocks, so the check needs none of them.
    experiment.saw_commit(batch, #batch > 0 and executed.batches, executed.digest)
    service.execute(view, batch)
  end
  patience = p.timeout
end

-- The paper's b'', b' and b are `prepared`, `precommitted` and `decided`.
local function update(block)
  local prepared = block.parent
  local precommitted = prepared.parent
  local decided = precommitted.parent
  update_high_qc(block.justify)
  if precommitted.view > locked.view then locked = precommitted end
  local is_consecutive = prepared.view == decided.view + 2
  if is_consecutive and decided.view > executed.view then
    decisive = block
    commit(decided)
  end
end

-- Proposals -----------------------------------------------------------------------------------

local function store(block)
  if blocks[block.digest] then return end
  block.batches = block.parent.batches + math.min(#block.batch, 1)
  blocks[block.digest] = block
  if block.view > newest.view then newest = block end
  update(block)
  beat()
end

local proposed_view = 0

-- A leader proposes while a request is pending, so empty blocks follow until that is committed.
function propose()
  local parent = blocks[high_qc.digest]
  local is_ready = leader_of(view) == me and has_quorum_in_view() and parent
  if not is_ready or proposed_view >= view then return end
  proposed_view = view
  local in_progress = {}
  for i, ancestor in ipairs(branch(parent, executed.view)) do in_progress[i] = ancestor.batch end
  local batch = service.next_batch(p.batch, in_progress)
  local block = { view = view, batch = batch, justify = high_qc, parent = parent }
  block.digest = digest_of(view, high_qc, batch)
  block.signature = signatures.sign { "proposal", block.digest }
  messages.broadcast(service.others, "proposal", proposal_of(block))
  store(block)
  vote(block)
end

-- Verifies and stores a proposal. Returns its block if that is new and valid.
local function receive(block_view, batch, justify, signature)
  local digest, parent = digest_of(block_view, justify, batch), blocks[justify.digest]
  if blocks[digest] or not parent or parent.view >= block_view then return nil end
  local is_valid = service.is_signed(leader_of(block_view), { "proposal", digest }, signature)
    and is_valid_qc(justify)
    and service.admit_batch(batch)
  if not is_valid then return nil end
  store {
    view = block_view, batch = batch, justify = justify, signature = signature,
    digest = digest, parent = parent,
  }
  return blocks[digest]
end

-- A block can arrive while its parent is being verified, so these handlers take turns.
local function in_turn(handler) events.synchronize(handler, nil, "blocks") end

function on.proposal(from, block_view, batch, justify, signature)
  in_turn(function()
    if not blocks[justify.digest] then
      return messages.send(from, "fetch", digest_of(block_view, justify, batch), executed.view)
    end
    local block = receive(block_view, batch, justify, signature)
    if block then vote(block) end
  end)
end

-- The answer to `fetch` has the oldest proposal first. Only the last one can still need a vote.
function on.blocks(_, proposals)
  in_turn(function()
    local block
    for _, proposal in ipairs(proposals) do block = receive(unpack(proposal)) end
    if block then vote(block) end
  end)
end

-- Retransmission ------------------------------------------------------------------------------

function on.fetch(from, digest, executed_view)
  local missing, proposals = branch(blocks[digest] or genesis, executed_view), {}
  for i = #missing, 1, -1 do proposals[#proposals + 1] = { proposal_of(missing[i]) } end
  if #proposals > 0 then service.broadcast_large({ from }, "blocks", proposals) end
end

local newest_before -- at the last call of `send_status`

-- An idle replica asks only one other, in case it has missed all messages about a request.
local function send_status()
  local has_progressed = newest ~= newest_before
  newest_before = newest
  if has_progressed or n == 1 then return end
  local is_waiting = service.oldest_pending()
  local receivers = is_waiting and service.others or { misc.random_pick_one(service.others) }
  messages.broadcast(receivers, "status", newest.view, executed.view)
  if asked_views[me] == view then messages.broadcast(receivers, unpack(announcement)) end
  if not blocks[high_qc.digest] then
    messages.broadcast(receivers, "fetch", high_qc.digest, executed.view)
  end
end

function on.status(from, newest_view, executed_view)
  local lacks_newest = newest_view < newest.view
  local lacks_commit = executed_view < executed.view and not (lacks_newest and decisive == newest)
  if lacks_commit then messages.send(from, "proposal", proposal_of(decisive)) end
  if lacks_newest then messages.send(from, "proposal", proposal_of(newest)) end
end

-- Start ---------------------------------------------------------------------------------------

local function role()
  if me > n then return "client" end
  if not has_quorum_in_view() then return "changing" end
  return leader_of(view) == me and "leader" or "replica"
end

-- The trace viewer shows these values.
_G.view = {
  status = role,
  state = function()
    return { view = view, voted = voted_view, locked = locked.view, executed = executed.view }
  end,
}

events.run(function()
  if me <= n then messages.every(p.timeout / 2, send_status) end
  experiment.run(p, service, function() return service.replicas end)
end)
