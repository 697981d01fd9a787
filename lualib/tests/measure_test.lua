local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local measure = require "splay.measure"

describe("measure", function()
  it("takes names, numbers and keys", function()
    expect(select("#", measure("latency", 0.5))).equal(0)
    expect(select("#", measure("hops", 3, "key"))).equal(0)
    expect(select("#", measure.record("hops", 3, 17))).equal(0)
  end)

  it("refuses what is no sample", function()
    expect(function() measure("", 1) end).errors("a sample needs a name")
    expect(function() measure("x", 0 / 0) end).errors("not a finite number")
    expect(function() measure("x", math.huge) end).errors("not a finite number")
    expect(function() measure("x", "soon") end).errors("number expected")
    expect(function() measure(("x"):rep(101), 1) end).errors("more than 100 bytes")
  end)

  it("refuses a key that it cannot write", function()
    for _, key in ipairs { {}, { ip = "10.0.0.1" }, print, coroutine.create(function() end) } do
      expect(function() measure("x", 1, key) end).errors("the key of a sample must be")
    end
  end)
end)

test.run()
