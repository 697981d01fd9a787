-- A replicated log with a state of some size. Writers submit during the faults too, and the
-- commands of the calm phase all have to be answered.
local check, grid = require "splay.check", require "conditions"
local p, sum, is_affordable = grid.p, grid.sum, grid.is_affordable

-- The other nodes are clients. Three replicas would tolerate no Byzantine fault.
local members = job.total > 4 and grid.members or {}
for position = 1, members[1] and 0 or math.min(job.total, 16) do members[position] = position end

-- The messages for one command: with an announcement of the commit in Raft, and four views in
-- HotStuff. An idle replica has one message a second, and ten calls in Raft.
local n = #members
local PER_COMMAND = ({ raft = 4 * n, pbft = 2 * n * n + 2 * n, hotstuff = 10 * n })[p.layer]
local PER_SECOND = p.layer == "raft" and 20 * n or 2 * n

-- A leader sends each replica a heartbeat, or a message with a signature of each.
local delay = grid.round_trip + grid.transfer(n * (p.layer == "raft" and 300 or 100 * n))
local state, restores = { count = 0, padding = ("x"):rep(p.bytes) }, 0
local settings = {
  members = members,
  apply = function(value)
    local before = state.value
    state.count, state.value = state.count + 1, value or before
    return before
  end,
  snapshot = function() return state end,
  restore = function(snapshot) state, restores = snapshot, restores + 1 end,
}
if p.layer == "raft" then
  settings.files, settings.compact = "raft", p.bytes > 1e5 and 40 or 10
end
local log = require(p.layer).start(settings)
local history, answered = check.history("register", "register"), 0

-- The first command of the calm phase is a read, without which the history would prove nothing.
local function submit(timeout)
  local value = (timeout or answered > 0) and math.random(2) == 1
    and job.position .. " " .. misc.time()
  local operation = value and history:invoke("write", value) or history:invoke("read")
  local ok, result = log:submit(value, timeout)
  if not ok then operation:info() elseif value then operation:ok() else operation:ok(result) end
  return ok
end

events.thread(function()
  while grid.requests() > 0 and misc.time() < job.started + grid.CALM - 30 * p.unit do
    submit(20 * p.unit)
    events.sleep(p.unit * (n > 10 and 2 or 0.5))
  end
end)

local function work()
  for _ = 1, grid.requests() do
    if submit() then answered = answered + 1 end
  end
end

local function report()
  return {
    unanswered = grid.requests() - answered, answered = answered, restores = restores,
    count = log.is_replica and state.count or nil,
  }
end

local function judge(reports, _, seconds)
  if sum(reports, "unanswered") > 0 or sum(reports, "answered") == 0 then
    return false, sum(reports, "unanswered") .. " commands have no answer"
  end
  local count
  for _, node in ipairs(reports) do
    count = count or node.count
    if node.count and node.count ~= count then
      return false, ("replica %d has applied %d, not %d"):format(node.position, node.count, count)
    end
    -- One from its own disk, and one from the leader.
    if node.restores > 2 then
      return false, ("replica %d has restored %d snapshots"):format(node.position, node.restores)
    end
  end
  local timeout = math.max(1, (p.layer == "hotstuff" and 8 or 4) * delay)
  local implied = PER_COMMAND * sum(reports, "answered") + PER_SECOND * seconds / timeout
  return is_affordable("messages", sum(reports, "messages"), implied)
end

local seconds = 20 * p.unit + 120 * delay + (p.bytes > 1e5 and grid.transfer(n * p.bytes) or 0)
grid.run(log, seconds, work, report, judge)
