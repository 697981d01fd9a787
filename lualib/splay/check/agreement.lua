--- Compares the nodes' states for a `check.converges` without a condition. The comparison reads
--- nothing of its instance, so it's evaluated once for all.
local M = {}

local MAX_SHOWN_BYTES = 200

local function is_utf8(text)
  return not text:gsub("[\194-\244][\128-\191]+", ""):find "[\128-\255]"
end

local function escape(character) return ("\\x%02x"):format(character:byte()) end

-- `from` is the first byte of a long string that matters.
local function shown(value, from)
  if type(value) == "string" and #value > MAX_SHOWN_BYTES then
    from = math.max(1, math.min((from or 1) - MAX_SHOWN_BYTES / 4, #value - MAX_SHOWN_BYTES + 1))
    local part = shown(value:sub(from, from + MAX_SHOWN_BYTES - 1))
    return ("%s (from byte %d of %d)"):format(part, from, #value)
  elseif type(value) == "string" then
    local quoted = ("%q"):format(value)
    return is_utf8(value) and quoted or (quoted:gsub("[\128-\255]", escape))
  end
  if type(value) == "number" and tonumber(tostring(value)) ~= value then
    return ("%.17g"):format(value)
  end
  return type(value) == "table" and "a table" or tostring(value)
end

local function step_to(key)
  if type(key) == "string" and key:find "^[%a_][%w_]*$" then return "." .. key end
  return "[" .. shown(key) .. "]"
end

-- Returns the path to a difference, and both values there.
local function difference(a, b)
  if a == b or (a ~= a and b ~= b) then return nil end
  if type(a) ~= "table" or type(b) ~= "table" then return "", a, b end
  for key, value in pairs(a) do
    local path, in_a, in_b = difference(value, b[key])
    if path then return step_to(key) .. path, in_a, in_b end
  end
  for key, value in pairs(b) do
    if a[key] == nil then return step_to(key), nil, value end
  end
end

local function first_different_byte(a, b)
  if type(a) ~= "string" or type(b) ~= "string" then return 1 end
  local i = 1
  while a:byte(i) == b:byte(i) do i = i + 1 end
  return i
end

local function part_of(node, field)
  if not field then return node.state end
  if type(node.state) == "table" then return node.state[field] end
end

-- If the nodes disagree, the reason is followed by the path to the difference, and the two nodes.
---@param nodes table[]
---@param field string?
---@return boolean, string?, string?, integer?, integer?
function M.agree(nodes, field)
  if not nodes[1] then return true end
  local first = part_of(nodes[1], field)
  for i = 2, #nodes do
    local path, a, b = difference(first, part_of(nodes[i], field))
    if path then
      local one, other = nodes[1].position, nodes[i].position
      local from = first_different_byte(a, b)
      local reason = ("%s%s is %s at node %d, and %s at node %d"):format(
        field or "state", path, shown(a, from), one, shown(b, from), other)
      if nodes[1].state == nil or nodes[i].state == nil then
        reason = reason .. " (a client without state shouldn't call check.expose)"
      end
      return false, reason, (field and step_to(field) or "") .. path, one, other
    end
  end
  return first ~= nil or not field, field and "no instance exposes `" .. field .. "`"
end

M.shown, M.step_to, M.part_of = shown, step_to, part_of

return M
