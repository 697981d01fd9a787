-- The program of the user mal. Its argument names the resource that it takes.
require "splay.base"
local etcd, measure = require "splay.etcd", require "splay.measure"
local messages, parallel = require "splay.messages", require "splay.parallel"

local take = {}
view = {}

-- Text that hardly compresses.
local function noise(length)
  local letters = {}
  for n = 1, length do letters[n] = string.char(math.random(33, 126)) end
  return table.concat(letters)
end

local function write(name, text)
  local file = assert(io.open(name, "w"))
  file:write(text)
  file:close()
end

function take.logs()
  for n = 1, 300 do
    print(noise(1000))
    measure("sample", n)
  end
end

-- The first instance fills the spool, and the others its last gaps, with blocks of all sizes.
function take.spool()
  local text = noise(2 ^ 16)
  for round = 1, 1e4 do
    print(job.position == 1 and text or text:sub(1, 2 ^ (3 * job.position - 3 - round % 3)))
    events.sleep(job.position == 1 and 0.01 or 0.06)
  end
end

function take.results() write("results/large", ("m"):rep(1000000)) end

function take.names()
  for n = 1, 1000 do write("results/" .. n, "") end
end

function take.keys()
  local store, kept = etcd.new(), 0
  while kept < 50 and store:set("/" .. kept, noise(10000)).status == 201 do kept = kept + 1 end
  print(kept .. " keys")
end

function take.changes()
  local store, value = etcd.new(), noise(10000)
  for _ = 1, 90 do
    if store:set("/key", value).status >= 300 then return print("no space") end
  end
  print("90 changes")
end

-- Each watch needs a connection, and ends with status 408.
function take.connections()
  local watches = parallel.times(50, function()
    local answer = etcd.new():wait("/key", nil, 2)
    return answer and answer.status == 408 or nil
  end)
  print(misc.size(watches) .. " connections")
end

-- Each kind of message is a counter of its own.
function take.kinds()
  for n = 1, 2000 do messages.send(job.me, "kind" .. job.position .. "_" .. n) end
  events.sleep(1.1)
end

function take.view()
  local links = {}
  for port = 1, 5000 do links[port] = { ip = "192.0.2.1", port = port } end
  view.label, view.links = noise(100000), links
end

function take.memory()
  local all = {}
  for n = 1, 1e7 do all[n] = ("m"):rep(1000) .. n end
end

function take.files()
  for n = 1, 1e5 do write("file" .. n, "") end
end

function take.sockets()
  local all = {}
  for n = 1, 1e5 do all[n] = assert(socket.udp()) end
end

function take.traffic()
  local udp = assert(socket.udp())
  for _ = 1, 1e5 do assert(udp:sendto(("m"):rep(1000), job.me.ip, job.me.port)) end
end

function take.time() events.sleep(600) end

function take.disk()
  local file, written, reason = assert(io.open("data", "w"))
  repeat written, reason = file:write(("m"):rep(2 ^ 14)) until not written
  print(reason)
  if arg[2] then take.time() end
end

if arg[1] == "history" then error(("m"):rep(20000)) end
events.run(function()
  take[arg[1]]()
  events.exit()
end)
