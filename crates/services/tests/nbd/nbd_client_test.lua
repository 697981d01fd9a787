-- Tests the client of splay.nbd with servers that behave unlike that of the library.
require "splay.base"
local nbd = require "splay.nbd"
local pack = require("splay.nbd.library").globals().string
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

local EXPORT_NAME, GO = 1, 7
local ACK, INFO, UNSUPPORTED = 1, 3, 0x80000001
local SIZE = 900

local function contents(offset, length)
  local bytes = {}
  for i = 1, length do bytes[i] = string.char((offset + i) % 251) end
  return table.concat(bytes)
end

-- Serves one client. `options` answers the options of the handshake, and `read` a request.
local function serve(port, options, read)
  local listener = assert(socket.bind("127.0.0.1", port))
  events.thread(function()
    local c = listener:accept()
    c:send("NBDMAGICIHAVEOPT\0\3")
    c:receive(4)
    local open = false
    while not open do
      local head = c:receive(16)
      if not head then return c:close() end
      local _, option, length = pack.unpack(">c8I4I4", head)
      if length > 0 then c:receive(length) end
      open = options(option, function(kind, data)
        data = data or ""
        c:send(pack.pack(">I4I4I4I4I4", 0x3e889, 0x045565a9, option, kind, #data) .. data)
      end, c)
    end
    while true do
      local head = c:receive(28)
      if not head then break end
      local _, _, kind, cookie, offset, length = pack.unpack(">I4I2I2c8I8I4", head)
      if kind == 2 then break end
      read(c, cookie, offset, length)
    end
    c:close()
    listener:close()
  end)
end

describe("the client", function()
  it("joins chunks by their offsets, and sends no more than the server accepts", function()
    local lengths = {}
    serve(22601, function(option, reply)
      if option == GO then
        reply(INFO, pack.pack(">I2I8I2", 0, SIZE, 1))
        reply(INFO, pack.pack(">I2I4I4I4", 3, 1, 512, 512))
      end
      reply(ACK)
      return option == GO
    end, function(c, cookie, offset, length)
      lengths[#lengths + 1] = length
      local function chunk(flags, kind, data)
        c:send(pack.pack(">I4I2I2c8I4", 0x668e33ef, flags, kind, cookie, #data) .. data)
      end
      -- The last part comes first, and the middle is a hole.
      chunk(0, 1, pack.pack(">I8", offset + 30) .. contents(offset + 30, length - 30))
      chunk(0, 2, pack.pack(">I8I4", offset + 10, 20))
      if offset > 600 then return chunk(1, 0, "") end
      chunk(1, 1, pack.pack(">I8", offset) .. contents(offset, 10))
    end)
    local c = assert(nbd.connect("127.0.0.1", 22601))
    local function part(offset, length)
      return contents(offset, 10) .. ("\0"):rep(20) .. contents(offset + 30, length - 30)
    end
    expect(c:pread(600, 5)).equal(part(5, 512) .. part(517, 88))
    expect(lengths).same { 512, 88 }
    expect({ c:pread(100, 700) }).same { nil, "EIO" } -- its beginning does not come
    c:close()
  end)

  it("opens an export of a server that knows its name alone", function()
    serve(22602, function(option, reply, c)
      if option ~= EXPORT_NAME then return reply(UNSUPPORTED) end
      return c:send(pack.pack(">I8I2", SIZE, 1))
    end, function(c, cookie, offset, length)
      c:send(pack.pack(">I4I4c8", 0x67446698, 0, cookie) .. contents(offset, length))
    end)
    local c = assert(nbd.connect("127.0.0.1", 22602, "disk"))
    expect({ c.size, c:pread(40, 800) }).same { SIZE, contents(800, 40) }
    c:close()
  end)
end)

test.run()
