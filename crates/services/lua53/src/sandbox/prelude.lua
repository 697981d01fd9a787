-- Removes the functions that a sandbox doesn't offer, and adds those that only Lua 5.1 has.
for _, name in ipairs { "dofile", "loadfile", "print", "xpcall" } do _G[name] = nil end
rawset(string, "dump", nil)

local next, type = next, type

local function getn(list) return #list end

local function maxn(t)
  local largest = 0
  for key in next, t do
    if type(key) == "number" and key > largest then largest = key end
  end
  return largest
end

local function foreach(t, visit)
  for key, value in next, t do
    local result = visit(key, value)
    if result ~= nil then return result end
  end
end

local function foreachi(list, visit)
  for i = 1, #list do
    local result = visit(i, list[i])
    if result ~= nil then return result end
  end
end

table.getn, table.maxn, table.foreach, table.foreachi = getn, maxn, foreach, foreachi
unpack = rawget(table, "unpack")
