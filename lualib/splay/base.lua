--- Defines the globals that most applications use: `socket`, `events`, `log`, `misc`, `coxpcall`
--- and the `splay` namespace. For example, `splay.rpc` is equivalent to `require "splay.rpc"`.
---
--- ```lua not run: only the main chunk can call `events.run`
--- require "splay.base"
--- events.run(function()
---   print("hello world")
--- end)
--- ```
local G, globals = _G, require("splay.base_core").globals

G.coxpcall = require "splay.coxpcall"
G.events = require "splay.events"
G.socket = require "splay.socket"
G.log = require "splay.log"
G.misc = require "splay.misc"

local splay = type(G.splay) == "table" and G.splay or {}
G.splay = splay
for _, name in ipairs { "events", "socket", "log", "misc" } do splay[name] = G[name] end
if not getmetatable(splay) then
  setmetatable(splay, {
    __index = function(t, name)
      -- The global `require` applies the restrictions of the program.
      local ok, module = pcall(globals().require, "splay." .. tostring(name))
      if not ok then return nil end
      t[name] = module
      return module
    end,
  })
end

return true
