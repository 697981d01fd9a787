--- Lets the instances of a shared Lua state require `splay.base` and `splay.messages` without
--- running their files. The runtime loads this file after `splay.boot.loading`, before the program.

local preloaded, load_module = require("splay.shared_state_core").preloaded, _G.require

function _G.require(name)
  local module = preloaded(name)
  if module then return module end
  -- The call is a tail call, so that errors name the line of the program.
  return load_module(name)
end

return true
