-- Instance 2 calls one of instance 1's functions, and reads one of its variables.
require "splay.base"
local messages, rpc = require "splay.messages", require "splay.urpc"

-- Other instances can call and read globals.
limits = { low = 0, high = 100 }

---@param a number
---@param b number
function divide(a, b)
  if b == 0 then return nil, "division by zero" end
  return math.floor(a / b), a % b
end

events.run(function()
  assert(rpc.server(messages.me()))
  events.sleep(0.2)
  if job.position == 2 then
    local server = messages.nodes()[1]
    print("result", rpc.call(server, { "divide", 17, 5 }))
    print("variable", rpc.call(server, "limits.high"))
    print("rejected", rpc.call(server, { "divide", 1, 0 }))
  end
  events.sleep(0.3)
  events.exit()
end)
