-- Upper limits of times. They are exact in a simulation, where every test runs too. On the real
-- clock they allow for a machine that stalls the process.
local expect = require("splay.test").expect
local check = require "splay.check_core" -- the sandbox refuses it

local STALL = check and check.simulated() and 0 or 2

return {
  -- Expects that `seconds` is `wanted`, within `margin`.
  near = function(seconds, wanted, margin)
    expect(seconds).at_least(wanted - margin).at_most(wanted + margin + STALL)
  end,
  STALL = STALL,
}
