--- Replaces clocks, dates and the environment of a program in a simulation. All clocks show virtual
--- time, the time zone is UTC, and there are no environment variables. The runtime loads this file
--- once, before the program. It does not change `os.execute` and `io.popen`. A run with them
--- repeats exactly only if the other programs do.

local core, base = require "splay.misc_core", require "splay.base_core"
local date, floor, io_type = os.date, math.floor, io.type
local own = base.own

-- Days from 1970-01-01 to a day of the proleptic Gregorian calendar. `month` may lie outside 1 to
-- 12. Source: H. Hinnant, "chrono-compatible low-level date algorithms". Years begin in March, so
-- that the leap day comes last.
local function days(year, month, day)
  year = year + floor((month - 1) / 12)
  month = (month - 1) % 12 + 1
  if month <= 2 then year = year - 1 end
  local era = floor(year / 400)
  local of_era = year - era * 400
  local of_year = floor((153 * ((month + 9) % 12) + 2) / 5) + day - 1
  return era * 146097 + of_era * 365 + floor(of_era / 4) - floor(of_era / 100) + of_year - 719468
end

local function field(parts, name, default)
  local value = tonumber(parts[name]) or default
  if not value then error("field '" .. name .. "' missing in date table", 3) end
  return floor(value)
end

function os.time(parts)
  if parts == nil then return floor(core.time()) end
  local day = days(field(parts, "year"), field(parts, "month"), field(parts, "day"))
  local hour, minute = field(parts, "hour", 12), field(parts, "min", 0)
  return day * 86400 + hour * 3600 + minute * 60 + field(parts, "sec", 0)
end

function os.date(format, time)
  format = format or "%c"
  if format:sub(1, 1) ~= "!" then format = "!" .. format end
  return date(format, time or floor(core.time()))
end

function os.clock() return core.clock() end

function os.getenv() return nil end

-- A program without a simulated disk, such as a test, uses real files and so needs a name that no
-- other process has. As on a simulated disk, the file doesn't exist yet.
local tmpname, remove = os.tmpname, os.remove
function os.tmpname()
  local name = tmpname()
  remove(name)
  return name
end

-- The locale belongs to the process, so that a change would affect all instances.
function os.setlocale(locale)
  if locale == nil or locale == "" or locale == "C" or locale == "POSIX" then return "C" end
  return nil
end

-- Sockets and files that the program has dropped are closed when it asks for a collection, rather
-- than whenever the collector happens to find them.
local collect, close_dropped_sockets = collectgarbage, base.close_dropped_sockets

function _G.collectgarbage(option, ...)
  if option ~= nil and option ~= "collect" then return collect(option, ...) end
  local result, files = collect(), own().files
  close_dropped_sockets()
  if files then files.close_dropped() end
  return result
end

-- By default, the name of a file contains an address in memory, which differs from run to run. The
-- streams for output have the first two numbers in every instance.
local stdout, stderr = io.stdout, io.stderr
getmetatable(stdout).__tostring = function(file)
  if io_type(file) == "closed file" then return "file (closed)" end
  local number = file == stdout and 1 or file == stderr and 2
  if not number then
    local own = own()
    -- With the file itself as the key, printing it would reorder the program's tables.
    local identity = ("%p"):format(file)
    if not own.numbers then own.numbers, own.count = {}, 2 end
    if not own.numbers[identity] then
      own.count = own.count + 1
      own.numbers[identity] = own.count
    end
    number = own.numbers[identity]
  end
  return ("file (0x%08x)"):format(number)
end

return true
