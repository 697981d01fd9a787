-- Raft with a register, reads by read index, and with changes=1 single-server membership changes.
-- bug=figure8      commits entries of earlier terms by counting replicas
-- bug=forget_vote  does not store its vote
-- bug=dup_vote     counts votes, not voters
-- bug=old_vote     counts a vote of an earlier term
-- bug=truncate     cuts the log after the entries of any append, also a late one
-- bug=early_read   serves reads before it has committed an entry of its term
-- bug=membership   changes members before it has committed an entry of its term (needs changes=1)
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local p = require("splay.cli").parameters { bug = "none", changes = 0 }
local bug, on, me, n = p.bug, messages.on, job.position, #job.nodes
local nodes, everyone = {}, {}
for i = 1, n do nodes[i], everyone[i] = messages.node(job.nodes[i]), true end

local term, voted, log = 0, 0, {}
local role, leader, commit, value, ticks = "follower", nil, 0, nil, 0
local votes, tally, round, reads
local nexts, match, heard = {}, {}, {}
local members, members_at, text, applied = everyone, 0, "", ""
local disk, records = assert(require("splay.journal").open("raft"))

local function name(entry) return entry.term .. "." .. entry.id .. " " end
local function term_at(i) return log[i] and log[i].term or 0 end
local function place(index, entry) -- cuts the log before index, then appends
  if index <= #log then
    for i = #log, index, -1 do log[i] = nil end
    members, members_at, text = everyone, 0, ""
    for i, e in ipairs(log) do
      text = text .. name(e)
      if e.members then members, members_at = e.members, i end
    end
  end
  if not entry then return end
  log[index], text = entry, text .. name(entry)
  if entry.members then members, members_at = entry.members, index end
end
for _, r in ipairs(records) do
  if r.index then place(r.index, r.entry) else term, voted = r.term, r.voted end
end
local function store(index, entry)
  disk:append { index = index, entry = entry }; place(index, entry)
end
local function save() disk:append { term = term, voted = bug == "forget_vote" and 0 or voted } end
local function reset_timer() ticks = math.random(4, 8) end
local function see(t)
  if t > term then term, voted, role, leader = t, 0, "follower", nil; save() end
end
local function majority(values, least)
  local yes, all = 0, 0
  for i = 1, n do
    if members[i] then
      all, yes = all + 1, yes + ((i == me or (values[i] or 0) >= least) and 1 or 0)
    end
  end
  return yes > all / 2
end

local function apply(upto)
  while commit < upto do
    commit = commit + 1
    local e = log[commit]
    applied, value = applied .. name(e), e.client and e.id or value
    if e.client and role == "leader" then messages.send(nodes[e.client], "done", e.id) end
  end
end
local function send_entries(i)
  local prev = math.min(nexts[i] - 1, #log)
  local entries = { unpack(log, prev + 1, #log) }
  messages.send(nodes[i], "append", term, prev, term_at(prev), entries, commit, round)
end
local function replicate()
  round = round + 1
  for i = 1, n do if i ~= me and members[i] then send_entries(i) end end
end

function on.ask_vote(from, t, last, last_term)
  see(t)
  local fresh = last_term > term_at(#log) or last_term == term_at(#log) and last >= #log
  if t == term and fresh and (voted == 0 or voted == from.position) then
    voted = from.position; save(); reset_timer()
    messages.send(from, "vote", t)
  end
end
function on.vote(from, t)
  if role ~= "candidate" or t ~= term and bug ~= "old_vote" then return end
  votes[from.position], tally = 1, tally + 1
  if majority(votes, 1) or bug == "dup_vote" and tally > n / 2 then
    role, leader, nexts, match, round, heard, reads = "leader", me, {}, {}, 0, {}, {}
    for i = 1, n do nexts[i] = #log + 1 end
    replicate()
  end
end
function on.append(from, t, prev, prev_term, entries, committed, r)
  see(t)
  if t < term then return messages.send(from, "refuse", term, #log) end
  role, leader = "follower", from.position; reset_timer()
  if prev > #log or term_at(prev) ~= prev_term then
    return messages.send(from, "refuse", term, math.min(commit, #log))
  end
  for i, e in ipairs(entries) do
    if term_at(prev + i) ~= e.term then store(prev + i, e) end
  end
  local last = prev + #entries
  if bug == "truncate" and #log > last then store(last + 1) end
  apply(math.min(committed, last))
  messages.send(from, "ack", term, last, r)
end
function on.refuse(from, t, hint)
  see(t)
  if role == "leader" and t == term then
    nexts[from.position] = hint + 1; send_entries(from.position)
  end
end
function on.ack(from, t, last, r)
  if role ~= "leader" or t ~= term then return end
  local i = assert(from.position)
  match[i], heard[i] = math.max(match[i] or 0, last), math.max(heard[i] or 0, r)
  nexts[i] = match[i] + 1
  for index = #log, commit + 1, -1 do
    if (term_at(index) == term or bug == "figure8") and majority(match, index) then
      apply(index) break
    end
  end
  local may_read = term_at(commit) == term or bug == "early_read"
  while may_read and reads[1] and majority(heard, reads[1].round) do
    local read = table.remove(reads, 1)
    messages.send(read.client, "done", read.id, value)
  end
end

function on.write(from, id)
  if role ~= "leader" then return end
  for _, e in ipairs(log) do if e.id == id then return end end
  store(#log + 1, { term = term, id = id, client = from.position }); replicate()
end
function on.read(from, id)
  if role ~= "leader" then return end
  if term_at(#log) < term and bug ~= "early_read" then store(#log + 1, { term = term, id = 0 }) end
  reads[#reads + 1] = { client = from, id = id, round = round + 1 }; replicate()
end
function on.change(_, id, who) -- adds or removes one server
  if role ~= "leader" or who == me or members_at > commit then return end
  if term_at(commit) < term and bug ~= "membership" then return end
  local new, size = { unpack(members) }, 0
  new[who] = not new[who]
  for i = 1, n do size = size + (new[i] and 1 or 0) end
  if size >= 3 then store(#log + 1, { term = term, id = id, members = new }); replicate() end
end
function on.done(_, id, result) events.fire("done" .. id, result) end

local function tick()
  if role == "leader" then return replicate() end
  ticks = ticks - 1
  if ticks > 0 or not members[me] then return end
  term, voted, role, leader, votes, tally = term + 1, me, "candidate", nil, {}, 1
  save(); reset_timer()
  for i = 1, n do
    if i ~= me and members[i] then
      messages.send(nodes[i], "ask_vote", term, #log, term_at(#log))
    end
  end
end

check.expose(function() return { role = role, term = term, log = text, applied = applied } end)
check.global("raft is safe", function(all)
  for _, x in ipairs(all) do
    local a = x.state
    for _, y in ipairs(a and a.role == "leader" and all or {}) do
      local b = y.state
      if b and x ~= y and b.role == "leader" and a.term == b.term then
        return false, "two leaders in term " .. a.term
      end
      if b and a.term >= b.term and a.log:sub(1, #b.applied) ~= b.applied then
        local text = "leader %d lacks an entry that %d has applied"
        return false, text:format(x.position, y.position)
      end
    end
  end
  return true
end)

events.run(function()
  local history = check.history("register", "register")
  reset_timer()
  messages.every(0.25, tick, math.random() * 0.25)
  while true do
    events.sleep(math.random() * n * 1.5)
    local id, kind = math.random(1e9), math.random(2 + 2 * p.changes)
    if leader and kind > 2 then
      messages.send(nodes[leader], "change", id, math.random(n))
    elseif leader then
      local op = kind == 1 and history:invoke("write", id) or history:invoke("read")
      messages.send(nodes[leader], kind == 1 and "write" or "read", id)
      local ok, result = events.wait("done" .. id, 1)
      if not ok then op:info() elseif kind == 1 then op:ok() else op:ok(result) end
    end
  end
end)
