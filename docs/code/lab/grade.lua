-- Grades submissions to the broadcast lab, and prints a table in CSV format.
--
--   splay lua grade.lua FILE_OR_FOLDER [SEED...]
--
-- Submissions only ever run in `splay sim --sandbox`. Grades come from the simulator's own result
-- files, never from what a submission prints or counts.
local json = require "cjson.safe"

local BUDGET = 2000 -- messages per run, including the client's
local CPU_SECONDS = 5 -- per run; a correct submission needs about a tenth of a second
local OPTIONS = "--groups servers=10,client=1 --sandbox --for 30s --latency 50ms"
  .. " --faults 'at 0s loss 20% between servers and servers'"

local DEFAULT_RUNS = 20 -- with only a few, an unreliable submission can pass by luck
local MAX_FILE_BLOCKS = 40000 -- about 20 MB, so that endless printing can't fill the disk
local MAX_DETAILS_BYTES = 200
local KILLED, FILE_TOO_LARGE = 128 + 9, 128 + 25 -- shell exit statuses for SIGKILL and SIGXFSZ
local LAB = arg[0]:gsub("[^/]*$", "") .. "lab.lua"

---@class Grade
---@field result string
---@field seed? string the seed of the run that failed
---@field messages? integer
---@field details? string

---@param text string
---@return string word the text as a single shell word
local function quoted(text) return "'" .. text:gsub("'", [['\'']]) .. "'" end

---@param command string
---@return integer status
---@return string output
local function shell(command)
  local script = ("exec 2>/dev/null; (%s); printf '\\n%%s' $?"):format(command)
  local pipe = assert(io.popen(script))
  local output, status = pipe:read("*a"):match "^(.*)\n(%d+)$"
  pipe:close()
  return assert(tonumber(status), "interrupted") --[[@as integer]], output
end

---@param path string
---@return string?
local function read_file(path)
  local file = io.open(path, "rb")
  if not file then return nil end
  local text = file:read "*a"
  file:close()
  return text
end

--- If a server failed, returns what happened to it.
---@param summary table the run's summary.json
---@return Grade?
local function server_failure(summary)
  for _, instance in ipairs(summary.per_instance) do
    local ending, server = instance.ending, "server " .. instance.instance
    if instance.group == "servers" and type(ending) == "table" then
      if ending.reason == "error" then
        local message = ending.message:gsub("^[^\n]*error loading module 'broadcast':%s*", "")
        return { result = "crashed", details = message }
      end
      if instance.threads_died > 0 then
        return { result = "crashed", details = instance.first_thread_error }
      end
      if ending.reason == "memory" then
        return { result = "crashed", details = server .. " ran out of memory" }
      end
      if ending.reason ~= "stopped" then
        return { result = "exited early", details = server .. " didn't keep running" }
      end
    end
  end
end

--- If the client's checks didn't pass, returns the reason. Silence doesn't count as success.
---@param summary table the run's summary.json
---@return Grade?
local function client_failure(summary)
  local held = 0
  for _, check in ipairs(summary.checks) do
    if check.state == "violated" then return { result = "wrong", details = check.reason } end
    if check.state == "held" then held = held + 1 end
  end
  if summary.status ~= 0 or held == 0 or held < #summary.checks then
    return { result = "wrong", details = "the client couldn't finish its workload" }
  end
end

--- Runs one simulation of the given folder's broadcast.lua.
---@param folder string
---@param seed string
---@return Grade
local function grade_run(folder, seed)
  local status = shell(("cd %s && rm -rf runs && ulimit -c 0 && ulimit -t %d && ulimit -f %d"
    .. " && exec splay sim lab.lua %s --seed %s --quiet >output 2>&1")
    :format(quoted(folder), CPU_SECONDS, MAX_FILE_BLOCKS, OPTIONS, seed))
  if status == KILLED then
    return { result = "timed out", details = ("used over %d s of CPU time"):format(CPU_SECONDS) }
  elseif status == FILE_TOO_LARGE then
    return { result = "crashed", details = "wrote too much output" }
  end
  local summary = json.decode(read_file(folder .. "/runs/lab/latest/summary.json") or "")
  local totals = json.decode(read_file(folder .. "/runs/lab/latest/simulation.json") or "")
  if not summary or not totals or status > 1 then
    -- This may be the machine's fault rather than the student's, so it isn't a grade.
    local last_line = (read_file(folder .. "/output") or ""):sub(-1000):match "([^\n]*)\n*$"
    return { result = "not graded", details = ("status %d: %s"):format(status, last_line) }
  end
  local failure = server_failure(summary) or client_failure(summary)
  if failure then return failure end
  local result = totals.messages > BUDGET and "over budget" or "pass"
  return { result = result, messages = totals.messages }
end

--- Grades one file, which must pass with every seed. Reports the highest message count.
---@param path string
---@param folder string an empty working folder
---@param seeds string[]
---@return Grade
local function grade_file(path, folder, seeds)
  -- A symbolic link could point at the solution, or at one of the teacher's private files.
  if shell(("test -f %s && test ! -L %s"):format(quoted(path), quoted(path))) ~= 0 then
    return { result = "not graded", details = "not a regular file" }
  end
  local copy = "cat %s >%s/broadcast.lua && cat %s >%s/lab.lua"
  if shell(copy:format(quoted(path), quoted(folder), quoted(LAB), quoted(folder))) ~= 0 then
    return { result = "not graded", details = "couldn't copy the file or lab.lua" }
  end
  local most = 0
  for _, seed in ipairs(seeds) do
    local grade = grade_run(folder, seed)
    if grade.result ~= "pass" then
      grade.seed = seed
      return grade
    end
    most = math.max(most, grade.messages)
  end
  return { result = "pass", messages = most }
end

--- Formats text as a CSV cell that a spreadsheet won't evaluate and a terminal won't interpret.
---@param text string
---@return string
local function text_cell(text)
  text = text:gsub("%c", "?")
  -- Besides = + - and @, some spreadsheets accept their full-width forms, which start with 0xEF.
  if text:find "^[^%a\128-\238\240-\255]" then text = "'" .. text end
  return '"' .. text:gsub('"', '""') .. '"'
end

---@param path string
---@param grade Grade
local function print_row(path, grade)
  -- Some locales split rows at semicolons, which would let an error message start a new cell.
  local details = (grade.details or ""):match("[^\n]*"):gsub(";", ",")
  if #details > MAX_DETAILS_BYTES then
    details = details:sub(1, MAX_DETAILS_BYTES):gsub("[\192-\255][\128-\191]*$", "") .. "..."
  end
  local cells = { text_cell(path:match "[^/]*$"), grade.result, grade.seed or "" }
  cells[4], cells[5] = grade.messages or "", details == "" and "" or text_cell(details)
  print(table.concat(cells, ","))
  io.stdout:flush()
end

--- Returns a folder's entries in order, or the path itself if it isn't a folder.
---@param path string
---@return string[]
local function list_submissions(path)
  if path:sub(1, 1) ~= "/" then path = "./" .. path end -- so that it can't look like an option
  if shell("test -d " .. quoted(path)) ~= 0 then return { path } end
  local status, output = shell(("find %s/ -mindepth 1 -maxdepth 1 -print0"):format(quoted(path)))
  assert(status == 0, "can't list " .. path)
  local paths = {}
  for entry in output:gmatch "%Z+" do paths[#paths + 1] = entry end
  table.sort(paths)
  return paths
end

local seeds = { unpack(arg, 2) }
if #seeds == 0 then
  for seed = 1, DEFAULT_RUNS do seeds[seed] = tostring(seed) end
end
local is_valid = arg[1] and shell("test -e " .. quoted(arg[1])) == 0
for _, seed in ipairs(seeds) do is_valid = is_valid and seed:find "^%d+$" ~= nil end
if not is_valid then
  io.stderr:write "usage: splay lua grade.lua FILE_OR_FOLDER [SEED...]\n"
  io.stderr:write "Give one existing file or folder, followed by whole numbers.\n"
  os.exit(2)
end

local paths = list_submissions(arg[1])
local status, folder = shell "mktemp -d"
assert(status == 0, "can't create a temporary folder")
folder = folder:gsub("\n$", "")
local is_complete = true
print "submission,result,seed,messages,details"
for _, path in ipairs(paths) do
  local grade = grade_file(path, folder, seeds)
  is_complete = is_complete and grade.result ~= "not graded"
  print_row(path, grade)
end
shell("rm -rf " .. quoted(folder))
os.exit(is_complete and 0 or 1)
