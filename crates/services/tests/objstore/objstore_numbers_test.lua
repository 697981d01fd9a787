-- Tests that handlers compute as Lua 5.3 does.
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect
local objstore = require "splay.objstore"
local handler = require "objstore_handler"
local setup, results = require "lua53_setup", require "lua53_results"

local function told(body) return handler.told(handler.new(), body) end

describe("an expression", function()
  it("has the result of Lua 5.3", function()
    local wrong = {}
    for _, case in ipairs(results) do
      local source, wanted = case[1], case[2]
      local got = told(setup .. "say(describe(pcall(function() return " .. source .. " end)))")
      if got ~= wanted then wrong[#wrong + 1] = ("%s is %s, not %s"):format(source, got, wanted) end
    end
    expect(table.concat(wrong, "\n")).equal("")
  end)

  it("prints a whole float with a fraction", function()
    expect(told "say(10 / 2, 2^40 .. '', table.concat { 1.0, 2.5 }, ('%s'):format(1e3), 1e15)")
      .equal("5.0|1099511627776.0|1.02.5|1000.0|1e+15")
  end)

  it("names its line in an error", function()
    for source, reason in pairs {
      ["1 % 0"] = "attempt to perform 'n%0'",
      ["('%d'):format(0.5)"] = "bad argument #1 to 'format' (number has no integer representation)",
      ["('x'):rep({})"] = "bad argument #1 to 'rep' (number expected, got table)",
      ["math.sqrt(nil)"] = "bad argument #1 to 'sqrt' (number expected, got nil)",
      ["1.0 < nil"] = "attempt to compare number with nil",
    } do
      local ret, _, log = handler.run(handler.new(), "\n\nlocal _ = " .. source)
      expect({ ret, log.error:match(":(%d+: .*)") }).same { -5, "3: " .. reason }
    end
  end)

  it("is refused if only LuaJIT has its syntax", function()
    expect(handler.ret(handler.new(), "local h = 1 << 52 h *= 3")).equal(-5)
    expect(handler.ret(handler.new(), "return 1LL")).equal(-5)
  end)
end)

describe("floats and wide integers", function()
  it("are arguments of the store's functions", function()
    expect(told [[
      cls.write(4 / 2, 6 / 2, bl("abc"))
      cls.map_set_vals { [1 << 60] = "x" }
      say(cls.read(2.0, 1 << 60), cls.map_get_val(1 << 60), cls.log(1.0, 1 << 60, 2.0))
    ]]).equal("abc|x|1152921504606846976 2.0")
  end)

  it("are arguments of bit", function()
    expect(told "say(bit.band(2^8 - 1, 1 << 60 | 0x123), bit.tohex(0xcc9e2d51 * 0x1b873593))")
      .equal("35|aeecca83")
  end)

  it("are results of handlers", function()
    expect(handler.ret(handler.new(), "return 6 / 2")).equal(3)
    expect(handler.ret(handler.new(), "return 1 << 60 | 7")).equal(7)
  end)

  it("stay keys while the collector runs", function()
    expect(told [[
      local t, sum = {}, 0
      for i = 1, 100 do t[(1 << 60) + i] = i collectgarbage() end
      for i = 1, 100 do sum = sum + t[(1 << 60) + i] end
      say(sum)
    ]]).equal("5050")
  end)
end)

describe("a name with a whole number", function()
  local store = handler.store

  it("finds and changes what LuaJIT stored", function()
    local oid = handler.new()
    store:map_set_val(oid, "page 2/3", "a")
    store:map_set_val(oid, "v1.0 -7", "b")
    store:map_set_val(oid, "5", "c")
    store:setxattr(oid, "disk14", "d")
    expect(handler.told(oid, [[
      local page, attribute = "page " .. 200 / 100 .. "/" .. 6 / 2, "disk1" .. 2 ^ 2
      say(cls.map_get_val(page), cls.map_get_val("v1.0 " .. -7 / 1), cls.getxattr(attribute))
      cls.map_set_val(page, bl "A")
      cls.map_set_vals { ["v1.0 " .. -7 / 1] = "B", ["new " .. 1 / 1] = "E" }
      cls.map_remove_key(10 / 2)
      cls.setxattr(attribute, bl "D")
    ]])).equal("a|b|d")
    expect(handler.told(oid, [[
      local all = {}
      for key, value in pairs(cls.map_get_vals("", "", 9)) do all[#all + 1] = key .. value:str() end
      for key, value in pairs(cls.getxattrs()) do all[#all + 1] = key .. value:str() end
      table.sort(all)
      say(table.unpack(all))
    ]])).equal("disk14D|new 1.0E|page 2/3A|v1.0 -7B")
  end)

  it("warns about any other miss", function()
    for _, case in ipairs {
      { "k2.0", "pcall(cls.map_get_val, 'k' .. 4 // 2)" },
      { "k2", "pcall(cls.map_get_val, 'k2.0')" },
      { "k2.0", "cls.map_remove_key 'k2'" },
      { "k2.0", "pcall(cls.getxattr, 'k2')" },
      { "k2/a", "cls.map_get_vals('', 'k' .. 4 / 2 .. '/', 9)" },
    } do
      local oid, lines = handler.new(), {}
      local own = objstore.open { log = function(_, line) lines[#lines + 1] = line end }
      own:map_set_val(oid, case[1], "x")
      own:setxattr(oid, case[1], "x")
      local ret, _, log = own:exec(oid, "\nfor _ = 1, 2 do " .. case[2] .. " end", "")
      expect({ ret, #log, lines }).same { 0, 1, log }
      expect(log[1]:match "^warning: .*:(%d): `k2.-` doesn't exist, but `k2").equal("2")
    end
  end)

  it("keeps both spellings apart if the handler does", function()
    local oid = handler.new()
    handler.told(oid, "cls.map_set_val('v1', bl 'a') cls.map_set_val('k20', bl 'a')")
    local _, output, log = handler.run(oid, handler.helpers .. [[
      cls.map_set_val("v" .. 1 .. "." .. 0, bl "b")
      cls.map_set_val(3, bl "c")
      cls.map_set_val(3.0, bl "d")
      cls.map_get_vals("", "k2.0", 9)
      say(cls.map_get_val "v1", cls.map_get_val "v1.0", cls.map_get_val(3), cls.map_get_val(3.0),
        (pcall(cls.map_get_val, "k" .. 2.0)))
    ]])
    expect({ output, log }).same { "a|b|c|d|false", {} }
  end)
end)

describe("a step", function()
  it("is about one instruction", function()
    for body, instructions in pairs { ["x = x + i"] = 2, ["t[i] = s:byte() * i"] = 6 } do
      local script = "local t, s, x = {}, 'a', 0 for i = 1, 10000 do " .. body .. " end"
      local store = objstore.open { max_steps = instructions * 10000 + 6000 }
      expect((store:exec("o", script, ""))).equal(0)
    end
  end)
end)

test.run()
