-- A checkpoint counts a deposit as done before the balance includes it, so a restart skips it.
require "splay.base"
local check = require "splay.check"
local deposits = check.counter("no deposit is lost", 1)
if job.position > 1 then return events.run(function() events.sleep(9) end) end
local file, checkpoints = require("splay.journal").open "account"
local account = checkpoints[1] or { done = 0, balance = 0 }
check.expose(function() return account.balance end)

events.run(function()
  events.thread(function()
    events.sleep(0.5)
    file:append(account)
  end)
  while account.done < 3 do
    account.done = account.done + 1
    events.sleep(0.2)
    deposits:add(10):ok()
    account.balance = account.balance + 10
  end
  events.sleep(9)
end)
