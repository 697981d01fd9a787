-- Prints all that an object store and a journal hold, then changes both.
local objstore, journal = require "splay.objstore", require "splay.journal"
local json = require "splay.json"

local store = assert(objstore.open({ directory = "objects" }))
local function show(title, values)
  local names = {}
  for name in pairs(values or {}) do names[#names + 1] = name end
  table.sort(names)
  for _, name in ipairs(names) do print("  " .. title, name, tostring(values[name])) end
end
local function visible(text)
  return (text:gsub("[^%g ]", function(byte) return ("<%d>"):format(byte:byte()) end))
end
for _, id in ipairs(store:list()) do
  local size, changed = store:stat(id)
  print(id, store:version(id), size, changed, visible(store:read(id)))
  show("attribute", store:getxattrs(id))
  show("entry", store:map_get_vals(id, "", "", 1000))
  print("  header", store:map_read_header(id))
end
print("removed", store:read("removed"), store:version("removed"))
local status, output = store:exec("votes", [[
  function add(input, output)
    output:append(tostring(tonumber(cls.map_get_val("count"):str()) + tonumber(input:str())))
  end
  cls.register(add)]], "add", "1")
print("one more", status, output)
store:close()

local log, records = journal.open("votes.journal")
for number, record in ipairs(records) do
  local text = json.encode(record)
  if type(record) == "table" then
    -- The order of JSON's fields is that of the table, which differs from version to version.
    local fields = {}
    for name, value in pairs(record) do fields[#fields + 1] = name .. " " .. json.encode(value) end
    table.sort(fields)
    text = table.concat(fields, ", ")
  end
  print("record", number, text)
end
assert(log:append("new"))
log:close()
print("records now", #select(2, journal.open("votes.journal")))
