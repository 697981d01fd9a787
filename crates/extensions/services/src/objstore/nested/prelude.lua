-- Lets LuaJIT's functions take the numbers of Lua 5.3, and adds functions that LuaJIT lacks.
-- arguments.rs has the letters of the signatures.
local convert = ...

-- The tail call keeps the function's name and the caller's line in errors.
local function wrap(library, name, signature)
  local original = library[name]
  library[name] = function(...) return original(convert(signature, ...)) end
end

for _, entry in ipairs {
  { _G, { error = "-i", rawequal = "k", rawget = "-k", rawset = "-k-", select = "i-",
    unpack = "-i" } },
  { string, { byte = "sp", char = "i", format = "f-", len = "s", lower = "s", rep = "sps",
    reverse = "s", sub = "sp", upper = "s" } },
  { table, { concat = "lsi", insert = "-n-", move = "-iii-", remove = "-i" } },
  { math, { frexp = "s", randomseed = "s" } },
} do
  for name, signature in pairs(entry[2]) do wrap(entry[1], name, signature) end
end
for name in pairs(bit) do wrap(bit, name, "b") end

table.unpack = unpack

function table.pack(...) return { n = select("#", ...), ... } end
