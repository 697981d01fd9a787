-- Node 1 stores a value. The others resend their requests, and node 1 doesn't filter the copies.
require "splay.base"
local messages, check = require "splay.messages", require "splay.check"
local history, stored = check.history("store", "register"), nil

function messages.on.request(from, id, operation, value)
  if operation == "put" then stored = value end
  messages.send(from, "reply", id, stored)
end

function messages.on.reply(_, id, result) events.fire("reply" .. id, result) end

local function call(id, operation, value)
  while true do
    messages.send(job.nodes[1], "request", id, operation, value)
    local ok, result = events.wait("reply" .. id, 0.2)
    if ok then return result end
  end
end

events.run(function()
  if job.position == 1 then return end
  events.sleep(job.position / 10)
  for id = 1, 3 do
    local n = job.position + 3 * id
    local value = "v" .. n
    local write = history:invoke("write", value)
    call(id, "put", value)
    write:ok()
    events.sleep(0.3)
  end
  for id = 4, 9 do
    local read = history:invoke "read"
    read:ok(call(id, "get"))
    events.sleep(0.2)
  end
end)
