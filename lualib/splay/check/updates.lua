--- Makes the conditions of `check.set` and `check.counter`, which compare the exposed states with a
--- ledger of the updates in all instances.
local agreement = require "splay.check.agreement"
local shown, step_to, part_of = agreement.shown, agreement.step_to, agreement.part_of

local M = {}

-- The beginning of an update has `add` or `remove`. Its end has the number of the beginning.
---@class splay.check.step
---@field add (string|number)?
---@field remove (string|number)?
---@field ends integer?
---@field outcome ("ok"|"fail")?

-- The updates of one element, by the numbers of their steps.
---@class splay.check.element
---@field additions integer those that haven't failed
---@field acknowledged integer the latest beginning of an acknowledged addition; 0: none
---@field removals integer those that haven't ended
---@field removed integer the latest end of an acknowledged removal
---@field witness integer? the first node that had it

---@class splay.check.ledger
---@field sort "set"|"counter"
---@field steps integer
---@field successes integer the acknowledged updates
---@field open table<integer, splay.check.step>
---@field elements table<string|number, splay.check.element>
---@field order (string|number)[] the elements, so that the same one is named on every machine
---@field phantom (string|number)? an element that a node had, although all its additions failed
---@field complete table<integer, table> by node: its set, if that has passed since the last step
---@field least number the range of a counter
---@field most number
local Ledger = {}
Ledger.__index = Ledger

---@param begun splay.check.step
---@param step splay.check.step the same, or the end of that update
function Ledger:add_to_set(begun, step)
  local value = begun.add or begun.remove --[[@as string|number]]
  if not self.elements[value] then
    self.elements[value] = { additions = 0, acknowledged = 0, removals = 0, removed = 0 }
    self.order[#self.order + 1] = value
  end
  local element = self.elements[value]
  if begun.remove then
    element.removals = element.removals + (step.outcome and -1 or 1)
    if step.outcome == "ok" then element.removed = self.steps end
  elseif step.outcome == "ok" then
    element.acknowledged = math.max(element.acknowledged, step.ends)
  else
    element.additions = element.additions + (step.outcome and -1 or 1)
    if element.additions == 0 and element.witness then self.phantom = self.phantom or value end
  end
end

-- An attempt widens the range in its direction. Its outcome closes the range again on one side.
---@param begun splay.check.step
---@param step splay.check.step
function Ledger:add_to_counter(begun, step)
  local amount = begun.add --[[@as number]]
  local far, near = "most", "least"
  if amount < 0 then far, near = near, far end
  if step.outcome == "ok" then
    self[near] = self[near] + amount
  else
    self[far] = self[far] + (step.outcome and -amount or amount)
  end
end

---@param step splay.check.step?
---@return boolean added false: there is no further step
function Ledger:add(step)
  if not step then return false end
  self.steps = self.steps + 1
  if next(self.complete) then self.complete = {} end
  local begun = step
  if step.ends then
    begun, self.open[step.ends] = self.open[step.ends], nil
  else
    self.open[self.steps] = step
  end
  if step.outcome == "ok" then self.successes = self.successes + 1 end
  if self.sort == "set" then self:add_to_set(begun, step) else self:add_to_counter(begun, step) end
  return true
end

---@param ledger splay.check.ledger
---@param value any
---@param is_due boolean
---@param position integer
---@return string? fault
---@return any? element
local function fault_of_set(ledger, value, is_due, position)
  if value ~= nil and type(value) ~= "table" then return "has " .. shown(value) .. ", not a set" end
  -- The runtime passes the same table again for as long as a node's state doesn't change.
  if value and ledger.complete[position] == value then return nil end
  local has, elements = is_due and {}, ledger.elements
  for key, entry in pairs(value or {}) do
    if entry == true or entry == false then
      entry = entry and key
    elseif type(key) ~= "number" then
      entry = key
    end
    local element = entry and elements[entry]
    if entry and not element then return "has " .. shown(entry) .. ", which nobody added", entry end
    if element and element.additions == 0 then
      return "has " .. shown(entry) .. ", although no addition of it took effect", entry
    end
    if has and entry then has[entry] = true end
    if element and not element.witness then element.witness = position end
  end
  if not has then return nil end
  for _, entry in ipairs(ledger.order) do
    local element = not has[entry] and elements[entry]
    if element and element.removals == 0 and element.acknowledged > element.removed then
      return "lacks " .. shown(entry) .. ", which was acknowledged", entry
    end
  end
  ledger.complete[position] = value
end

---@param ledger splay.check.ledger
---@param value any
---@param is_due boolean
---@return string? fault
local function fault_of_counter(ledger, value, is_due)
  local least, most = ledger.least, ledger.most
  local is_whole = type(value) == "number" and value % 1 == 0
  if not is_due or is_whole and least <= value and value <= most then return nil end
  local range = least == most and shown(least) or shown(least) .. " to " .. shown(most)
  return ("has %s, but the updates add up to %s"):format(shown(value), range)
end

-- Returns a condition and an empty ledger. If the condition fails, its reason is followed by the
-- path to the wrong value, the node, and a list with the wrong element of a set.
---@param sort "set"|"counter"
---@param field string?
---@return function condition
---@return splay.check.ledger ledger
function M.condition(sort, field)
  local fault_of = sort == "set" and fault_of_set or fault_of_counter
  local path = field and step_to(field) or ""
  local function condition(ledger, nodes, is_due)
    for _, node in ipairs(nodes) do
      local value = part_of(node, field)
      local fault, element = fault_of(ledger, value, is_due, node.position)
      if fault then
        if field and value == nil then fault = "doesn't expose `" .. field .. "`" end
        return false, ("node %d %s"):format(node.position, fault), path, node.position, { element }
      end
    end
    if not ledger.phantom then return true end
    local text = "node %d had %s, although no addition of it took effect"
    local witness = ledger.elements[ledger.phantom].witness
    return false, text:format(witness, shown(ledger.phantom)), path, witness, { ledger.phantom }
  end
  return condition, setmetatable({
    sort = sort, steps = 0, successes = 0, open = {}, elements = {}, order = {}, least = 0,
    most = 0, complete = {},
  }, Ledger)
end

return M
