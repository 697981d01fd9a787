-- In turn, each node reads what the node before it wrote, and writes its own position. The
-- arguments are the model, the level, and a node that reads a value that nobody wrote.
require "splay.base"
local check = require "splay.check"

local history = check.history("it", arg[1], { level = arg[2] })
local me = job.position
local last = me > 1 and me - 1 or nil
if me == tonumber(arg[3]) then last = -1 end

local models = {}

function models.register()
  history:invoke("read"):ok(last)
  history:invoke("write", me):ok()
end

function models.map()
  history:invoke("get", me - 1):ok(last)
  history:invoke("put", me, me):ok()
end

function models.set()
  history:invoke("contains", last or 0):ok(last ~= nil)
  history:invoke("add", me):ok()
end

function models.queue()
  history:invoke("dequeue"):ok(last)
  history:invoke("enqueue", me):ok()
end

function models.append()
  local write = { "append", me, me }
  history:invoke("txn", { "read", me - 1 }, write):ok({ "read", me - 1, { last } }, write)
end

function models.registers()
  local write = { "write", "x", me }
  history:invoke("txn", { "read", "x" }, write):ok({ "read", "x", last }, write)
end

events.run(function()
  events.sleep(me / job.total)
  models[arg[1]]()
end)
