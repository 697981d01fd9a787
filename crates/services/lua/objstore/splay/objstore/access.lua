--- Protects a served object store with a secret. This file is part of `splay.objstore`. The secret
--- is never sent. Both sides derive a session key from it and from two random numbers. Every call
--- and every answer carries a keyed digest. The calls themselves are not encrypted.
local benc = require "splay.benc"
local crypto = require "crypto"

local M = {}

--- Highest number of sessions of a server. The least recently used one is removed.
local SESSIONS = 1000
--- Number of calls of a session that can arrive out of order.
local WINDOW = 4096
--- Answer to a call without the secret, and its error number EACCES.
local WANTED, EACCES = "the store asks for a secret (see --secret-file)", 13

local function digest(key, ...)
  return crypto.hmac.digest("sha256", table.concat({ ... }, ":"), key, true)
end

local function session_key(secret, near, far)
  return digest(secret, "splay objstore session", near, far)
end

-- Tells whether a number is used for the first time. All numbers up to the floor are used.
local function is_new(session, number)
  if type(number) ~= "number" or number % 1 ~= 0 then return false end
  if number <= session.floor or session.seen[number] then return false end
  session.seen[number] = true
  session.highest = math.max(session.highest, number)
  while session.seen[session.floor + 1] or session.highest - session.floor > WINDOW do
    session.floor = session.floor + 1
    session.seen[session.floor] = nil
  end
  return true
end

--- Returns functions that require the secret before they call the given ones.
---@param functions table<string, function> each returns one value
---@param secret string
---@return table<string, function>
function M.guard(functions, secret)
  local sessions, count, clock = {}, 0, 0
  local guarded = {}
  for name in pairs(functions) do
    guarded[name] = function() return { nil, WANTED, EACCES } end
  end
  function guarded.exec() return { -EACCES, "", {}, WANTED } end

  function guarded.hello(near)
    if type(near) ~= "string" or #near ~= 32 then return false end
    if count >= SESSIONS then
      local oldest
      for id, session in pairs(sessions) do
        if not oldest or session.used < sessions[oldest].used then oldest = id end
      end
      sessions[oldest] = nil
      count = count - 1
    end
    local id, far = crypto.rand.bytes(16), crypto.rand.bytes(32)
    clock, count = clock + 1, count + 1
    local key = session_key(secret, near, far)
    sessions[id] = { key = key, floor = 0, highest = 0, seen = {}, used = clock }
    return { id, far, digest(key, "hello") }
  end

  function guarded.call(id, number, request, proof)
    local session = sessions[id]
    if not session then return false end
    if type(request) ~= "string" or proof ~= digest(session.key, "call", number, request)
      or not is_new(session, number) then
      return { nil, WANTED, EACCES }
    end
    clock = clock + 1
    session.used = clock
    local call = benc.decode(request)
    local called = functions[call.name]
    local answer = benc.encode(called and called(unpack(call, 1, call.n)) or { nil, "no function" })
    return { answer, digest(session.key, "answer", number, answer) }
  end
  return guarded
end

-- Opens a session with a server that knows the secret. Returns nil and a reason if this fails.
local function open(far)
  local near = crypto.rand.bytes(32)
  local ok, answer = far.rpc.acall(far.node, { far.name .. ".hello", near }, far.timeout)
  if not ok then return nil, answer end
  local hello = answer[1]
  if type(hello) ~= "table" then return nil, "the store there has no secret" end
  local key = session_key(far.secret, near, hello[2])
  if hello[3] ~= digest(key, "hello") then return nil, "the store there has another secret" end
  return { id = hello[1], key = key, number = 0 }
end

--- Calls a protected function.
---@async
---@param far splay.objstore.Remote the store, with its `secret`
---@param name string
---@return table? answer nil after an error
---@return string? reason
function M.ask(far, name, ...)
  local request = benc.encode { name = name, n = select("#", ...), ... }
  -- A restarted server does not know the session, and has not run the call.
  for _ = 1, 2 do
    local session, reason = far.session, nil
    if not session then
      session, reason = open(far)
      if not session then return nil, reason end
      far.session = session
    end
    local number = session.number + 1
    session.number = number
    local proof = digest(session.key, "call", number, request)
    local call = { far.name .. ".call", session.id, number, request, proof }
    local ok, answer = far.rpc.acall(far.node, call, far.timeout)
    if not ok then return nil, answer end
    answer = answer[1]
    if answer then
      if answer[2] ~= digest(session.key, "answer", number, answer[1] or "") then
        return nil, "the answer is not the store's"
      end
      return benc.decode(answer[1])
    end
    if far.session == session then far.session = nil end
  end
  return nil, "the store there forgets its sessions"
end

return M
