--- Tells the user when a layer runs under conditions that its protocol can't handle.
---@methods-of splay.layer

local base, core = require "splay.base_core", require "splay.layer_core"
local after = require("splay.layer.lifetime").methods.after

local LATE_REPLIES = 4 -- in a row, which no single pause or partition causes

local Layer = {} ---@class splay.layer.Layer

--- Warns the user that the layer can't work properly. Each distinct warning is printed once and
--- listed in the run's summary.
---
--- `if flood.p.over == "slow" then flood:warn "the queue overflows; raise flood.queue" end`
---@param text string the warning, which should name the setting that would fix the problem
function Layer:warn(text) core.warn(self.name .. ": " .. text) end

local warn = Layer.warn

local function find_hidden_groups() return require("splay.layer.members").hidden_groups() end

--- Declares that the protocol has to reach each of its members directly. If one of them is behind
--- NAT, the run prints a warning, unless the layer above has set this layer's `tolerates_nat`.
---
--- `flood:assume_no_nat()`
---@param positions integer[]? the nodes that must be reachable; defaults to the members
function Layer:assume_no_nat(positions)
  if not base.common("groups behind NAT", find_hidden_groups)[1] then return end
  after(self, 0, function()
    local hidden = require("splay.layer.members").count_hidden(positions or self._splay_members)
    if self.tolerates_nat or hidden == 0 then return end
    local text = "this protocol doesn't work behind NAT, which hides %d of its members;"
      .. " start it only on public nodes, and list them in `members`"
    warn(self, text:format(hidden))
  end)
end

--- Records whether a reply arrived late, in a protocol whose timeout is fixed. After four late
--- replies in a row, SPLAY warns that the timeout is too short for the network. To adapt the
--- timeout instead, use `layer.timeouts`.
---
--- `flood:note_reply(false)`
---@param is_late any truthy if the reply was late
---@param session table? a table that holds a separate count of late replies; use it when several
--- requests can be outstanding at once
---@param warning string? replaces the usual warning
function Layer:note_reply(is_late, session, warning)
  local holder = session or self
  if not (is_late or holder._late) then return end
  holder._late = is_late and (holder._late or 0) + 1 or nil
  if holder._late ~= LATE_REPLIES then return end
  local nat = require("splay.layer.members").has_nat() and "they are behind NAT, or " or ""
  local causes = nat .. "`timeout` is too short"
  warn(self, warning or ("some nodes only answer after a timeout: " .. causes))
end

return { methods = Layer }
