-- Tests of splay.signatures without a job. The tests of the command line sign on several nodes.
local signatures, test = require "splay.signatures", require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

describe("set_costs", function()
  it("names a wrong cost", function()
    expect(function() signatures.set_costs { verfy = 1 } end).errors("`verfy` has no cost")
    expect(function() signatures.set_costs { sign = -1 } end).errors("the cost of `sign`")
  end)
end)

describe("sign", function()
  it("refuses a second value, which the signature would not cover", function()
    expect(function() signatures.sign("prepare", 1) end).errors("one value expected")
    expect(function() signatures.verify(1, "prepare", 1, "") end).errors("one value expected")
  end)
end)

test.run()
