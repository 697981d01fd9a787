-- Nodes that make requests to each other over one transport, and keep their own tally of what they
-- have done. The test prices that tally, so it doesn't rely on the runtime's accounting.
--
-- The test defines `transport`, `clients`, `requests`, `size`, `spend`, `sign` and `is_symmetric`.
require "splay.base"
local cpu, signatures = require "splay.cpu", require "splay.signatures"
local TIMEOUT_SECONDS, REPORT_AT_SECONDS = 20, 1000

local began, payload = misc.time(), ("x"):rep(size)
-- The main chunk and the main thread have started.
local tally = { resumes = 2, sends = 0, receives = 0, seconds = 0, last = 0, latency = 0 }
local function count(name, amount)
  tally[name] = tally[name] + (amount or 1)
  tally.last = misc.time() - began
end

function work(value)
  count "receives"
  count "resumes"
  if sign > 0 then
    signatures.sign(1)
    count("seconds", sign)
  end
  if spend > 0 then
    local seconds = spend * (is_symmetric and 2 * math.random() or 1)
    cpu.spend(seconds)
    count("seconds", seconds)
    count "resumes"
  end
  count "sends"
  return value
end

local function over_messages(messages)
  function messages.on.ask(from, id, value) messages.send(from, "answer", id, work(value)) end
  function messages.on.answer(_, id)
    count "resumes"
    events.fire(id)
  end
  return function(node, id)
    messages.send(node, "ask", id, payload)
    return events.wait(id, TIMEOUT_SECONDS)
  end
end

local function over_calls(rpc, name)
  return function(node) return rpc.acall(node, { name, payload }, TIMEOUT_SECONDS) end
end

local request
if transport == "datagrams" then
  request = over_messages(require "splay.messages")
elseif transport == "links" then
  request = over_messages(require("splay.messages").reliable())
elseif transport == "layer" then
  request = over_messages(require("splay.layer").new("test", {}, {}))
elseif transport == "layer calls" then
  local rpc = require("splay.layer").new("test", {}, {}):rpc()
  rpc.serve.work = work
  request = over_calls(rpc, "work")
else
  local rpc = require("splay." .. transport)
  rpc.server(job.me.port)
  request = over_calls(rpc, "work")
end

local function client(number)
  count "resumes"
  for id = number * requests, (number + 1) * requests - 1 do
    local peer = is_symmetric and (job.position + math.random(2) - 1) % 3 + 1 or 1
    local sent_at = misc.time()
    count "sends"
    local is_answered = request(splay.nodes.in_job(peer), id)
    count "resumes"
    count("receives", is_answered and 1 or 0)
    tally.latency = misc.time() - sent_at
  end
end

signatures.set_costs { sign = sign }
events.run(function()
  events.sleep(1)
  count "resumes"
  began = misc.time()
  for number = 1, (is_symmetric or job.position > 1) and clients or 0 do
    events.thread(function() client(number) end)
  end
  events.sleep(REPORT_AT_SECONDS)
  tally.resumes = tally.resumes + 1
  print(require("splay.json").encode(tally))
  events.sleep(REPORT_AT_SECONDS)
end)
