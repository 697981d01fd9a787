-- Exposes a large set that only a weak table refers to, while every allocation runs a full
-- collection. The set's strings can then be freed as soon as they have been encoded.
require "splay.base"
local check, states = require "splay.check", require "splay.check_states_core"

---@param round integer
local function encode_garbage(round)
  local state, set = setmetatable({}, { __mode = "v" }), {}
  for i = 1, 64 do set[round .. " is the round of element " .. i] = true end
  collectgarbage()
  state.set, set = set, nil
  assert(not states.encode(state))
end

collectgarbage("setpause", 0)
collectgarbage("setstepmul", 0)
for round = 1, 3 do encode_garbage(round) end
check.reachable "the end"()
