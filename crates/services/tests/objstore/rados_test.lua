-- Tests of rados and clslua over a store of this instance and over a served one.
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local rados, clslua, objstore = require "rados", require "clslua", require "splay.objstore"

local SCRIPT = [[
  function count(input, output)
    local ok, old = pcall(objclass.map_get_val, "n")
    local new = bufferlist.new()
    new:append(tostring((ok and tonumber(old:str()) or 0) + #input))
    objclass.map_set_val("n", new)
    objclass.log("now", new:str())
    output:append(new:str())
  end
  objclass.register(count)
]]

local function works(cluster)
  expect({ cluster:open_ioctx("data") }).same { nil, "not connected" }
  expect(cluster:connect()).equal(0)
  expect(function() cluster:connect() end).errors("already connected")
  local ioctx = cluster:open_ioctx("data")
  expect(ioctx:write("o", "texts", 4, 1)).equal(0)
  expect(function() ioctx:write("o", "texts", 6, 0) end).errors("bad argument #3 to 'write'")
  expect(ioctx:read("o", 100, 0)).equal("\0text")
  expect((ioctx:stat("o"))).equal(5)
  expect({ cluster:open_ioctx("other"):stat("o") }).same { nil, "No such file or directory", -2 }
  expect(ioctx:setxattr("o", "owner", "me too", 2)).equal(0)
  expect(ioctx:getxattr("o", "owner")).equal("me")
  expect(ioctx:omapset("o", { n = "3" })).equal(0)
  expect(ioctx:omapget("o")).same { n = "3" }
  expect(ioctx:omapget("o", "n", 5)).same {}
  expect({ clslua.exec(ioctx, "o", SCRIPT, "count", "ab") }).same { 0, "5", { "now 5" } }
  local ret, reason, number = clslua.exec(ioctx, "o", SCRIPT, "none", "")
  expect({ ret, reason, number }).same { nil, "Operation not supported", -95 }
  expect(function() clslua.exec(ioctx, "o", SCRIPT, 7, "") end)
    .errors("bad argument #4 to 'exec'")
  -- The input format of the first version of cls-lua: MessagePack.
  local pack = "\147\218" .. string.char(math.floor(#SCRIPT / 256), #SCRIPT % 256) .. SCRIPT
    .. "\165count\161x"
  expect({ ioctx:exec("o", "lua", "eval", pack, #pack) }).same { 0, "6", { "now 6" } }
  expect({ select(2, ioctx:exec("o", "lua", "eval", pack, 9)) }).contains(-22)
  ioctx:close()
  cluster:shutdown()
end

describe("lua-rados", function()
  it("works without a server", function() works(rados.create("admin")) end)

  it("works with a server that has a secret", function()
    expect(objstore.serve(objstore.open(), { port = 26920, secret = "s3" })).is_true()
    local cluster = rados.create()
    cluster:conf_set("mon host", "127.0.0.1:26920")
    cluster:conf_set("key", "s3")
    works(cluster)
    cluster:conf_set("key", "guessed")
    expect(cluster:connect()).equal(0)
    expect({ cluster:open_ioctx("data"):read("o", 1, 0) })
      .same { nil, "the store there has another secret" }
    require("splay.rpc").stop_server(26920)
  end)
end)

test.run()
