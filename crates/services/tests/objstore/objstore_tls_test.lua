-- Tests of an object store over TLS, with both ends in this instance.
require "splay.base"
local objstore = require "splay.objstore"
local identity = require "tls_identity"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

local own = { certificate_pem = identity.certificate, key_pem = identity.key }

-- Serves a store and returns a function that connects to it.
local function serving(port, store, service)
  service.port, service.tls = { ip = "127.0.0.1", port = port }, service.tls or own
  expect(objstore.serve(store, service)).is_true()
  return function(tls, secret)
    local node = { ip = "127.0.0.1", port = port }
    return objstore.connect(node, { tls = tls, secret = secret, timeout = 5 })
  end
end

describe("a store over TLS", function()
  it("is as one without", function()
    local store = objstore.open()
    local far = serving(26940, store, {}) { ca = identity.authority }
    local bytes = ("\0\255x"):rep(50000)
    expect(far:write_full("o", bytes)).is_true()
    expect(far:read("o") == bytes).is_true()
    expect(far:read("o", nil, 2)).equal("\0\255")
    expect({ far:stat("none") }).same { nil, "No such file or directory", 2 }
    local script = "function h(i, o) cls.log('a') o:append(i:str()) return 2 end cls.register(h)"
    expect({ far:exec("o", script, "h", "in") }).same { 2, "in", { "a" } }
    expect(function() far:exec("o", 1, "h") end).errors("bad argument #2 to 'exec'")
    expect(select(2, far:write("o", 0))).contains("string expected")
  end)

  it("asks for its secret too", function()
    local connect = serving(26941, objstore.open(), { secret = "s3" })
    local trust = { ca = identity.authority }
    expect(connect(trust, "s3"):create("o")).is_true()
    expect({ connect(trust):create("o") })
      .same { nil, "the store asks for a secret (see --secret-file)", 13 }
    expect({ connect(trust, "no"):create("o") }).same { nil, "the store there has another secret" }
  end)

  it("is reached by nobody who does not trust it", function()
    local connect = serving(26942, objstore.open(), {})
    expect({ connect({}):list() }).same { nil, "certificate verify failed (unknown issuer)" }
    expect({ connect({ ca = identity.authority, server_name = "elsewhere" }):list() })
      .same { nil, "certificate verify failed (not valid for this name)" }
    expect({ connect({ ca = "nothing" }):list() })
      .same { nil, "no certificate of an authority in PEM form" }
    local plain = connect(nil)
    plain.timeout = 1
    expect(plain:list()).is_nil()
  end)

  it("offers its functions and nothing else", function()
    local connect = serving(26943, objstore.open(), {})
    local carrier = connect({ ca = identity.authority }).rpc
    local node = { ip = "127.0.0.1", port = 26943 }
    for _, name in ipairs { "os.time", "object_store.close", "object_store", "print" } do
      expect({ carrier.acall(node, { name }) })
        .same { false, "not available to remote callers: " .. name }
    end
    expect({ carrier.acall(node, "x") }).same { false, "not available to remote callers: nothing" }
  end)

  it("needs a certificate that can be used", function()
    local store = objstore.open()
    expect({ objstore.serve(store, { port = 26944, tls = {} }) })
      .same { nil, "a server needs a certificate and a key" }
  end)
end)

test.run()
