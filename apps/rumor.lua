-- Rumor mongering, in which nodes spread news until they lose interest in it.
--
-- A. Demers et al., "Epidemic Algorithms for Replicated Database Maintenance", PODC 1987. The
-- program implements complex epidemics (section 1.4) in all variants: push, pull or both, blind or
-- with feedback, with a counter or a coin. Left out: connection limits and hunting, minimization,
-- spatial distributions.
--
-- Run:    splay run apps/rumor.lua -n 50            (a head list of all nodes)
--    or:  splay lua apps/rumor.lua POSITION TOTAL, once per node
-- Parameters: mode=push      push, pull or both
--             feedback=true  lose interest only in contacts with nodes that know the rumor
--             counter=true   stop after k such contacts; false: with a probability of 1/k in each
--             k=4            see `counter`
--             rumors=10      number of rumors
--             period=0.25    seconds between two rounds; more for over 250 nodes
--             rounds=false   all nodes begin a round at the same time, as the paper simulates it
--             crash=0        probability that a node crashes
--             stay           keep all nodes running after the verdict
-- Measures: with the verdict, the columns of the paper's tables: `residue`, `traffic` (messages per
--    node), `t_ave` and `t_last` (rounds until a rumor first arrives, on average and at the last
--    node). Each is a mean over the rumors.
-- Prints: `rumors correct: 50 nodes, residue 0.4 %, 4.5 messages a node, ...` or `rumors wrong:
--    reason`, once, on the first node. Then all nodes end.
-- Proves: Every rumor stops spreading. The fraction of live nodes that it misses is at most three
--    times the fraction that the paper derives for many nodes, plus ten nodes for all rumors
--    together. A rumor takes at most k + 3 messages per node with push, and otherwise 2k + 3.
require "splay.base"
local cli, proof = require "splay.cli", require "splay.proof"
local parallel, stats = require "splay.parallel", require "splay.stats"
local messages = require "splay.messages"
local rpc = require "splay.urpc" -- for the check

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local total = job.total or #job.nodes
local p = cli.parameters {
  mode = "push", feedback = true, counter = true, k = 4, rumors = 10,
  period = math.max(0.25, total / 1000), rounds = false, crash = 0, stay = false,
}
rpc.settings.default_timeout = 2
require("splay.check").assume_no("partition crash restart", "a rumor that has died never returns")

-- Protocol ------------------------------------------------------------------------------------

-- A node that lacks a rumor is susceptible; infective while `hot`; then removed.
local rumors = {} -- by name: { text, started, delay, round, hot, contacts, met, needed }
local hot, sent, round = 0, 0, 0 -- hot rumors, messages of one rumor to one node, this round

local function hear(name, text, started)
  if rumors[name] then return end
  rumors[name] = { text = text, started = started, delay = misc.time() - started, round = round,
    hot = true, contacts = 0 }
  hot = hot + 1
end

-- A contact of an infective node: did the other node need the rumor?
local function meet(rumor, needed)
  rumor.met, rumor.needed = true, rumor.needed or needed
end

-- Contacts have their effect at the end of a round, all together (footnote of table 3). A useful
-- contact resets the counter.
local function end_round()
  round = round + 1
  for _, rumor in pairs(hot > 0 and rumors or {}) do
    if rumor.hot and rumor.needed and p.feedback then
      rumor.contacts = 0
    elseif rumor.hot and rumor.met then
      rumor.contacts = rumor.contacts + 1
      local lost = math.random() < 1 / p.k
      if p.counter then lost = rumor.contacts >= p.k end
      if lost then rumor.hot, hot = false, hot - 1 end
    end
    rumor.met, rumor.needed = false, false
  end
end

local function hot_rumors()
  local news = {}
  for name, rumor in pairs(rumors) do
    if rumor.hot then news[name] = { text = rumor.text, started = rumor.started } end
  end
  return news
end

-- Stores received rumors. Returns which of them were new in this round.
local function receive(news)
  local needed = {}
  for name, one in pairs(news) do
    hear(name, one.text, one.started)
    needed[name] = rumors[name].round == round
  end
  return needed
end

-- A node makes one contact at a time: it needs the feedback of the last one.
local partner, deadline = nil, 0

local function gossip()
  end_round()
  if partner and misc.time() < deadline or p.mode == "push" and hot == 0 then return end
  local known = p.mode ~= "push" and {}
  for name in pairs(known and rumors or {}) do known[name] = true end
  partner, deadline = messages.nodes(1)[1], misc.time() + 2
  messages.send(partner, "contact", p.mode ~= "pull" and hot_rumors() or {}, known)
end

-- A node pushes its news. To pull ours, it adds the names of all rumors that it knows.
function messages.on.contact(from, news, known)
  local needed, answer = receive(news), {}
  for name, one in pairs(known and hot_rumors() or {}) do
    if not news[name] then
      answer[name], sent = one, sent + 1
      meet(rumors[name], not known[name])
    end
  end
  messages.send(from, "feedback", needed, answer)
end

function messages.on.feedback(from, needed, answer)
  receive(answer)
  if from ~= partner then return end -- late, or a duplicate
  partner = nil
  for name, was_needed in pairs(needed) do
    sent = sent + 1
    meet(rumors[name], was_needed)
  end
end

-- Picture -------------------------------------------------------------------------------------

view = {
  status = function()
    return hot > 0 and "infective" or next(rumors) and "removed" or "susceptible"
  end,
  state = function() return { rumors = misc.size(rumors), hot = hot } end,
}

-- Check ---------------------------------------------------------------------------------------

local telling = p.rumors * p.period
local crash_time = p.crash > 0 and telling or 0

-- Fraction of the nodes that a rumor misses: the fixed point of section 1.4, and less with pull.
local expected = 0
for _ = 1, 100 do expected = math.exp(-(p.k + (p.feedback and 1 or 0)) * (1 - expected)) end
if p.mode ~= "push" then expected = expected ^ 2 end

-- A round without a request does not count for the counter of pull, so a rumor stays hot longer.
local max_traffic = (p.mode == "push" and p.k or 2 * p.k) + 3

-- A common round counts as a whole: the first one after the start of a rumor is round 1.
function report()
  local delays = {}
  for name, rumor in pairs(rumors) do
    delays[name] = p.rounds and math.ceil(rumor.delay / p.period) or rumor.delay / p.period
  end
  return { hot = hot, sent = sent, delays = delays }
end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  local reports, answered = parallel.ask(rpc, alive, { "report" })
  if answered < #alive then return nil, #alive - answered .. " nodes do not report" end
  local traffic, missed, delays = 0, 0, {}
  for i = 1, #alive do
    if reports[i].hot > 0 then
      return nil, ("%s:%d is still infective"):format(alive[i].ip, alive[i].port)
    end
    traffic = traffic + reports[i].sent
    for name, delay in pairs(reports[i].delays) do
      delays[name] = delays[name] or stats.running()
      delays[name]:add(delay)
    end
    missed = missed + p.rumors - misc.size(reports[i].delays)
  end
  local copies, t_ave, t_last = #alive * p.rumors, stats.running(), stats.running()
  for _, of_rumor in pairs(delays) do
    t_ave:add(of_rumor.mean)
    t_last:add(of_rumor.max)
  end
  local metrics = { residue = missed / copies, traffic = traffic / copies, t_ave = t_ave.mean,
    t_last = t_last.mean }
  for name, value in pairs(metrics) do require "splay.measure"(name, value) end
  return missed <= 3 * expected * copies + 10 and metrics.traffic <= max_traffic,
    ("%d nodes, residue %.1f %%, %.1f messages a node, delay %.1f rounds, last %.1f")
    :format(#alive, 100 * metrics.residue, metrics.traffic, t_ave.mean, t_last.max)
end

assert(total > 1, "rumor needs two nodes: there is nobody to tell")

events.run(function()
  assert(rpc.server(job.me.port))
  if p.rounds then
    events.rounds(p.period, gossip)
    events.sleep(p.period / 2) -- rumors start between two rounds
  else
    events.sleep(p.period)
    messages.every(p.period, gossip)
  end
  cli.crash(p.crash, crash_time)
  if job.position == 1 then
    for i = 1, p.rumors do
      hear("rumor " .. i, ("it is said that %d"):format(i), misc.time())
      events.sleep(p.period)
    end
  end
  proof.judge { what = "rumors", rpc = rpc, property = property, stay = p.stay }
end)
