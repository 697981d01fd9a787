-- The decoders that make Lua values. A decoded value must survive another round through its codec,
-- and a server must still answer afterwards.
require "splay.base"
local benc, json, messages = require "splay.benc", require "json", require "splay.messages"
local events, socket = require "splay.events", require "splay.socket"
local rpc, rpcq, urpc = require "splay.rpc", require "splay.rpcq", require "splay.urpc"

local IP, PORT, RPCQ_PORT, LIAR_PORT = job.me.ip, job.me.port, 30001, 30002
local datagrams, print, collectgarbage = assert(socket.udp()), print, collectgarbage
local targets = {}
local answer, received

-- JSON keeps 14 digits. Keys that are tables or partial views have no counterpart.
local function contains(a, b)
  if type(a) ~= type(b) then return false end
  if type(a) == "number" then return a == b or not (math.abs(a - b) > math.abs(a) * 1e-13) end
  if type(a) ~= "table" then return type(a) == "userdata" or a == b end
  for key, value in pairs(b) do
    local is_copied = type(key) == "table" or type(key) == "userdata" and not key.ip
    if not is_copied and not contains(a[key], value) then return false end
  end
  return true
end

local function round_trip(codec, bytes)
  local is_valid, value = pcall(codec.decode, bytes)
  if not is_valid then return end
  local is_encoded, encoded = pcall(codec.encode, value)
  if is_encoded then assert(contains(codec.decode(encoded), value), "the value has changed") end
end

-- Spells out a value in the order of `pairs`. Each table first gets one more key, which reveals
-- where its free slots were, and whether it was used before.
local function describe(value)
  if type(value) ~= "table" then return ("%s %q"):format(type(value), tostring(value)) end
  local text = "{"
  value.visits = (tonumber(value.visits) or 0) + 1
  for key, field in pairs(value) do text = text .. describe(key) .. "=" .. describe(field) end
  return text .. "}"
end

function targets.benc(bytes)
  round_trip(benc, bytes)
  local is_valid, value = pcall(benc.decode, bytes)
  collectgarbage() -- a shared state ignores "step"
  return is_valid and describe(value) or value
end

function targets.json(bytes) round_trip(json, bytes) end

function messages.on.m(_, ...)
  received = { ... }
  pcall(messages.send, messages.me(), "the_same_again", ...)
end

function messages.on.the_same_again(_, ...)
  assert(not received or contains({ ... }, received), "the values have changed")
end

function targets.messages(bytes)
  received = nil
  datagrams:sendto(bytes, IP, PORT)
end

local function write_and_close(connection, bytes)
  connection:send(#bytes .. "\n" .. bytes .. bytes)
  events.sleep(0.01)
  connection:close()
end

function targets.calls(bytes)
  answer, received = bytes, nil
  datagrams:sendto(bytes, IP, PORT)
  for _, server in ipairs { { rpc, PORT }, { rpcq, RPCQ_PORT } } do
    local transport, port = server[1], server[2]
    write_and_close(assert(socket.connect(IP, port)), bytes)
    transport.acall({ ip = IP, port = LIAR_PORT }, { "echo" }, 0.1)
    assert(transport.call({ ip = IP, port = port }, { "echo", 7 }) == 7, "no answer")
  end
  assert(urpc.call({ ip = IP, port = PORT }, { "echo", 7 }) == 7, "no answer")
end

-- A call can name any global, so none may reach the machine.
local function replace_globals()
  local globals, kept = _G, {}
  local harmless = "assert error ipairs math next pairs pcall select tonumber tostring type unpack"
  for name in harmless:gmatch "%S+" do kept[name] = true end
  for name in pairs(globals) do
    if not kept[name] then globals[name] = nil end
  end
  globals.t = { a = { 1 } }
  function globals.echo(...) return ... end
  function globals.feed_the_decoder(target, bytes)
    local result = targets[target](bytes) or ""
    print("passed " .. result:gsub("%c", " "))
  end
end

events.run(function()
  assert(rpc.server(PORT) and urpc.server(PORT) and rpcq.server(RPCQ_PORT))
  local liar = assert(socket.bind(IP, LIAR_PORT))
  replace_globals()
  while true do write_and_close(assert(liar:accept()), answer) end
end)
