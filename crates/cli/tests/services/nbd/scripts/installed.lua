-- Uses the distribution's modules: one written in C, and one that supports several Lua versions.
local lpeg, json = require "lpeg", require "dkjson"
local capitals, stored = lpeg.Cs((lpeg.R "az" / string.upper + 1) ^ 0), {}

local function get(offset) return stored[json.encode { offset }] end

local function put(offset, data)
  if offset // 512 % 7 == 3 then lpeg.R "not a range" end
  stored[json.encode { offset }] = capitals:match(data)
end

open, get_size, pread, pwrite = require "sectors"(get, put)
