-- The first node sends 20 payments to the others, until each is acknowledged. A judge compares
-- the totals. With `bug=true`, the second node books a repeated payment again.
require "splay.base"
local messages, parallel = require "splay.messages", require "splay.parallel"
local proof, rpc = require "splay.proof", require "splay.urpc"
local p = require("splay.cli").parameters { bug = false }
require("splay.check").assume_no("crash restart", "the ledger is in memory")

local PAYMENTS = 20
local booked, balance = {}, 0
local unacknowledged = {} -- by number of a payment and by position

function messages.on.pay(from, number, amount)
  if not booked[number] or p.bug and job.position == 2 then balance = balance + amount end
  booked[number] = true
  messages.send(from, "paid", number)
end

function messages.on.paid(from, number) unacknowledged[number][from.position] = nil end

local function pay(number)
  local amount = 100 + number
  balance, unacknowledged[number] = balance + amount, {}
  for position = 2, #job.nodes do unacknowledged[number][position] = job.nodes[position] end
  while next(unacknowledged[number]) do
    for _, node in pairs(unacknowledged[number]) do messages.send(node, "pay", number, amount) end
    events.sleep(1)
  end
end

function report() return { total = balance } end

local function property()
  local reports, answered = parallel.ask(rpc, job.nodes, "report")
  if answered < #job.nodes or #unacknowledged < PAYMENTS then
    return nil, "payments are open", "unfinished"
  end
  for position, one in ipairs(reports) do
    if one.total ~= balance then return nil, "node " .. position .. " has another total" end
  end
  return true, balance
end

events.run(function()
  assert(rpc.server(job.me.port))
  for number = 1, job.position == 1 and PAYMENTS or 0 do
    events.sleep(0.5)
    events.thread(function() pay(number) end)
  end
  proof.judge { what = "ledger", rpc = rpc, property = property }
end)
