-- A bank built on any replicated log. Try: splay sim bank.lua -n 8 --for 30s -- over=pbft
require "splay.base"
local p = require("splay.cli").parameters { over = "raft", transfers = 10 }

local bank = { balances = { 100, 100, 100 }, transfers = 0 }

local function apply(command)
  if command == "audit" then return bank end
  local balances, from, to, amount = bank.balances, command.from, command.to, command.amount
  bank.transfers = bank.transfers + 1
  if balances[from] < amount then return "refused" end
  balances[from] = balances[from] - amount
  balances[to] = balances[to] + amount
  return "done"
end

local ledger = require(p.over).start {
  replicas = 4,
  apply = apply,
  snapshot = function() return bank end,
  restore = function(state) bank = state end,
}

events.run(function()
  for _ = 1, p.transfers do
    assert(ledger:submit { from = math.random(3), to = math.random(3), amount = math.random(80) })
  end
  if job.position < job.total then return end
  local audit
  repeat
    audit = select(2, assert(ledger:submit "audit"))
  until audit.transfers >= job.total * p.transfers
  local a, b, c = unpack(audit.balances)
  print(("%d transfers, total %d = %d + %d + %d"):format(audit.transfers, a + b + c, a, b, c))
end)
