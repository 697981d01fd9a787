-- Raft's InstallSnapshot (figure 13), which sends a snapshot in chunks to a follower that lags.
local misc = require "splay.misc"

local M = {}

local CHUNK_BYTES = 6000

-- Sends a snapshot by `call(request)`, which returns the reply or nil. Returns whether it arrived.
function M.send(snapshot, term, call)
  local offset, size = 0, #snapshot.state
  while offset < size do
    local bytes = snapshot.state:sub(offset + 1, offset + CHUNK_BYTES)
    local chunk = misc.merge({ state = bytes }, snapshot)
    local reply = call { "install_snapshot", term, job.position, chunk, offset, size }
    if not reply then return false end
    offset = reply[2]
  end
  return true
end

-- Returns a function that takes a chunk, and returns the number of bytes that have arrived. It
-- installs a complete snapshot if that is ahead of the machine.
function M.receiver(disk, machine, harness)
  local arriving = {}
  return function(term, chunk, offset, size)
    -- Two leaders can encode one state differently, so their chunks must not mix.
    if arriving.index ~= chunk.index or arriving.term ~= term then
      arriving = { index = chunk.index, term = term, bytes = "" }
    end
    if offset ~= #arriving.bytes then return #arriving.bytes end
    arriving.bytes = arriving.bytes .. chunk.state
    if #arriving.bytes == size and chunk.index > machine.state.index then
      local snapshot = misc.merge({ state = arriving.bytes }, chunk)
      disk.store { base = snapshot.index, base_term = snapshot.term, snapshot = snapshot }
      machine.restore()
      if harness then harness.saw_snapshot(machine.state) end
    end
    return #arriving.bytes
  end
end

return M
