-- Small questions whose answers must not depend on the size of the job or on the Lua states. The
-- argument names a probe. Every instance runs it, and prints "ok" or the reason why it failed.
require "splay.base"
local me, total = job.position, job.total
local probes = {}

local function same(found, expected)
  if found ~= expected then
    error(("found %s, expected %s"):format(tostring(found), tostring(expected)), 2)
  end
end

local function has_nodes(copy)
  same(copy.nodes and #copy.nodes, total)
  same(type(copy.get_live_nodes), "function")
  for name in pairs(copy) do same(name:match "^[%l_]+$", name) end
end

-- Lets all other instances run.
local function wait() events.sleep(0.05) end

-- The table `job` ---------------------------------------------------------------------------------

function probes.job_copied() has_nodes(misc.dup(job)) end

function probes.job_pairs()
  local copy = {}
  for name, value in pairs(job) do copy[name] = value end
  has_nodes(copy)
end

function probes.job_next()
  local copy = {}
  for name, value in next, job do copy[name] = value end
  has_nodes(copy)
end

function probes.job_foreach()
  local copy = {}
  table.foreach(job, function(name, value) copy[name] = value end)
  has_nodes(copy)
end

function probes.job_loaded() has_nodes(loadstring "return misc.dup(_G['jo' .. 'b'])"()) end

function probes.job_rawget()
  same(type(rawget(job, "get_live_nodes")), "function")
  same(#rawget(job, "nodes"), total)
end

function probes.job_rawset()
  rawset(job, "nodes", nil)
  same(job.nodes, nil)
  same(#job.get_live_nodes() > 0, true)
end

function probes.job_assigned()
  job[1], job.own, job.nodes = "one", "own", nil
  same(job.nodes, nil)
  same(rawget(job, 1) .. rawget(job, "own"), "oneown")
  job.get_live_nodes = nil
  same(job.get_live_nodes, nil)
end

function probes.job_without_metatable()
  same(getmetatable(job), nil)
  same(job.get_live_nodes, job.get_live_nodes)
end

function probes.job_with_defaults()
  local metatable = { __index = { fanout = 3 } }
  same(setmetatable(job, metatable), job)
  same(job.fanout, 3)
  has_nodes(job)
  same(getmetatable(job), metatable)
end

function probes.job_as_defaults()
  local own = setmetatable({}, { __index = job })
  same(own.nodes[me], job.me)
  same(#own.nodes, total)
  same(next(own), nil)
end

-- The function `get_live_nodes` has no encoding.
function probes.job_encoded()
  local benc, cjson, messages = require "splay.benc", require "cjson", require "splay.messages"
  same(pcall(benc.encode, job), false)
  same(pcall(cjson.encode, job), false)
  same(pcall(messages.send, job.me, "job", job), false)
  job.get_live_nodes = nil
  same(#benc.decode(benc.encode(job)).nodes, total)
  same(#cjson.decode(cjson.encode(job)).nodes, total)
end

function probes.job_changed_list()
  job.nodes[1].mark = me
  table.insert(job.nodes, job.me)
  wait()
  same(job.nodes[1].mark, me)
  same(#job.nodes, total + 1)
end

-- Standard functions and libraries ----------------------------------------------------------------

function probes.errors_of_raw_functions()
  local calls = {
    pairs = function() pairs(nil) end,
    next = function() next(1) end,
    rawget = function() rawget(1, 1) end,
    rawset = function() rawset(1, 1, 1) end,
    setmetatable = function() setmetatable({}) end,
  }
  for name, call in pairs(calls) do
    same(select(2, pcall(call)):match "app%.lua:%d+: bad argument #%d to '(%a+)'", name)
  end
end

function probes.string_methods()
  function string.mine() return me end
  getmetatable("").__mod = function() return me end
  wait()
  same(("x"):mine(), me)
  same("x" % 1, me)
end

function probes.changed_libraries()
  math.mine, misc.mine, events.mine, require("splay.dht").mine = me, me, me, me
  wait()
  same(math.mine + misc.mine + events.mine + require("splay.dht").mine, 4 * me)
end

function probes.settings_of_libraries()
  local rpc, cjson = require "splay.rpc", require "cjson"
  rpc.settings.default_timeout = me
  cjson.encode_max_depth(me + 10)
  wait()
  same(rpc.settings.default_timeout, me)
  same(cjson.encode_max_depth(), me + 10)
end

function probes.modules()
  package.preload.mine = function() return me end
  package.loaded.other = me
  wait()
  same(require "mine" + require "other", 2 * me)
end

function probes.strict_globals()
  setmetatable(_G, { __index = function(_, name) error("no global " .. name, 0) end })
  wait()
  same(select(2, pcall(function() return missing end)), "no global missing")
  same(type(os.time), "function")
  same(#job.nodes, total)
end

function probes.replaced_random()
  math.random = function() return me end
  wait()
  same(math.random(), me)
end

function probes.random_numbers()
  math.randomseed(7)
  local first = math.random(1e9)
  math.randomseed(7)
  wait()
  same(math.random(1e9), first)
end

function probes.metatables_of_sockets()
  local udp = socket.udp()
  local metatable = getmetatable(udp)
  if type(metatable) == "table" then
    metatable.mine = me
    wait()
    same(metatable.mine, me)
  end
  udp:close()
end

-- What the sandbox lacks --------------------------------------------------------------------------

function probes.debug_job()
  same(debug.getmetatable(job), nil)
  debug.setmetatable(job, {})
  has_nodes(job)
end

function probes.debug_string_methods()
  debug.getmetatable("").__call = function() return me end
  wait()
  same(("x")(), me)
end

function probes.ffi_same_declarations()
  local ffi = require "ffi"
  ffi.cdef "struct point { int x, y; };"
  wait()
  ffi.cdef("struct wrapped { $ value; };", ffi.typeof "int")
  same(ffi.new("struct point", me).x + ffi.new("struct wrapped", me).value, 2 * me)
  same(pcall(ffi.cdef, "struct point { int x, y; };"), false)
end

function probes.ffi_anonymous_metatype()
  local ffi = require "ffi"
  local point = ffi.metatype(ffi.typeof "struct { int x; }", { __len = function() return me end })
  wait()
  same(#point(), me)
end

-- What a shared state can only warn of ------------------------------------------------------------

local function growth(count)
  local before, store = count(), {}
  for i = 1, me == 1 and 1e5 or 0 do store[i] = i end
  if me == 1 then same(count() - before > 700, true) end
  return store
end

function probes.memory() growth(function() return collectgarbage "count" end) end

function probes.memory_by_gcinfo() growth(gcinfo) end

function probes.weak_tables()
  local weak = setmetatable({}, { __mode = "v" })
  for _ = 1, 2 do
    (function() weak[1] = {} end)()
    collectgarbage()
    same(weak[1], nil)
  end
end

function probes.stopped_collector()
  collectgarbage "stop"
  same(collectgarbage "isrunning", false)
end

function probes.tuned_collector()
  collectgarbage("setpause", 150)
  same(collectgarbage("setpause", 200), 150)
end

function probes.ffi_metatype()
  local ffi = require "ffi"
  ffi.cdef "typedef struct { int x; } point;"
  same(#ffi.metatype("point", { __len = function() return me end })(), me)
end

function probes.ffi_other_declarations()
  local ffi = require "ffi"
  ffi.cdef(("typedef char name[%d];"):format(me))
  same(ffi.sizeof "name", me)
end

function probes.ffi_finaliser()
  local ffi, finalised = require "ffi", false
  ffi.gc(ffi.new "int[1]", function() finalised = true end)
  same(finalised, false)
end

function probes.debug_hook()
  local function hook() end
  debug.sethook(hook, "", 1e9)
  wait()
  same(debug.gethook(), hook)
  debug.sethook()
end

function probes.debug_registry()
  debug.getregistry().mine = me
  wait()
  same(debug.getregistry().mine, me)
end

function probes.debug_metatable_of_numbers()
  debug.setmetatable(0, { __index = { mine = me } })
  wait()
  same((0).mine, me)
end

function probes.debug_metatable_of_strings()
  debug.setmetatable("", { __index = setmetatable({ mine = me }, { __index = string }) })
  wait()
  same(("x").mine, me)
end

function probes.metatable_of_files()
  getmetatable(io.stdin).mine = me
  wait()
  same(io.stdin.mine, me)
end

function probes.compiler()
  jit.on()
  same(jit.status(), true)
end

-- It prints its line when the instance ends.
function probes.finaliser_at_the_end()
  kept = newproxy(true)
  getmetatable(kept).__gc = function() print(job.position == me and "ok" or "another instance") end
  return "silent"
end

events.run(function()
  local ok, result = pcall(probes[arg[1]])
  if result ~= "silent" then print(ok and "ok" or result) end
end)
