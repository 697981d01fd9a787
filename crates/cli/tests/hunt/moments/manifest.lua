-- Nodes fetch a segment from each other, and a manifest names the newest one. The bug: the
-- manifest is synced and renamed 1 ms before its segment is synced.
require "splay.base"
local rpc = require "splay.rpc"
local check = require "splay.check"
local p = require("splay.cli").parameters { bug = false }

local SEGMENT = ("x"):rep(300)

local function read(name)
  local file = io.open(name)
  return file and file:read("*a"), file and file:close()
end

local function write(name, text)
  local file = assert(io.open(name, "w"))
  assert(file:write(text))
  file:close()
end

local number = tonumber((read("manifest"))) or 0
local whole = number == 0 or read("segment" .. number) == SEGMENT
check.always("the manifest names a whole segment", function() return whole end)

function fetch() return SEGMENT end

local function add(segment)
  number = number + 1
  write("segment" .. number, segment)
  if not p.bug then assert(io.sync("segment" .. number)) end
  write("manifest.new", number)
  assert(io.sync("manifest.new"))
  assert(os.rename("manifest.new", "manifest"))
  events.sleep(0.001)
  assert(io.sync("segment" .. number))
  os.remove("segment" .. number - 1)
end

events.run(function()
  assert(rpc.server(job.me))
  while true do
    events.sleep(4 + math.random())
    local segment = rpc.call(misc.random_pick(job.nodes), "fetch", 1)
    if segment then add(segment) end
  end
end)
