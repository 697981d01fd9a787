-- PBFT, in which 3f + 1 replicas agree on one order of requests, although f of them may lie.
--
-- M. Castro and B. Liskov, "Practical Byzantine Fault Tolerance", OSDI 1999. This module implements
-- the version with signatures: the client (4.1), the three phases with batches (4.2), checkpoints
-- (4.3) and view changes (4.4, 4.5.2). A quorum is n - f replicas. The primary's signature on a
-- pre-prepare counts as its prepare. A new-view message has no pre-prepares, because each replica
-- computes them. Added: a replica without progress sends its status, and the others repeat the
-- messages that it lacks. Left out: the optimizations of section 5, recovery. This file orders the
-- requests, and `pbft/` has the client and the state machine.
--
-- Interface: log
-- Settings: replicas=4     the first N nodes are replicas
--           timeout=1      seconds until a client repeats a request, or a backup changes the view
--           checkpoint=10  sequence numbers between checkpoints; the log holds twice as many
--           window=4       batches that the primary has in progress
--           batch=100      requests in a batch, at most
--           commits=true   false is unsafe: a replica executes a batch when it is prepared
--           reliable       send all messages over TCP instead of in datagrams
local layer, misc = require "splay.layer", require "splay.misc"

local M = {}

local NO_VIEW = 0 -- in the votes for a checkpoint, which hold in all views

local function primary_among(n, view) return view % n + 1 end

local function start_replica(self, service)
  local p, on, me, n, f = self.p, self.on, job.position, service.n, service.f
  local quorum = n - f

  -- State -------------------------------------------------------------------------------------

  local view = 1
  local is_active = true -- false during a view change
  local assigned = 0 -- the last sequence number that this replica or the new-view message assigned
  local executed = 0
  -- The stable checkpoint. It is the low water mark.
  local stable = { view = NO_VIEW, sequence = 0 }
  local stable_state

  -- A proposal has a `view`, a `sequence` number, a `batch` and its `digest`. A certificate is a
  -- proposal or a checkpoint with the `votes` of a quorum.
  --
  -- A slot of the log has the `proposal` that this replica accepted last, the certificates
  -- `prepared` and `committed`, all `votes`, and the own votes that it has `sent`. The slot of a
  -- checkpoint also has the `state`.
  local log = {}

  local function primary_of(some_view) return primary_among(n, some_view) end
  local function is_in(some_view) return is_active and view == some_view end

  local function is_between_water_marks(sequence)
    return sequence > stable.sequence and sequence <= stable.sequence + 2 * p.checkpoint
  end

  local function new_proposal(its_view, sequence, batch)
    return { view = its_view, sequence = sequence, batch = batch, digest = service.digest(batch) }
  end

  local function slot_at(sequence)
    log[sequence] = log[sequence] or { votes = {}, sent = {} }
    return log[sequence]
  end

  -- Votes -------------------------------------------------------------------------------------
  -- A vote is a "prepare", "commit" or "checkpoint". Its subject is a proposal or checkpoint.

  local function statement(kind, subject)
    return { kind, subject.view, subject.sequence, subject.digest }
  end

  -- The signatures by replica. Votes can arrive before their proposal.
  local function votes_for(kind, subject)
    local votes, key = slot_at(subject.sequence).votes, table.concat(statement(kind, subject), " ")
    votes[key] = votes[key] or {}
    return votes[key]
  end

  local function has_quorum(kind, subject) return misc.size(votes_for(kind, subject)) >= quorum end

  local function certificate(kind, subject)
    return misc.merge({ votes = misc.dup(votes_for(kind, subject)) }, subject)
  end

  local function is_certified(kind, subject)
    local is_intact = kind == "checkpoint" or service.digest(subject.batch) == subject.digest
    return is_intact and service.is_certificate(subject.votes, quorum, statement(kind, subject))
  end

  local tally = {} -- by kind: a function that acts if a subject has enough votes

  -- Signs a vote, and sends it to all. The primary sends its prepare as a pre-prepare.
  local function vote(kind, subject, is_pre_prepare)
    local signature = service.sign(statement(kind, subject))
    local sequence = subject.sequence
    if sequence <= stable.sequence then return end
    local message = { kind, subject.view, sequence, subject.digest, signature }
    if is_pre_prepare then
      message = { "pre_prepare", subject.view, sequence, subject.digest, subject.batch, signature }
    end
    slot_at(sequence).sent[kind] = message
    service.broadcast_large(service.others, unpack(message))
    votes_for(kind, subject)[me] = signature
    tally[kind](subject)
  end

  -- Returns whether a vote is valid, and keeps it then.
  local function record_vote(kind, replica, subject, signature)
    if not service.is_signed(replica, statement(kind, subject), signature) then return false end
    if not is_between_water_marks(subject.sequence) then return false end
    votes_for(kind, subject)[replica] = signature
    return true
  end

  local function vote_handler(kind)
    return function(from, vote_view, sequence, digest, signature)
      local subject = { view = vote_view, sequence = sequence, digest = digest }
      if not is_between_water_marks(sequence) or has_quorum(kind, subject) then return end
      if record_vote(kind, from.position, subject, signature) then tally[kind](subject) end
    end
  end

  on.prepare = vote_handler("prepare")
  on.commit = vote_handler("commit")
  on.checkpoint = vote_handler("checkpoint")

  -- Normal case (4.2) -------------------------------------------------------------------------

  local change_view
  local timer = service.timer(function() change_view(view + 1) end)
  local patience = p.timeout -- doubles with each view that executes nothing
  local awaited -- the request for which the timer runs

  local function watch_primary()
    local oldest = service.oldest_pending()
    if not is_active or primary_of(view) == me or oldest == awaited then return end
    awaited = oldest
    if oldest then timer.start(patience) else timer.stop() end
  end

  local function accept(proposal, is_pre_prepare)
    slot_at(proposal.sequence).proposal = proposal
    self:thread(function() vote("prepare", proposal, is_pre_prepare) end)
  end

  local function propose()
    if not is_active or primary_of(view) ~= me then return end
    assigned = math.max(assigned, executed)
    while assigned < executed + p.window and is_between_water_marks(assigned + 1) do
      local in_progress = {}
      for sequence = executed + 1, assigned do
        local proposal = slot_at(sequence).proposal
        in_progress[#in_progress + 1] = proposal and proposal.batch
      end
      local batch = service.next_batch(p.batch, in_progress)
      if #batch == 0 then return end
      assigned = assigned + 1
      accept(new_proposal(view, assigned, batch), true)
    end
  end

  function on.request(from, request)
    if not service.receive(view, request) then return end
    local is_from_client = from.position == service.position_of(request.client)
    if is_from_client and primary_of(view) ~= me then
      service.send(service.replicas[primary_of(view)], "request", request)
    end
    watch_primary()
    propose()
  end

  function on.pre_prepare(_, its_view, sequence, digest, batch, signature)
    local proposal = new_proposal(its_view, sequence, batch)
    if proposal.digest ~= digest or not service.admit_batch(batch) then return end
    if not record_vote("prepare", primary_of(its_view), proposal, signature) then return end
    if not is_in(its_view) or sequence <= assigned then return end
    local accepted = slot_at(sequence).proposal
    local has_voted = accepted and accepted.view == view
    if not has_voted then accept(proposal) end
    watch_primary()
  end

  local function take_checkpoint()
    local state = service.snapshot()
    local checkpoint = { view = NO_VIEW, sequence = executed, digest = service.digest(state) }
    slot_at(executed).state = state
    self:thread(function() vote("checkpoint", checkpoint) end)
  end

  local function execute_committed()
    local length = service.machine.length
    while log[executed + 1] and log[executed + 1].committed do
      executed = executed + 1
      service.execute(view, log[executed].committed.batch)
      if executed % p.checkpoint == 0 then take_checkpoint() end
    end
    if is_active and service.machine.length > length then patience = p.timeout end
    watch_primary()
    propose()
  end

  local function commit(committed)
    local slot = slot_at(committed.sequence)
    if slot.committed and slot.committed.digest == committed.digest then return end
    slot.committed = committed
    service.saw_commit(committed.batch, committed.sequence, committed.digest)
    execute_committed()
  end

  local function is_same(a, b) return a ~= nil and a.view == b.view and a.digest == b.digest end

  function tally.prepare(subject)
    local slot = slot_at(subject.sequence)
    local is_accepted = is_in(subject.view) and is_same(slot.proposal, subject)
    if not is_accepted or is_same(slot.prepared, subject) then return end
    if not has_quorum("prepare", subject) then return end
    slot.prepared = certificate("prepare", slot.proposal)
    if p.commits then vote("commit", subject) else commit(slot.prepared) end
  end

  function tally.commit(subject)
    local prepared = slot_at(subject.sequence).prepared
    if is_same(prepared, subject) and has_quorum("commit", subject) then
      commit(certificate("commit", prepared))
    end
  end

  -- Checkpoints (4.3) -------------------------------------------------------------------------

  local function stabilize(checkpoint, state)
    stable, stable_state = checkpoint, state
    for sequence in pairs(log) do
      if sequence <= stable.sequence then log[sequence] = nil end
    end
    if executed < stable.sequence then
      executed = stable.sequence
      service.restore(state)
    end
    execute_committed()
  end

  function tally.checkpoint(subject)
    local state = slot_at(subject.sequence).state
    if state and has_quorum("checkpoint", subject) and service.digest(state) == subject.digest then
      stabilize(certificate("checkpoint", subject), state)
    end
  end

  -- View changes (4.4, 4.5.2) -----------------------------------------------------------------

  -- A view-change has the new `view`, the `stable` checkpoint, and the `prepared` certificates.
  local view_changes = {} -- by replica: its latest view-change, and the signature
  local asked_views = {} -- by replica: the view of that message
  local announcement -- the latest view-change or new-view message, for replicas that missed it

  local function is_valid_view_change(replica, change, signature)
    if not service.is_signed(replica, { "view_change", change }, signature) then return false end
    if change.stable.sequence > 0 and not is_certified("checkpoint", change.stable) then
      return false
    end
    for _, prepared in ipairs(change.prepared) do
      if prepared.view >= change.view or not is_certified("prepare", prepared) then return false end
    end
    return true
  end

  -- The paper's set O: the batch that was prepared in the highest view, or else an empty one, for
  -- each sequence number after the latest stable checkpoint. Also returns the last such number.
  local function proposals_of(new_view, signed_changes)
    local low, highest = 0, {}
    for _, signed in pairs(signed_changes) do
      low = math.max(low, signed.change.stable.sequence)
      for _, prepared in ipairs(signed.change.prepared) do
        local other = highest[prepared.sequence]
        if not other or prepared.view > other.view then highest[prepared.sequence] = prepared end
      end
    end
    local proposals, high = {}, math.max(low, table.maxn(highest))
    for sequence = low + 1, high do
      local batch = highest[sequence] and highest[sequence].batch or {}
      proposals[#proposals + 1] = new_proposal(new_view, sequence, batch)
    end
    return proposals, high
  end

  local function enter_view(new_view, signed_changes)
    local proposals, high = proposals_of(new_view, signed_changes)
    view, is_active, assigned, awaited = new_view, true, high, nil
    timer.stop()
    for _, proposal in ipairs(proposals) do
      if proposal.sequence > stable.sequence then accept(proposal) end
    end
    watch_primary()
    propose()
  end

  local function has_entered(some_view) return view > some_view or is_in(some_view) end

  local function start_new_view()
    local new_view, signed_changes = view, {}
    for replica, signed in pairs(view_changes) do
      if signed.change.view == new_view then signed_changes[replica] = signed end
    end
    if misc.size(signed_changes) < quorum then return end
    local signature = service.sign { "new_view", new_view, signed_changes }
    if has_entered(new_view) then return end
    announcement = { "new_view", new_view, signed_changes, signature }
    service.broadcast_large(service.others, unpack(announcement))
    enter_view(new_view, signed_changes)
  end

  local function record_view_change(replica, change, signature)
    if change.view <= (asked_views[replica] or 0) then return end
    asked_views[replica] = change.view
    view_changes[replica] = { change = change, signature = signature }
    local joined_view = service.view_of(f + 1, asked_views)
    if joined_view > view then return change_view(joined_view) end
    if is_active or service.view_of(quorum, asked_views) < view then return end
    if not timer.is_running then timer.start(patience) end
    if primary_of(view) == me then start_new_view() end
  end

  function change_view(new_view)
    view, is_active, patience = new_view, false, 2 * patience
    timer.stop()
    local change = { view = view, stable = stable, prepared = {} }
    for sequence = stable.sequence + 1, table.maxn(log) do
      change.prepared[#change.prepared + 1] = slot_at(sequence).prepared
    end
    local signature = service.sign { "view_change", change }
    if has_entered(new_view) then return end
    announcement = { "view_change", change, signature }
    service.broadcast_large(service.others, unpack(announcement))
    record_view_change(me, change, signature)
  end

  function on.view_change(from, change, signature)
    if has_entered(change.view) or change.view == asked_views[from.position] then return end
    if is_valid_view_change(from.position, change, signature) then
      record_view_change(from.position, change, signature)
    end
  end

  function on.new_view(_, new_view, signed_changes, signature)
    if has_entered(new_view) or misc.size(signed_changes) < quorum then return end
    local signed_statement = { "new_view", new_view, signed_changes }
    if not service.is_signed(primary_of(new_view), signed_statement, signature) then return end
    for replica, signed in pairs(signed_changes) do
      if signed.change.view ~= new_view then return end
      local is_known = misc.equal(signed, view_changes[replica])
      if not (is_known or is_valid_view_change(replica, signed.change, signed.signature)) then
        return
      end
    end
    if has_entered(new_view) then return end
    announcement = { "new_view", new_view, signed_changes, signature }
    enter_view(new_view, signed_changes)
  end

  -- Retransmission ----------------------------------------------------------------------------

  local executed_before -- at the last call of `send_status`

  -- An idle replica asks only one other, in case it has missed all messages about a request.
  local function send_status()
    local has_progressed = executed ~= executed_before
    executed_before = executed
    if has_progressed or n == 1 then return end
    local is_waiting = service.oldest_pending() or not is_active
    local receivers = is_waiting and service.others or { misc.random_pick_one(service.others) }
    service.broadcast(receivers, "status", view, is_active, stable.sequence, executed)
  end

  function on.status(from, its_view, is_in_its_view, its_stable, its_executed)
    local lacks_view = its_view < view or (its_view == view and not is_in_its_view)
    if lacks_view and announcement then service.broadcast_large({ from }, unpack(announcement)) end
    if its_stable < stable.sequence then
      service.broadcast_large({ from }, "state", stable, stable_state)
    end
    local function resend(message)
      if message then service.broadcast_large({ from }, unpack(message)) end
    end
    for sequence = math.max(its_stable, stable.sequence) + 1, table.maxn(log) do
      local slot = slot_at(sequence)
      resend(slot.sent.checkpoint)
      if sequence > its_executed and slot.committed then
        service.broadcast_large({ from }, "committed", slot.committed)
      elseif sequence > its_executed and its_view == view then
        resend(slot.sent.prepare)
        resend(slot.sent.commit)
      end
    end
  end

  function on.state(from, checkpoint, state, commands)
    if checkpoint.sequence <= stable.sequence then return end
    local is_valid = service.digest(state) == checkpoint.digest
      and is_certified("checkpoint", checkpoint)
    if not is_valid or checkpoint.sequence <= stable.sequence then return end
    if executed < checkpoint.sequence and not self.has_snapshots then
      if not commands then return service.send(from, "fetch", service.machine.length) end
      if not service.replay(state, commands) then return end
    end
    stabilize(checkpoint, state)
  end

  function on.fetch(from, length)
    if self.has_snapshots or not stable_state then return end
    local commands = service.commands_until(stable_state, length)
    service.broadcast_large({ from }, "state", stable, stable_state, commands)
  end

  -- The commits of a quorum hold in every view, so a replica that left the view alone keeps up.
  function on.committed(_, committed)
    local sequence = committed.sequence
    if sequence <= executed or not is_certified("commit", committed) then return end
    if is_between_water_marks(sequence) then commit(committed) end
  end

  -- Start -------------------------------------------------------------------------------------

  local function role()
    if not is_active then return "changing" end
    return primary_of(view) == me and "primary" or "backup"
  end

  -- The trace viewer shows these values.
  self.view = {
    status = role,
    state = function() return { view = view, executed = executed, stable = stable.sequence } end,
  }

  if not self.has_snapshots then service.keep_history() end
  self:every(p.timeout / 2, send_status)
end

--- Starts a replicated log, with a replica if this node is one.
---@param settings table?
---@param harness table? of the demonstration, which observes commits
---@return splay.layer.Layer
function M.start(settings, harness)
  local self = layer.new("pbft", settings, {
    replicas = 4, timeout = 1, batch = 100, checkpoint = 10, window = 4, commits = true,
    reliable = false, apply = layer.ignore, snapshot = layer.ignore, restore = layer.ignore,
  })
  local service = require("pbft.service").new(self, harness)
  local function receivers(view) return { service.replicas[primary_among(service.n, view)] } end
  self.service, self.client = service, require "pbft.client"(self, service, receivers)
  if self.is_replica then start_replica(self, service) else self.view = { status = "client" } end
  self:set_ready()
  return self
end

if not layer.is_required(...) then return require "pbft.demo"(M) end
return M
