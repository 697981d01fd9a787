--- A replacement for `io` that confines an instance's files to a single folder. Files are stored
--- under hashed names, with no subfolders. The module limits their total size, how many can exist,
--- and how many can be open at a time. Call `init` before using it.
---
--- ```lua
--- io = require "splay.restricted_io"
--- io.init({ directory = ".", no_std = true, max_size = 2^20, max_files = 100, clean = true })
--- io.open("any/name", "w"):write("x")  --> true
--- ```
-- Confined programs can also use `setfenv` and change `string`, `table` and `io`. Therefore, this
-- file stores all functions in locals at load, and never returns a real file handle.
local md5, tell = require("splay.md5_core").hex, require("splay.disk_core").tell
local identity_table = require("splay.base_core").identity_table
local real, real_remove, real_rename = io, os.remove, os.rename
local real_open, real_execute = io.open, os.execute
local type, tostring, pairs, ipairs, select = type, tostring, pairs, ipairs, select
local error, setmetatable, getmetatable, unpack = error, setmetatable, getmetatable, unpack
local find, sub, gsub, match = string.find, string.sub, string.gsub, string.match
local collectgarbage, format, sort = collectgarbage, string.format, table.sort

local M = {}

---@class splay.restricted_io.Settings
---@field directory string the folder to store the files in (required)
---@field no_std boolean? if true, stdin, stdout and stderr are unavailable
---@field keep_popen boolean? if true, `popen` remains available
---@field max_file_descriptors integer? maximum number of open files
---@field max_size integer? maximum total size of all files, in bytes
---@field max_files integer? maximum number of files
---@field clean boolean? if true, delete any files left by earlier runs
---@field limit nil|fun(limit: string, reached: integer) called when an operation is rejected for
--- exceeding a limit
---@field result nil|fun(name: string) called for each file under `results/`
---@field written nil|fun(name: string) called for each of the program's other files
---@field missing nil|fun(name: string) called when the program tries to read a missing file
---@field alias nil|fun(name: string, hash: string) called with each file name that the program
--- uses, and its hash
---@field hashes string[]? hashes of the existing files, for a host that lists the folder itself; if
--- this is set, no index file is kept
---@field sent nil|fun(name: string): string?, string? looks up an input file that was given to the
--- program. Returns its canonical name and real path. If there is no match, returns nil and the
--- name of an input file with the same base name
---@field stores nil|fun(files: integer, bytes: integer, fds: integer): integer, integer, integer
--- takes the current file usage and returns the object store usage, since both count towards the
--- same limits. If it returns true as a fourth value, writes that need more space are rejected
---@field no_room nil|fun() called when a write is rejected for that reason

local settings ---@type splay.restricted_io.Settings?
-- By hash: {size: largest offset ever written, name, doomed: removed while open}. The space of a
-- doomed file counts until it is closed.
local records = {}
local files, used, descriptors = 0, 0, 0

-- The state of each open file: {handle, record, position or nil, append}.
local states = setmetatable(identity_table(), { __mode = "k" })
local default_input, default_output
local temporary = 0

-- Tells object stores what files use of the limits, and returns what the stores use.
local function stores(more_files, more_bytes, more_descriptors)
  if not settings.stores then return 0, 0, 0 end
  return settings.stores(files + more_files, used + more_bytes, descriptors + more_descriptors)
end

-- Reports a refused operation to the host.
local function met(limit, reached, reason)
  stores(0, 0, 0)
  if settings.limit then settings.limit(limit, reached) end
  return nil, reason
end

local function refuse_job()
  stores(0, 0, 0)
  if settings.no_room then settings.no_room() end
  return nil, "No disk space: the job has used up its part of the free space on this machine"
end

-- Returns the reason and code of a disk fault that an experiment injects, or nothing.
local function disk_fault(access)
  if settings.fault then return settings.fault(access) end
end

-- Names a file, and reports it to the host if the host must fetch it.
local function named(record, name)
  record.name = name
  local report = settings[sub(name, 1, 8) == "results/" and "result" or "written"]
  if report then report(name) end
end

local function path_of(hash) return settings.directory .. "/pfs_" .. hash end

-- Given files that the program has removed, by hash. It does not see them any more.
local removed = {}

-- Returns the name under which a file is kept, its hash, and the path of the given file if the
-- program has no file of its own with that name.
local function locate(name)
  local usual, path
  if settings.sent then usual, path = settings.sent(name) end
  name = usual or name
  local hash = md5(name)
  if settings.alias then settings.alias(name, hash) end
  if not usual or records[hash] or removed[hash] then path = nil end
  return name, hash, path
end

-- The index keeps the hashes between runs, one per line: "+hash" or "-hash". It may list files
-- that do not exist.
local index_lines, index_synced = 0, true

local function index_path() return settings.directory .. "/pfs_index" end

local function write_index()
  if settings.hashes then return end
  local new = index_path() .. ".new"
  local file = real_open(new, "w")
  if not file then return end
  index_lines, index_synced = 0, false
  for hash in pairs(records) do
    file:write("+", hash, "\n")
    index_lines = index_lines + 1
  end
  if file:sync() then real_rename(new, index_path()) end
  file:close()
end

local function note(sign, hash)
  if settings.hashes then return end
  if index_lines > 2 * files + 64 then write_index() end
  local file = real_open(index_path(), "a")
  if not file then return end
  file:write(sign, hash, "\n")
  file:close()
  index_lines, index_synced = index_lines + 1, false
end

-- A file is durable only together with its line in the index.
local function sync_index()
  index_synced = index_synced or real.sync(index_path())
end

-- Counts again without dropped objects that the program did not close.
local function recount()
  collectgarbage()
  descriptors, used = 0, 0
  for _, record in pairs(records) do used = used + record.size end
  local seen = identity_table()
  for _, state in pairs(states) do
    descriptors = descriptors + 1
    local record = state.record
    if record.doomed and not seen[record] then
      seen[record] = true
      used = used + record.size
    end
  end
end

local function release(state)
  descriptors = descriptors - 1
  local record = state.record
  local last = record.doomed
  for _, other in pairs(last and states or {}) do
    if other.record == record then last = false end
  end
  if last then used = used - record.size end
  stores(0, 0, 0)
end

-- Removes the name of a file. Open handles keep its space.
local function forget(hash)
  local record = records[hash]
  if not record then return end
  records[hash] = nil
  files, record.doomed = files - 1, true
  local open = false
  for _, state in pairs(states) do
    if state.record == record then open = true end
  end
  if not open then used = used - record.size end
  stores(0, 0, 0)
end

local function state_of(file)
  local state = states[file]
  if not state then error("attempt to use a closed file", 3) end
  return state
end

--- An open file in the restricted file system.
---
--- ```lua
--- local file = io.open("notes", "w+")
--- ```
---@class splay.restricted_io.File
local File = {}
local metatable = {
  __index = File,
  __metatable = "FILE*",
  __tostring = function(file) return states[file] and "file (restricted)" or "file (closed)" end,
}

-- Copies a given file before the program changes it. From then on it is the program's own.
local function adopt(name, hash, path)
  local from, reason = real_open(path, "rb")
  if not from then return nil, reason end
  local size = from:seek("end")
  from:seek("set")
  local other_files, other_bytes, _, is_short = stores(1, size, 0)
  if settings.max_files and files + other_files >= settings.max_files then
    from:close()
    return met("max_files", files + 1, "Maximum number of files reached.")
  end
  if settings.max_size and used + other_bytes + size > settings.max_size then
    from:close()
    return met("max_size", used + other_bytes + size, "No disk space")
  end
  if is_short then
    from:close()
    return refuse_job()
  end
  local to, ok
  to, reason = real_open(path_of(hash), "wb")
  if to then
    repeat
      local part = from:read(65536)
      if part then ok, reason = to:write(part) end
    until not part or not ok
    if to:close() and (ok or size == 0) then reason = nil end
  end
  from:close()
  if reason then
    real_remove(path_of(hash))
    return nil, reason
  end
  local record = { size = size }
  records[hash], files, used = record, files + 1, used + size
  named(record, name)
  note("+", hash)
  return record
end

local function wrap(handle, record, position, append)
  local file = setmetatable({}, metatable)
  states[file] = { handle = handle, record = record, position = position, append = append }
  descriptors = descriptors + 1
  return file
end

-- Returns the set of hashes of earlier runs. Creates the folder if it is missing.
local function read_index(directory)
  local name = directory .. "/pfs_index"
  local index, reason = real_open(name, "a")
  if not index and real_execute then
    real_execute("mkdir -p '" .. gsub(directory, "'", "'\\''") .. "'")
    index, reason = real_open(name, "a")
  end
  if not index then return nil, reason end
  index:close()
  local hashes = {}
  for line in real.lines(name) do
    local sign, hash = match(line, "^([+-])(%x+)$")
    if sign then hashes[hash] = sign == "+" or nil end
  end
  return hashes
end

--- Initializes the restricted file system. This can only be done once.
---
--- `io.init({ directory = "." })  --> false, "init() already called"`
---
--- Errors: `false, "init() already called"`, or `nil, "reason"` if the folder can't be used.
---@param new_settings splay.restricted_io.Settings
---@return boolean? ok false or nil on error
---@return string? reason
function M.init(new_settings)
  if settings then return false, "init() already called" end
  if type(new_settings) ~= "table" then return false, "no settings" end
  if type(new_settings.directory) ~= "string" then return false, "no directory" end
  local copy = {}
  for k, v in pairs(new_settings) do copy[k] = v end
  local hashes, reason = {}, nil
  if copy.hashes then
    for _, hash in ipairs(copy.hashes) do hashes[hash] = true end
  else
    hashes, reason = read_index(copy.directory)
    if not hashes then return nil, reason end
  end
  settings = copy
  for hash in pairs(hashes) do
    local file = not copy.clean and real_open(path_of(hash), "r")
    if file then
      local size = file:seek("end") or 0
      file:close()
      records[hash] = { size = size }
      files, used = files + 1, used + size
    else
      real_remove(path_of(hash))
    end
  end
  write_index()
  if not copy.no_std then
    M.stdin, M.stdout, M.stderr = real.stdin, real.stdout, real.stderr
  end
  if copy.keep_popen then M.popen = real.popen end
  return true
end

--- Opens a file. The name can contain any characters. If the program has no file of its own by that
--- name, the file submitted with the job is opened instead, and any changes are made to a copy.
---
--- `io.open("a/b", "w"):close()  --> true`
--- `io.open("missing")           --> nil, "Error opening file missing"`
---
--- Errors: `nil, "reason"`, with reasons such as "Maximum number of files reached."; see
--- [errors](../errors.md).
---@param name string
---@param mode string? a mode for Lua's `io.open`, default "r"
---@return table? file nil if the file can't be opened
---@return string? reason
---@return integer? code the error number, if an injected disk fault caused the failure
function M.open(name, mode)
  if not settings then return nil, "restricted_io is not initialized" end
  mode = mode or "r"
  if type(name) == "number" then name = tostring(name) end
  if type(name) ~= "string" then error("bad argument #1 to 'open' (string expected)", 2) end
  if type(mode) ~= "string" then error("bad argument #2 to 'open' (string expected)", 2) end
  local failed = "Error opening file " .. name
  if not find(mode, "^[rwa]b?%+?b?$") then return nil, failed end
  local limit = settings.max_file_descriptors
  local hash, given
  name, hash, given = locate(name)
  local kind, record = sub(mode, 1, 1), records[hash]
  local other_files, _, other_descriptors = stores(record and 0 or 1, 0, 1)
  if limit and descriptors + other_descriptors >= limit then
    recount()
    local reason = "Maximum file descriptors reached"
    if descriptors + other_descriptors >= limit then
      return met("max_file_descriptors", limit + 1, reason)
    end
  end
  if given and kind ~= "w" and (kind == "a" or find(mode, "+", 1, true)) then
    local reason
    record, reason = adopt(name, hash, given)
    if not record then return nil, reason end
  elseif not record then
    if kind == "r" then
      stores(0, 0, 0)
      local handle = given and not disk_fault("read") and real_open(given, mode)
      if not handle then
        if settings.missing and not given then settings.missing(name) end
        local usual, similar
        if settings.sent then usual, similar = settings.sent(name) end
        if similar and not usual then failed = failed .. " (the job has " .. similar .. ")" end
        return nil, failed
      end
      local size = handle:seek("end")
      handle:seek("set")
      return wrap(handle, { size = size, name = name }, 0, false)
    end
    if settings.max_files and files + other_files >= settings.max_files then
      return met("max_files", files + 1, "Maximum number of files reached.")
    end
  end
  local fault, fault_code = disk_fault(kind == "r" and "read" or "write")
  if fault then return nil, name .. ": " .. fault, fault_code end
  local handle = real_open(path_of(hash), mode)
  if not handle then
    stores(0, 0, 0)
    return nil, failed
  end
  if not record then
    record = { size = 0 }
    records[hash], files = record, files + 1
    note("+", hash)
  elseif kind == "w" then
    used, record.size = used - record.size, 0
  end
  named(record, name)
  return wrap(handle, record, 0, kind == "a")
end

--- Writes strings and numbers to the file.
---
--- `file:write("one", 2, "\n")  --> true`
---
--- Errors: `nil, "No disk space"` if the data doesn't fit, in which case nothing is written.
---@param ... string|number
---@return boolean? ok nil on error
---@return string? reason
function File:write(...)
  local state = state_of(self)
  local n, length, parts = select("#", ...), 0, { ... }
  for i = 1, n do
    local part = parts[i]
    if type(part) == "number" then
      part = tostring(part)
      parts[i] = part
    elseif type(part) ~= "string" then
      error(format("bad argument #%d to 'write' (string expected, got %s)", i, type(part)), 2)
    end
    length = length + #part
  end
  local record = state.record
  local position = state.append and record.size or state.position or tell(state.handle)
    or state.handle:seek("cur", 0)
  local growth = position + length - record.size
  if length == 0 or growth < 0 then growth = 0 end
  local limit = settings.max_size
  if growth > 0 then
    local _, other, _, is_short = stores(0, growth, 0)
    if limit and used + other + growth > limit then
      recount()
      local reached = used + other + growth
      if reached > limit then return met("max_size", reached, "No disk space") end
    end
    if is_short then return refuse_job() end
  end
  local fault, fault_code = disk_fault(growth > 0 and "grow" or "write")
  if fault then return nil, fault, fault_code end
  local ok, reason, code = state.handle:write(unpack(parts, 1, n))
  if not ok then
    state.position = nil
    stores(0, 0, 0)
    return nil, reason, code
  end
  state.position, record.size, used = position + length, record.size + growth, used + growth
  return true
end

--- Reads from the file, like Lua's `file:read`.
---
--- ```lua
--- file:write("text")
--- file:seek("set")
--- file:read("*a")  --> "text"
--- ```
---
--- Errors: raises an error if the file is closed.
---@param ... string|number Lua's standard read formats
---@return any ... one value per format, or nil at end of file
function File:read(...)
  local state = state_of(self)
  state.position = nil
  local fault, fault_code = disk_fault("read")
  if fault then return nil, fault, fault_code end
  return state.handle:read(...)
end

--- Returns an iterator over the file's lines, like Lua's `file:lines`.
---
--- ```lua
--- file:write("a\nb\n")
--- file:seek("set")
--- file:lines()()  --> "a"
--- ```
---
--- Errors: raises an error if the file is closed.
---@param ... string|number Lua's standard read formats
---@return fun(): string?
function File:lines(...)
  local formats, n = { ... }, state_of(self) and select("#", ...)
  return function() return File.read(self, unpack(formats, 1, n)) end
end

--- Gets or sets the file position, like Lua's `file:seek`.
---
--- `file:write("text")`
--- `file:seek("set", 1)  --> 1`
---
--- Errors: `nil, "reason"`. Raises an error if the file is closed.
---@param whence "set"|"cur"|"end"|nil what the offset is relative to, default "cur"
---@param offset integer? offset in bytes, default 0
---@return integer? position offset in bytes from the start of the file, or nil on error
---@return string? reason
function File:seek(whence, offset)
  local state = state_of(self)
  local position, reason, code = state.handle:seek(whence or "cur", offset or 0)
  state.position = position
  return position, reason, code
end

--- Flushes buffered data to the file, like Lua's `file:flush`.
---
--- `file:flush()  --> true`
---
--- Errors: `nil, "reason"`. Raises an error if the file is closed.
---@return true? ok nil on error
---@return string? reason
function File:flush()
  local ok, reason, code = state_of(self).handle:flush()
  if not ok then return nil, reason, code end
  return true
end

--- Flushes the file and blocks until the data is on disk, so that it survives a machine crash. This
--- can take many milliseconds, and no other thread runs in the meantime.
---
--- `file:sync()  --> true`
---
--- Errors: `nil, "reason"`. Raises an error if the file is closed.
---@return true? ok nil on error
---@return string? reason
function File:sync()
  local handle = state_of(self).handle
  local fault, fault_code = disk_fault("write")
  if fault then return nil, fault, fault_code end
  sync_index()
  return handle:sync()
end

--- Sets the file's buffering mode, like Lua's `file:setvbuf`.
---
--- `file:setvbuf("full", 1024)  --> true`
---
--- Errors: raises an error if the file is closed.
---@param ... any the mode and the buffer size in bytes, as in Lua
---@return boolean? ok
function File:setvbuf(...) return state_of(self).handle:setvbuf(...) end

--- Returns the size of the file in bytes.
---
--- `file:write("text")`
--- `file:size()  --> 4`
---
--- Errors: raises an error if the file is closed.
---@return integer
function File:size() return state_of(self).record.size end

--- Closes the file.
---
--- `file:close()  --> true`
---
--- Errors: `nil, "reason"`. Raises an error if the file is closed.
---@return true? ok nil on error
---@return string? reason
function File:close()
  local state = state_of(self)
  states[self] = nil
  if default_input == self then default_input = nil end
  if default_output == self then default_output = nil end
  local ok, reason, code = state.handle:close()
  release(state)
  if not ok then return nil, reason, code end
  return true
end

local function standard(which) return settings and not settings.no_std and real[which] or nil end

local function as_file(value, mode)
  if type(value) ~= "string" then return value end
  local file, reason = M.open(value, mode)
  if not file then error(reason, 3) end
  return file
end

--- Gets or sets the default input file. If you pass a file, it becomes the new default and is
--- returned.
---
--- `io.open("in", "w"):close()`
--- `io.input("in")  --> io.input()`
---
--- Errors: raises an error if the file can't be opened.
---@param file (string|table)? a file name or an open file
---@return table? file
function M.input(file)
  if file ~= nil then default_input = as_file(file, "r") end
  return default_input or standard("stdin")
end

--- Gets or sets the default output file. If you pass a file, it becomes the new default and is
--- returned.
---
--- `io.output("out")  --> io.output()`
---
--- Errors: raises an error if the file can't be opened.
---@param file (string|table)? a file name or an open file
---@return table? file
function M.output(file)
  if file ~= nil then default_output = as_file(file, "w") end
  return default_output or standard("stdout")
end

-- Calls a method of a file. Returns an error if there is no file.
local function of_default(name, file, ...)
  if not file then return nil, "no default file" end
  return file[name](file, ...)
end

--- Reads from the default input file.
---
--- ```lua
--- io.open("in", "w"):write("text")
--- io.input("in")
--- io.read("*a")  --> ""
--- ```
---
--- Errors: `nil, "no default file"`.
---@param ... string|number Lua's standard read formats
---@return any ... one value per format, or nil at end of file
function M.read(...) return of_default("read", M.input(), ...) end
--- Writes to the default output file.
---
--- `io.output("out")`
--- `io.write("text")  --> true`
---
--- Errors: `nil, "no default file"`, or any error from `File:write`.
---@param ... string|number
---@return boolean? ok
---@return string? reason
function M.write(...) return of_default("write", M.output(), ...) end
--- Flushes the default output file.
---
--- `io.output("out")`
--- `io.flush()  --> true`
---
--- Errors: `nil, "no default file"`.
---@return boolean? ok
---@return string? reason
function M.flush() return of_default("flush", M.output()) end
--- Makes a file durable, like `File:sync`. If you pass a file name, its directory entry is made
--- durable too, so call this after `io.rename`. After `io.remove`, call it with `"."`.
---
--- ```lua
--- io.open("new", "w"):close()
--- io.rename("new", "votes")
--- io.sync("votes")  --> true
--- io.sync(".")      --> true
--- ```
---
--- Errors: `nil, "reason"`, with reasons such as "no default file" and "NAME: No such file or
--- directory".
---@param file (string|table)? a file name or an open file; if omitted, the default output file
---@return true? ok nil on error
---@return string? reason
function M.sync(file)
  if file == nil then file = M.output() end
  if type(file) == "table" or file == nil then return of_default("sync", file) end
  if type(file) ~= "string" then
    error(format("bad argument #1 to 'sync' (file or name expected, got %s)", type(file)), 2)
  end
  local path = settings and file == "." and settings.directory
  if M.exists(file) then
    local _, hash, given = locate(file)
    if given then return true end
    path = path_of(hash)
  end
  if not path then return nil, file .. ": No such file or directory", 2 end
  sync_index()
  local ok, _, code = real.sync(path)
  if not ok then return nil, file .. ": cannot sync", code end
  return true
end
--- Closes a file, or the default output file if you don't pass one.
---
--- `io.output("out")`
--- `io.close()  --> true`
---
--- Errors: `nil, "no default file"`.
---@param file table?
---@return boolean? ok
---@return string? reason
function M.close(file) return of_default("close", file or default_output) end

--- Returns an iterator over the lines of the named file, or of the default input file. A file
--- opened by name is closed when the iterator reaches its end.
---
--- ```lua
--- local file = io.open("list", "w")
--- file:write("a\nb\n")
--- file:close()
--- for line in io.lines("list") do print(line) end
--- --> prints a
--- --> b
--- ```
---
--- Errors: raises an error if the file can't be opened.
---@param name string? a file name; if omitted, the default input file is read
---@param ... string|number Lua's standard read formats
---@return fun(): string?
function M.lines(name, ...)
  if name == nil then
    local file = M.input()
    if not file then error("no default file", 2) end
    return file:lines()
  end
  local file = as_file(name, "r")
  local next_line = file:lines(...)
  return function()
    if not file then return nil end
    local line, reason = next_line()
    if line == nil then
      file = file:close() and nil
      if reason then error(reason, 2) end
    end
    return line
  end
end

--- Returns `"file"` for an open file, `"closed file"` for a closed one, and nil for anything else.
---
--- `io.type(io.open("a", "w"))  --> "file"`
--- `io.type(5)                  --> nil`
---@param value any
---@return "file"|"closed file"|nil
function M.type(value)
  if states[value] then return "file" end
  if type(value) == "table" and getmetatable(value) == "FILE*" then return "closed file" end
  return real.type(value)
end

--- Deletes a file.
---
--- `io.remove("missing")  --> nil, "missing: No such file or directory", 2`
---
--- Errors: `nil, "reason"`, with reasons such as "NAME: No such file or directory".
---@param name string
---@return true? ok
---@return string? reason
function M.remove(name)
  name = tostring(name)
  if not M.exists(name) then return nil, name .. ": No such file or directory", 2 end
  local _, hash, given = locate(name)
  if not given then
    local ok = real_remove(path_of(hash))
    if not ok then return nil, name .. ": cannot remove" end
    forget(hash)
    note("-", hash)
  end
  if settings.sent and settings.sent(name) then removed[hash] = true end
  return true
end

--- Renames a file, replacing any existing file that has the new name.
---
--- ```lua
--- io.open("old", "w"):close()
--- io.rename("old", "new")  --> true
--- io.exists("old")         --> false
--- ```
---
--- Errors: `nil, "reason"`, with reasons such as "NAME: No such file or directory".
---@param old string
---@param new string
---@return true? ok
---@return string? reason
function M.rename(old, new)
  old, new = tostring(old), tostring(new)
  if not M.exists(old) then return nil, old .. ": No such file or directory", 2 end
  local from, to, given, record, reason
  old, from, given = locate(old)
  new, to = locate(new)
  if from == to then return true end
  record = records[from]
  if given then
    record, reason = adopt(old, from, given)
    if not record then return nil, old .. ": " .. reason end
  end
  if not records[to] then note("+", to) end
  sync_index()
  local ok = real_rename(path_of(from), path_of(to))
  if not ok then return nil, old .. ": cannot rename" end
  if settings.sent and settings.sent(old) then removed[from] = true end
  forget(to)
  records[from], records[to] = nil, record
  named(record, new)
  return true
end

--- Returns an unused file name.
---
--- `io.tmpname():match("^tmp_")  --> "tmp_"`
---@return string
function M.tmpname()
  repeat temporary = temporary + 1 until not M.exists("tmp_" .. temporary)
  return "tmp_" .. temporary
end

--- Creates an anonymous temporary file, which is deleted when you close it.
---
--- `io.tmpfile():write("gone soon")  --> true`
---
--- Errors: the same as for `open`.
---@return table? file nil on error
---@return string? reason
function M.tmpfile()
  local name = M.tmpname()
  local file, reason = M.open(name, "w+")
  if not file then return nil, reason end
  M.remove(name)
  return file
end

--- Returns whether the named file exists.
---
--- `io.open("a/b", "w"):close()`
--- `io.exists("a/b")  --> true`
---@param name string
---@return boolean
function M.exists(name)
  if not settings then return false end
  local _, hash, given = locate(tostring(name))
  return given ~= nil or records[hash] ~= nil
end

--- Returns a sorted list of file names. Files left by an earlier run aren't listed until the
--- program opens them, because their names are unknown until then.
---
--- ```lua
--- io.clean()
--- io.open("a/b", "w"):close()
--- io.list()  --> { "a/b" }
--- ```
---@return string[]
function M.list()
  local names = {}
  for _, record in pairs(records) do
    if record.name then names[#names + 1] = record.name end
  end
  sort(names)
  return names
end

--- Deletes all files.
---
--- `io.clean()`
--- `io.list()  --> {}`
function M.clean()
  if not settings then return end
  local hashes = {}
  for hash in pairs(records) do hashes[#hashes + 1] = hash end
  for _, hash in ipairs(hashes) do
    if real_remove(path_of(hash)) then forget(hash) end
  end
  write_index()
end

--- Returns the limits, with nil for any that aren't set.
---
--- `io.limits()  --> 100, 1048576, nil`
---@return integer? max_files
---@return integer? max_size maximum total size of all files, in bytes
---@return integer? max_fds maximum number of open files
function M.limits()
  if not settings then return nil end
  return settings.max_files, settings.max_size, settings.max_file_descriptors
end

--- Returns the number of files, their total size in bytes, and the number of open files.
---
--- ```lua
--- io.clean()
--- io.open("a", "w"):write("text")
--- io.stats()  --> e.g. 1, 4, 1
--- ```
---@return integer files
---@return integer size
---@return integer fds
function M.stats() return files, used, descriptors end

--- Returns a human-readable summary of the limits and current usage.
---
--- `io.infos():match("^Files: ")  --> "Files: "`
---@return string
function M.infos()
  local limits = settings or {}
  local function of(value, limit) return value .. " / " .. tostring(limit or "unlimited") end
  return "Files: " .. of(files, limits.max_files) .. "\nSize: " .. of(used, limits.max_size)
    .. "\nFile descriptors: " .. of(descriptors, limits.max_file_descriptors)
end

return M
