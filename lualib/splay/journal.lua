--- Stores records durably in a file, so that an application can recover them after a crash. A
--- record can be any value that `splay.benc` can encode, except nil. Once appended, a record
--- survives even if the program exits or the machine fails.
---
--- ```lua
--- local log = journal.open("votes")
--- log:replace({})
--- log:append({ term = 3, vote = 1 })
--- -- in the next run
--- local again, records = journal.open("votes")
--- records  --> { { term = 3, vote = 1 } }
--- ```
---
--- Each instance of a run has its own journals, which survive a restart but not the run. They're in
--- `files/N` in the results. To keep a journal between runs, give it an absolute path that includes
--- `job.position`. Under `splay lua`, a journal is an ordinary file.
---
--- The file format is described in
--- [Wire formats](../wire-formats.md#splayjournal-a-file-of-records).
local benc, md5 = require "splay.benc", require("splay.md5_core").hex
local core = require "splay.disk_core"

local M = {}

-- In `splay run`, all other files are in the current folder. A program may still look at its
-- journal, or remove it, under the name that it gave.
if core.has_journal_folder() then
  local open, remove, rename = io.open, os.remove, os.rename
  function io.open(name, ...) return open(core.find_journal(name) or name, ...) end
  function os.remove(name) return remove(core.find_journal(name) or name) end
  function os.rename(old, new)
    local from, to = core.find_journal(old), core.find_journal(new)
    return rename(from or old, to or from and core.place_journal(new) or new)
  end
end

-- First line of a file. Files of version 1 have none and begin with a digit.
local VERSION = 2
local HEADER = "splay.journal " .. VERSION .. "\n"

--- `local log = assert(journal.open("rounds"))`
---@class splay.journal
---@field name string the path of the file
---@field file file*? nil after `close`
---@field empty boolean true until the file's header line has been written
local Journal = {}
Journal.__index = Journal

local function checksum(bytes) return md5(bytes):sub(1, 8) end

local function frame(record)
  local bytes = benc.encode(record)
  return #bytes .. " " .. checksum(bytes) .. "\n" .. bytes
end

-- The line before a record, by version: its length and its checksum.
local HEADS = { "(%d+)\n", "(%d+) (%x%x%x%x%x%x%x%x)\n" }

-- Returns the last position and the value of the record whose line begins at `at`. Returns nil if
-- the record is damaged.
local function record_at(text, at, version)
  local _, head, length, sum = text:find("^" .. HEADS[version], at)
  local last = head and head + tonumber(length)
  if not last or last > #text then return nil end
  local bytes = text:sub(head + 1, last)
  if version > 1 and checksum(bytes) ~= sum then return nil end
  local ok, record = pcall(benc.decode, bytes)
  if not ok then return nil end
  -- Version 1 has no checksum, and `benc` ignores bytes after a value. Encoding the record again
  -- reveals a damaged length.
  if version == 1 and benc.encode(record) ~= bytes then return nil end
  return last, record
end

-- Returns the beginning of the next readable record after a damaged one at `at`.
local function resume_at(text, at, version)
  repeat
    at = text:find(HEADS[version], at + 1)
    if not at then return #text + 1 end
  until record_at(text, at, version)
  return at
end

-- Returns all readable records of a text, and the pieces between them.
local function parse(text, at, version)
  local records, pieces = {}, {}
  while at <= #text do
    local last, record = record_at(text, at, version)
    if last then
      records[#records + 1] = record
      at = last + 1
    else
      local next_at = resume_at(text, at, version)
      pieces[#pieces + 1] = { at = at, bytes = text:sub(at, next_at - 1) }
      at = next_at
    end
  end
  return records, pieces
end

-- Returns the version of a file and the beginning of its records. A damaged first line counts as
-- records.
local function version_of(text)
  local _, last, version = text:find("^splay%.journal (%d+)\n")
  if version then return tonumber(version), last + 1 end
  return text:find("^%d+\n") and 1 or text:find(HEADS[2]) and 2 or 1, 1
end

-- Appends the pieces to a file next to the journal and returns a warning about them.
local function set_aside(name, pieces)
  local aside = name .. ".damaged"
  local file, reason = io.open(aside, "ab")
  if not file then return nil, reason end
  local places, ok = {}, true
  for i, piece in ipairs(pieces) do
    if ok then ok, reason = file:write(piece.bytes) end
    places[i] = ("%d to %d"):format(piece.at, piece.at + #piece.bytes - 1)
  end
  if ok then ok, reason = file:sync() end
  file:close()
  if not ok then return nil, reason end
  return ("%s: bytes %s are no whole record; they are kept in %s"):format(
    name, table.concat(places, ", "), aside)
end

-- Until the rename of `replace` is durable, a crash brings the old file back.
local function sync_name(journal)
  if not journal.is_renamed then return true end
  local ok, reason = io.sync(journal.name)
  if not ok then return nil, reason end
  journal.is_renamed = nil
  return true
end

local function read(name)
  -- Opened to append first, which creates it: a file that cannot be read is not an empty journal.
  local file, reason = io.open(name, "ab")
  if not file then return nil, reason end
  file:close()
  file, reason = io.open(name, "rb")
  if not file then return nil, reason end
  local text
  text, reason = file:read("*a")
  file:close()
  return text, reason
end

--- Opens a journal and returns its records, creating an empty journal if none exists. The returned
--- records are guaranteed to be on disk.
---
--- Corruption, or a crash during `append`, can leave bytes that don't form a complete record. These
--- bytes are moved to the end of the file `NAME.damaged`, and are reported both in a logged warning
--- and in the third return value. All other records are kept.
---
--- `local log, records, damage = journal.open("empty")`
--- `records  --> {}`
--- `damage   --> nil`
---
--- Errors: returns `nil, "reason"` if the file can't be read or written, or if it uses a newer
--- version of the format.
---@param name string the file name
---@return splay.journal? journal nil on error
---@return table|string records the records in the order they were appended, or the error message
---@return string? damage describes which bytes were unreadable and which file they were moved to
function M.open(name)
  local path, problem = core.place_journal(name)
  if not path then return nil, problem end
  name = path
  local text, reason = read(name)
  if not text then return nil, reason end
  local version, at = version_of(text)
  if version > VERSION or version < 1 then
    return nil, name .. (": a journal of version %d; this version of SPLAY reads versions 1 to %d")
      :format(version, VERSION)
  end
  local records, pieces = parse(text, at, version)
  local damage
  if #pieces > 0 then
    damage, reason = set_aside(name, pieces)
    if not damage then return nil, reason end
    require("splay.log").new(3, "[splay.journal]"):warn(damage)
  end
  local journal = setmetatable({ name = name, empty = text == "" }, Journal)
  local ok
  if damage or version < VERSION and not journal.empty then
    ok, reason = journal:replace(records)
  else
    -- A program that was killed in `append` or `replace` can leave records that are not durable.
    ok = journal.empty
    if not ok then ok, reason = io.sync(name) end
    if ok then journal.file, reason = io.open(name, "ab") end
    ok = journal.file
  end
  if not ok then
    journal:close()
    return nil, reason
  end
  return journal, records, damage
end

--- Appends a record and waits until it has been synced to disk.
---
--- `log:append({ term = 3, vote = 1 })  --> true`
---
--- Errors: returns `nil, "reason"` if the record can't be written. Propagates any error raised by
--- `benc.encode`.
---@param record any
---@return true? appended nil on error
---@return string? reason
function Journal:append(record)
  local ok, reason = self.file:write((self.empty and HEADER or "") .. frame(record))
  if ok then ok, reason = self.file:sync() end
  if not ok then return nil, reason end
  self.empty = false
  return sync_name(self)
end

--- Atomically replaces all the records. After a crash, the file contains either the old records or
--- the new ones.
---
--- `log:replace({ { term = 4, vote = 2 } })  --> true`
---
--- Errors: returns `nil, "reason"` if the records can't be written, in which case the file contains
--- either the old records or the new ones. Propagates any error raised by `benc.encode`.
---@param records any[]
---@return true? replaced nil on error
---@return string? reason
function Journal:replace(records)
  local frames = {}
  for i, record in ipairs(records) do frames[i] = frame(record) end
  local file, reason = io.open(self.name .. ".new", "wb")
  if not file then return nil, reason end
  local ok
  ok, reason = file:write(HEADER .. table.concat(frames))
  if ok then ok, reason = file:sync() end
  if ok then ok, reason = os.rename(self.name .. ".new", self.name) end
  if not ok then
    file:close()
    return nil, reason
  end
  if self.file then self.file:close() end
  self.file, self.empty, self.is_renamed = file, false, true
  return sync_name(self)
end

--- Closes the journal's file.
---
--- `log:close()`
function Journal:close()
  if self.file then self.file:close() end
  self.file = nil
end

return M
