-- Tests of splay.cpu. The tests of the command line have its times in simulations.
require "splay.base"
local cpu, test = require "splay.cpu", require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

describe("spend", function()
  it("does the work of two threads one after the other", function()
    local began = misc.time()
    events.thread(function() cpu.spend(0.02) end)
    events.yield()
    cpu.spend(0.02)
    expect(misc.time() - began > 0.0399).truthy()
  end)

  it("refuses what is no time", function()
    for _, seconds in ipairs { -1, 0 / 0, math.huge } do
      expect(function() cpu.spend(seconds) end).errors("work takes 0 to 3600 seconds")
    end
    expect(function() cpu.spend("long") end).errors("number expected")
  end)
end)

test.run()
