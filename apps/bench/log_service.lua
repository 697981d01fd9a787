-- The service that the bench replicates: a map that checks the commands of each client.
--
-- A command has its `client`, its `number` there, a `key`, and a `value` if it writes. Its result
-- has the key's `value` and a `digest` of the log up to the command. The client's next command
-- repeats that digest as `previous`, so each replica checks each result against its own log.
local benc, check, crypto = require "splay.benc", require "splay.check", require "crypto"

local M = {}

local DIGEST_DIGITS = 12

local state = { count = 0, digest = "", values = {}, clients = {} }

local function check_order(command, last)
  local function violate(name, number)
    check.unreachable(name, ("command %d of client %s"):format(number, command.client))
  end
  if command.number <= last.number then
    violate("a command applied twice", command.number)
  elseif command.number > last.number + 1 then
    violate("an acknowledged command lost", command.number - 1)
  elseif command.previous ~= last.digest then
    violate("a result from another log", last.number)
  end
end

function M.apply(command)
  check_order(command, state.clients[command.client] or { number = 0 })
  local digest = crypto.evp.digest("sha1", state.digest .. benc.encode(command))
  state.count, state.digest = state.count + 1, digest:sub(1, DIGEST_DIGITS)
  state.clients[command.client] = { number = command.number, digest = state.digest }
  if command.value then state.values[command.key] = command.value end
  return { value = state.values[command.key], digest = state.digest }
end

function M.snapshot() return benc.encode(state) end
function M.restore(snapshot) state = benc.decode(snapshot) end
function M.progress() return state.count, state.digest end

return M
