-- Clients read and write a register. One read near the end returns the first value.
-- Arguments: the numbers of clients and of operations.
require "splay.base"
local history = require "splay.check".history("register", "register")
local clients, operations = tonumber(arg[1]), tonumber(arg[2])
local value, begun = nil, 0

local function travel() events.sleep(math.random() / 100) end

local function write(number)
  local operation = history:invoke("write", number)
  travel()
  value = number
  travel()
  operation:ok()
end

local function read(number)
  local operation = history:invoke("read")
  travel()
  local result = number == operations - 50 and 1 or value
  travel()
  operation:ok(result)
end

events.run(function()
  for _ = 1, clients do
    events.thread(function()
      while begun < operations do
        begun = begun + 1
        if begun % 2 == 1 then write(begun) else read(begun) end
      end
    end)
  end
end)
