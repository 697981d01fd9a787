-- Changes a large set at random, in each of the forms that `check.set` accepts. At one step, the
-- set briefly contains an element that nobody added, and the program prints the expected report.
require "splay.base"
local check = require "splay.check"
local is_array, is_text, is_nested = math.random(3) == 1, math.random(2) == 1, math.random(2) == 1
local elements, stranger, last_step = {}, math.random(60), math.random(400)

---@param number integer
local function element(number) return is_text and "element " .. number or number end

check.expose(function() return is_nested and { a = { misc.time() }, s = elements } or elements end)
local set = check.set("it", 1000, is_nested and "s" or nil)
for number = 1, 60 do
  if number ~= stranger then set:add(element(number)) end
end

---@param number integer
local function insert(number)
  if is_array then
    table.insert(elements, math.random(#elements + 1), element(number))
  else
    elements[element(number)] = true
  end
end

events.run(function()
  local absent = ({ false })[math.random(2)]
  for number = 1, is_array and 0 or 60 do elements[element(number)] = absent end
  for _ = 1, last_step do
    local number = math.random(60)
    if number ~= stranger and math.random(4) > 1 then
      insert(number)
    elseif is_array then
      table.remove(elements, math.random(#elements + 1))
    else
      elements[element(number)] = absent
    end
    if math.random(2) == 1 then events.sleep(0.01) end
  end
  insert(stranger)
  print((is_text and "has %q" or "has %d"):format(element(stranger)) .. ", which nobody added")
  events.sleep(0.001)
  elements = {}
  events.sleep(1)
end)
