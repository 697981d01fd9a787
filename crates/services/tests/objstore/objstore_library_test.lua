-- Tests the standard library of handlers: Lua 5.3's, plus what scripts for LuaJIT rely on.
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local handler = require "objstore_handler"

-- On a busy machine, the largest object can take longer than the default limit.
handler.store = require("splay.objstore").open { max_seconds = 60 }

local function told(body) return handler.told(handler.new(), body) end

local function expect_as_in_luajit(expression)
  local wanted = tostring((assert(loadstring("return " .. expression))()))
  expect({ expression, told("say((" .. expression .. "))") }).same { expression, wanted }
end

describe("a handler", function()
  it("has the libraries of Lua 5.3", function()
    expect(told "say(_VERSION, utf8.char(233), math.ult(1, -1), ('<i8'):unpack('abcdefgh'))")
      .equal("Lua 5.3|é|true|7523094288207667809|9")
  end)

  it("has LuaJIT's bit library", function()
    math.randomseed(1)
    for name in pairs(bit) do
      for _ = 1, 30 do
        local value, other = math.floor((math.random() - 0.5) * 2^36) / 4, math.random(-40, 40)
        expect_as_in_luajit(("bit.%s(%.2f, %d)"):format(name, value, other))
      end
    end
  end)

  it("can make the calls that only LuaJIT accepts", function()
    for _, expression in ipairs {
      "unpack({ 1, 2, 3 }, 2.5)", "table.getn { 1, 2 }", "table.maxn { [7] = 1 }",
      "table.foreach({ a = 1 }, string.rep)", "table.foreachi({ 5 }, math.max)",
      "('abcde'):sub(1, 5 / 2)", "('a'):rep(2.5)", "string.char(65.5)", "('ab'):byte(1.5)",
      "('a-b'):gsub('-', '%.%%%0')", "'a\\.b'", "tonumber(11, 2)", "table.remove({ 1 }, 5)",
      "math.pow(2, -1)", "math.log10(2)",
      "(function(t) table.insert(t, 4, 'x') return t[4] end) {}", "math.random(1.5) <= 2",
      "(function(...) return arg.n end)(1, 2)",
    } do
      expect_as_in_luajit(expression)
    end
  end)

  it("can process every byte of a 4 MiB object", function()
    handler.store:write_full("large", ("abc\n"):rep(2^20))
    expect(handler.told("large", [[
      local text, sum = cls.read(0, 0):str():upper(), 0
      for i = 1, #text do sum = sum + text:byte(i) end
      say(sum >> 20, select(2, text:gsub("[^\n]*\n", "%0")))
    ]])).equal("208|1048576")
    handler.store:remove("large")
  end)

  it("gets an error from deep recursion", function()
    for _, body in ipairs {
      "local function f() return 1 + f() end f()",
      "local function f() return (('a'):gsub('a', f)) end f()",
    } do
      local ret, _, log = handler.run(handler.new(), body)
      expect({ ret, log.error:match "stack overflow" }).same { -5, "stack overflow" }
    end
  end)

  it("survives finalizers that run inside the store's functions", function()
    expect(told [[
      local list, again = bl("x"), {}
      cls.setxattr("a", bl(("x"):rep(1000)))
      function again.__gc()
        pcall(cls.stat)
        list:append(("x"):rep(100))
        setmetatable({}, again)
      end
      setmetatable({}, again)
      collectgarbage("setpause", 0)
      for _ = 1, 500 do
        cls.getxattrs()
        pcall(list.append, list, "x")
        assert(not (list .. list):str():find "[^x]")
        if #list > 2000 then list = bl("x") end
      end
      again.__gc = nil
      say("done")
    ]]).equal("done")
  end)
end)

test.run()
