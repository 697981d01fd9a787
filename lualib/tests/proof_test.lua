-- Tests of splay.proof.
require "splay.base"
local proof = require "splay.proof"
local rpc = require "splay.urpc"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

local node = { ip = "127.0.0.1", port = 24731 }
local silent = { ip = "127.0.0.1", port = 24732 }

describe("alive", function()
  it("is who answers", function()
    expect(rpc.server(node.port)).truthy()
    expect(proof.alive(rpc, 0.1, { silent, node }, 0.5)).same({ node })
    expect(proof.alive(rpc, 0, { node }, 0.5)).same({ node })
    local nodes, reason = proof.alive(rpc, 0, { silent, node }, 0.5)
    expect(nodes).is_nil()
    expect(reason).equal("1 of 2 nodes does not answer")
    rpc.stop_server(node.port)
  end)
end)

describe("explore", function()
  local nodes = {}
  for i = 1, 5 do nodes[i] = { ip = "127.0.0.1", port = 24733 + i } end

  it("asks each node that an answer names once", function()
    local asked = 0
    -- This instance serves all nodes. Each answer names two more.
    function links()
      asked = asked + 1
      return { number = asked, nodes = { nodes[asked], nodes[asked + 1], silent } }
    end
    for i = 1, 5 do expect(rpc.server(nodes[i].port)).truthy() end
    local found = proof.explore(rpc, nodes[1], "links", 0.5)
    expect(#found).equal(5)
    expect(asked).equal(5)
    for i = 1, 5 do expect(found[i].number).equal(i) end
    for i = 1, 5 do rpc.stop_server(nodes[i].port) end
  end)
end)

describe("judge", function()
  -- Returns the printed lines and the argument of os.exit.
  local function judged(position, settings)
    local old_job, old_exit, old_print = job, os.exit, print
    local printed, code
    job = { position = position, me = node, first = node, nodes = { node }, total = 1 }
    os.exit = function(c)
      code = c
      error("exit", 0)
    end
    print = function(text) printed = text end
    local ok, reason = pcall(proof.judge, settings)
    job, os.exit, print = old_job, old_exit, old_print
    expect(ok or reason == "exit" or reason).is_true()
    return printed, code
  end

  it("prints the verdict once the property holds", function()
    local tries = 0
    local text, code = judged(1, {
      what = "ring", rpc = rpc, limit = 5, every = 0.05,
      property = function()
        tries = tries + 1
        return tries == 3, "try " .. tries
      end,
    })
    expect(text).equal("ring correct: try 3")
    expect(code).equal(0)
  end)

  it("gives up at the limit", function()
    local text, code = judged(1, {
      what = "ring", rpc = rpc, limit = 0.2, every = 0.05,
      property = function() return nil, "open at 7" end,
    })
    expect(text).equal("ring wrong: open at 7")
    expect(code).equal(1)
  end)

  it("does not call wrong what is too early to judge", function()
    local text, code = judged(1, {
      what = "ring", rpc = rpc, limit = 0.2, every = 0.05,
      property = function() return nil, "3 nodes are joining", "unfinished" end,
    })
    expect(text).equal("ring unfinished: 3 nodes are joining")
    expect(code).equal(1)
  end)

  it("ends the nodes that the property names", function()
    local ended = 0
    local old_exit = events.exit
    events.exit = function() ended = ended + 1 end
    local other = { ip = "127.0.0.1", port = 24733 }
    expect(rpc.server(other.port)).truthy()
    local text, code = judged(1, {
      what = "ring", rpc = rpc, every = 0.01,
      property = function() return true, "two", { node, other } end,
    })
    events.exit = old_exit
    rpc.stop_server(other.port)
    expect(text).equal("ring correct: two")
    expect(code).equal(0)
    expect(ended).equal(1)
  end)

  it("calls a node again whose connection broke, but none that is gone", function()
    for reason, expected in pairs { closed = 2, timeout = 2, ["connection refused"] = 1 } do
      local calls = 0
      local function acall()
        calls = calls + 1
        return false, reason
      end
      judged(1, {
        what = "ring", rpc = { acall = acall }, every = 0.01,
        property = function() return true, "two", { { ip = "127.0.0.1", port = 24733 } } end,
      })
      expect(calls).equal(expected)
    end
  end)

  it("keeps the others waiting as long as the first one judges", function()
    local old_sleep, slept = events.sleep, 0
    expect(rpc.server(node.port)).truthy()
    -- Long waits end at once. The third one ends the judgement.
    events.sleep = function(seconds)
      if seconds < 30 then return old_sleep(seconds) end
      slept = slept + 1
      job.judges = slept < 3 or nil
    end
    local text, code = judged(2, { what = "ring", rpc = rpc, limit = 5 })
    events.sleep = old_sleep
    rpc.stop_server(node.port)
    expect(text).is_nil()
    expect(code).equal(1)
    expect(slept).equal(3)
  end)

  it("leaves all running if asked to", function()
    local text, code = judged(1, {
      what = "ring", rpc = rpc, limit = 1, every = 0.01, stay = true,
      property = function() return true, "fine" end,
    })
    expect(text).equal("ring correct: fine")
    expect(code).is_nil()
  end)
end)

test.run()
