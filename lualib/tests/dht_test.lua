-- Tests of splay.dht.
local dht = require "splay.dht"
local crypto, events = require "crypto", require "splay.events"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

describe("identifiers", function()
  it("are the first bits of a digest", function()
    expect(dht.hex_id("abc")).equal("a9993e364706816aba3e25717850c26c9cd0d89d")
    expect(dht.hex_id("abc", 128)).equal("a9993e364706816aba3e25717850c26c")
    expect(dht.id("abc", 16)).equal(0xa999)
    expect(dht.id("abc", 3)).equal(5)
    expect(dht.id("abc", 1)).equal(1)
    expect(dht.id("abc")).equal(0xa9993e3647)
    expect(dht.id("abc", 52)).equal(0xa9993e3647068)
  end)

  it("are those of a node's address", function()
    local node = { ip = "127.0.0.1", port = 20001, id = "of no account" }
    expect(dht.hex_id(node)).equal(crypto.evp.digest("sha1", "127.0.0.1:20001"))
    expect(dht.id(node, 40)).equal(dht.id("127.0.0.1:20001", 40))
  end)

  it("of impossible sizes are misuse", function()
    expect(function() dht.hex_id("abc", 164) end).errors("4 to 160 bits")
    expect(function() dht.hex_id("abc", 6) end).errors("multiple of 4")
    expect(function() dht.id("abc", 53) end).errors("1 to 52 bits")
  end)

  it("are random", function()
    local a, b = dht.random_id(), dht.random_id(128)
    expect(a).matches("^" .. ("[0-9a-f]"):rep(40) .. "$")
    expect(#b).equal(32)
    expect(a:sub(1, 32)).never.equal(b)
  end)
end)

describe("ring", function()
  it("has open intervals", function()
    expect(dht.between(3, 2, 5)).is_true()
    expect(dht.between(2, 2, 5)).is_false()
    expect(dht.between(5, 2, 5)).is_false()
    expect(dht.between(1, 250, 5)).is_true()
    expect(dht.between(251, 250, 5)).is_true()
    expect(dht.between(100, 250, 5)).is_false()
    expect(dht.between(4, 7, 7)).is_true()
    expect(dht.between(7, 7, 7)).is_false()
    expect(dht.between("01", "fa", "05")).is_true()
    expect(dht.between("fa", "fa", "05")).is_false()
  end)

  it("is measured upwards and the shorter way", function()
    expect(dht.distance(250, 5, 8)).equal(11)
    expect(dht.distance(5, 250, 8)).equal(245)
    expect(dht.ring_distance(250, 5, 8)).equal(11)
    expect(dht.ring_distance(5, 250, 8)).equal(11)
    expect(dht.distance("fa", "05")).equal("0b")
    expect(dht.distance("05", "fa")).equal("f5")
    expect(dht.ring_distance("05", "fa")).equal("0b")
    expect(dht.distance("07", "07")).equal("00")
  end)

  it("borrows across the parts of long identifiers", function()
    local one = ("0"):rep(39) .. "1"
    expect(dht.distance(one, ("0"):rep(40))).equal(("f"):rep(40))
    expect(dht.distance(("0"):rep(40), one)).equal(one)
    expect(dht.distance(one, "1" .. ("0"):rep(39))).equal("0" .. ("f"):rep(39))
    expect(dht.distance("0fffffffffffff", "10000000000000")).equal("00000000000001")
  end)

  it("measures numbers and digits alike", function()
    for i = 1, 200 do
      local a, b = dht.id("a" .. i, 52), dht.id("b" .. i, 52)
      local x, y = dht.hex_id("a" .. i, 52), dht.hex_id("b" .. i, 52)
      expect(tonumber(dht.distance(x, y), 16)).equal(dht.distance(a, b, 52))
      expect(tonumber(dht.ring_distance(x, y), 16)).equal(dht.ring_distance(a, b, 52))
      expect(tonumber(dht.xor(x, y), 16)).equal(dht.xor(a, b))
      local z = dht.hex_id("c" .. i, 52)
      expect(dht.between(z, x, y)).equal(dht.between(dht.id("c" .. i, 52), a, b))
    end
  end)
end)

describe("xor", function()
  it("is a metric", function()
    expect(dht.xor(6, 3)).equal(5)
    expect(dht.xor(2 ^ 40 + 6, 3)).equal(2 ^ 40 + 5)
    expect(dht.xor(2 ^ 32 - 1, 0)).equal(2 ^ 32 - 1)
    expect(dht.xor("0f06", "0003")).equal("0f05")
    for _ = 1, 100 do
      local a, b = dht.random_id(), dht.random_id()
      expect(dht.xor(a, a)).equal(("0"):rep(40))
      expect(dht.xor(a, b)).equal(dht.xor(b, a))
      expect(dht.xor(a, dht.xor(a, b))).equal(b)
    end
  end)

  it("sorts nodes", function()
    local nodes = { { id = 1 }, { id = 9 }, { id = 6 } }
    expect(dht.closest(nodes, 7, 2)).same({ { id = 6 }, { id = 1 } })
    expect(nodes[1].id).equal(1)
    local function metric(a, b) return dht.ring_distance(a, b, 4) end
    expect(dht.closest(nodes, 15, 1, metric)).same({ { id = 1 } })
    expect(#dht.closest(nodes, 0)).equal(3)
    expect(dht.closest({}, "00", 3)).same({})
  end)
end)

describe("keepers", function()
  it("stay who they are when others come and go", function()
    local few, many = {}, {}
    for i = 1, 9 do few[i], many[i] = "n" .. i, "n" .. i end
    many[10] = "n10"
    local share, moved = {}, 0
    for key = 1, 300 do
      local before, after = dht.keepers(few, "k" .. key, 1)[1], dht.keepers(many, "k" .. key, 1)[1]
      share[before] = (share[before] or 0) + 1
      if after ~= before then
        moved = moved + 1
        expect(after).equal("n10")
      end
    end
    expect(moved > 10 and moved < 60).is_true()
    for i = 1, 9 do expect(share["n" .. i] > 10).is_true() end
    expect(#dht.keepers(few, "k")).equal(9)
    expect(dht.keepers({}, "k", 2)).same {}
  end)
end)

-- The definitions, digit by digit. The library computes many identifiers at once.
describe("results", function()
  local seed = math.random(2 ^ 31)
  local digits = "0123456789abcdef"

  local function same_as(found, expected, what)
    local right = #found == #expected
    for i = 1, #expected do right = right and found[i] == expected[i] end
    expect(right or ("seed %d: %s"):format(seed, what)).is_true()
  end

  local function by_digit(a, b, operation)
    return (a:gsub("()(.)", function(i, digit)
      local value = operation(tonumber(digit, 16), tonumber(b:sub(i, i), 16))
      return digits:sub(value + 1, value + 1)
    end))
  end

  local function up(a, b)
    local result, borrow = "", 0
    for i = #a, 1, -1 do
      local value = tonumber(b:sub(i, i), 16) - tonumber(a:sub(i, i), 16) - borrow
      borrow = value < 0 and 1 or 0
      result = digits:sub(value % 16 + 1, value % 16 + 1) .. result
    end
    return result
  end

  local function around(a, b) return up(a, b) < up(b, a) and up(a, b) or up(b, a) end

  local function sorted(nodes, id, count, metric)
    local far, list = {}, {}
    for i, node in ipairs(nodes) do list[i], far[node] = node, metric(node.id, id) end
    table.sort(list, function(a, b) return far[a] < far[b] end)
    for i = #list, (count or #list) + 1, -1 do list[i] = nil end
    return list
  end

  it("of texts are those of their definitions", function()
    math.randomseed(seed)
    for _ = 1, 300 do
      local bits = 4 * math.random(80) -- also more than the native module accepts
      local a, b = dht.random_id(bits), dht.random_id(bits)
      same_as({ dht.xor(a, b), dht.distance(a, b), dht.ring_distance(a, b) },
        { by_digit(a, b, bit.bxor), up(a, b), around(a, b) }, a .. " and " .. b)
    end
  end)

  it("of common digits and bits are those of their definitions", function()
    math.randomseed(seed)
    for _ = 1, 300 do
      local a, b = dht.random_id(4 * math.random(12)), dht.random_id(4 * math.random(12))
      b = a:sub(1, math.random(0, #a)) .. b
      local common = 0
      while common < #a and a:byte(common + 1) == b:byte(common + 1) do common = common + 1 end
      expect(dht.common_digits(a, b)).equal(common)
      local bits = 4 * common
      if common < #a and common < #b then
        local differ = bit.bxor(dht.digit(a, common + 1), dht.digit(b, common + 1))
        while differ < 8 do differ, bits = 2 * differ, bits + 1 end
      end
      expect(dht.common_bits(a, b)).equal(bits)
    end
  end)

  it("are sorted by their definitions, equal ones too", function()
    math.randomseed(seed)
    for round = 1, 150 do
      -- All rounds together can exceed the slice of a thread.
      if round % 10 == 0 then events.yield() end
      local bits = 4 * math.random(44)
      local nodes, id, count = {}, dht.random_id(bits), math.random(0, 40)
      for i = 1, math.random(0, 60) do nodes[i] = { id = dht.random_id(bits) } end
      if count > 30 then count = nil end
      local what = ("%d of %d nodes, %d bits"):format(count or #nodes, #nodes, bits)
      local function xor(a, b) return by_digit(a, b, bit.bxor) end
      same_as(dht.closest(nodes, id, count), sorted(nodes, id, count, xor), what)
      same_as(dht.closest(nodes, id, count, dht.ring_distance),
        sorted(nodes, id, count, around), what .. " on the ring")
      for _, node in ipairs(nodes) do
        node.id = bits > 64 and 0 or tonumber(node.id, 16) % 2 ^ 50 -- some rounds have only ties
      end
      id = math.random(2 ^ 31)
      same_as(dht.closest(nodes, id, count), sorted(nodes, id, count, dht.xor), what .. ", numbers")
    end
  end)

  it("are the longest straws", function()
    math.randomseed(seed)
    for _ = 1, 50 do
      local names, nodes, key = {}, {}, dht.random_id(32)
      for i = 1, math.random(30) do
        names[i] = math.random(2) == 1 and i or "node " .. i
        nodes[i] = { name = names[i], id = dht.hex_id(names[i] .. "/" .. key, 64) }
      end
      table.sort(nodes, function(a, b) return a.id > b.id end)
      for i, node in ipairs(nodes) do nodes[i] = node.name end
      same_as(dht.keepers(names, key), nodes, "key " .. key)
      same_as(dht.keepers(names, key, 3), { unpack(nodes, 1, 3) }, "three for key " .. key)
    end
  end)

  it("of identifiers that don't go together are errors", function()
    local function between(a, b, bits) return dht.between(a, b, b, bits) end
    local function closest(a, b, bits) return dht.closest({ { id = b } }, a, 1, dht.xor, bits) end
    for _, f in ipairs {
      between, closest, dht.distance, dht.ring_distance, dht.xor,
      dht.common_digits, dht.common_bits,
    } do
      expect(function() f(5, "0010", 16) end).errors("a number and another a string")
      expect(function() f("0010", 5, 16) end).errors("a number and another a string")
      if f ~= dht.common_digits and f ~= dht.common_bits then
        expect(function() f("ff", "000f") end).errors("have %d and %d digits")
      end
      expect(function() f(dht.id "key", 5, 16) end).errors("not an identifier of 16 bits")
      expect(function() f(5, 4, 160) end).errors("1 to 52 bits")
    end
  end)

  it("of misuse are errors", function()
    expect(function() dht.closest({ {} }, "00", 1) end).errors()
    expect(function() dht.closest({ { id = "0" } }, 7, 1) end).errors()
    expect(function() dht.xor("0g", "00") end).errors()
  end)
end)

describe("a ring of names", function()
  local names = {}
  for i = 1, 20 do names[i] = i end

  it("has the names from a key on, each once", function()
    local successors = dht.ring(names, 8)
    local points = {}
    for _, name in ipairs(names) do
      for i = 1, 8 do points[#points + 1] = { id = dht.hex_id(name .. "/" .. i), name = name } end
    end
    table.sort(points, function(a, b) return a.id < b.id end)
    for key = 1, 50 do
      local id, expected, met = dht.hex_id("key " .. key), {}, {}
      for lap = 1, 2 do
        for _, point in ipairs(points) do
          if (lap == 2 or point.id >= id) and not met[point.name] then
            expected[#expected + 1], met[point.name] = point.name, true
          end
        end
      end
      expect(successors("key " .. key)).same(expected)
      expect(successors("key " .. key, 3)).same { unpack(expected, 1, 3) }
    end
  end)

  it("may be empty, or have one name", function()
    expect(dht.ring({}, 4)("key")).same {}
    expect(dht.ring({ "a" }, 4)("key", 3)).same { "a" }
    expect(dht.ring(names, 1)("key", 0)).same {}
  end)

  it("refuses what is no name", function()
    expect(function() dht.ring({ "a", {} }, 4) end).errors("name 2 is a table")
    expect(function() dht.ring(names, 0) end).errors("at least 1")
  end)
end)

describe("digits", function()
  it("are read from the left", function()
    expect(dht.digit("a93e", 1)).equal(10)
    expect(dht.digit("a93e", 2)).equal(9)
    expect(dht.digit("a93e", 5)).is_nil()
    expect(dht.digit("0F", 2)).equal(15)
    expect(dht.digit("xyz", 1)).is_nil()
  end)

  it("are compared with those of another", function()
    expect(dht.common_digits("a93e", "a97e")).equal(2)
    expect(dht.common_digits("a93e", "093e")).equal(0)
    expect(dht.common_digits("a93e", "a93e")).equal(4)
    expect(dht.common_bits("a93e", "a97e")).equal(9)
    expect(dht.common_bits("80", "00")).equal(0)
    expect(dht.common_bits("01", "00")).equal(7)
    expect(dht.common_bits("01", "01")).equal(8)
  end)
end)

describe("operands", function()
  local node_value = require("splay.messages").node

  local function random_node()
    return { ip = "192.0.2." .. math.random(200), port = math.random(60000) }
  end

  local function binary(id, bits)
    local digits = {}
    for i = 1, bits do digits[i] = math.floor(id / 2 ^ (bits - i)) % 2 end
    return table.concat(digits)
  end

  it("that are nodes have one identifier for each salt", function()
    local node = random_node()
    expect(dht.node_id(node_value(node), 52)).equal(tonumber(dht.node_hex_id(node, 52), 16))
    expect(dht.node_hex_id(node)).never.equal(dht.node_hex_id(node, 160, "second"))
    expect(dht.node_hex_id(node)).never.equal(dht.hex_id(node))
    expect(function() dht.node_id("key") end).errors("a node expected, got string")
    expect(function() dht.node_id(node, "salt") end).errors("the salt is the third argument")
    expect(function() dht.node_hex_id(node, "salt") end).errors("the salt is the third argument")
    expect(function() dht.id(node, "salt") end).errors("1 to 52 bits")
    expect(function() dht.hex_id(node, "salt") end).errors("4 to 160 bits")
  end)

  it("that are numbers have the digits and bits of their binary form", function()
    for _ = 1, 300 do
      local bits = math.random(52)
      local a = dht.id(math.random(), bits)
      local b = dht.xor(a, math.floor(dht.id(a, bits) / 2 ^ math.random(0, bits)))
      local x, y, common = binary(a, bits), binary(b, bits), 0
      while common < bits and x:byte(common + 1) == y:byte(common + 1) do common = common + 1 end
      local digits = math.ceil(bits / 4)
      local i = math.random(digits)
      expect(dht.common_bits(a, b, bits)).equal(common)
      expect(dht.common_digits(a, b, bits)).equal(a == b and digits or math.floor(common / 4))
      expect(dht.digit(a, i, bits)).equal(tonumber((x .. "000"):sub(4 * i - 3, 4 * i), 2))
      expect(dht.digit(a, digits + 1, bits)).is_nil()
    end
  end)

  it("that are nodes stand for their identifiers", function()
    for round = 1, 200 do
      local is_number = round % 2 == 0
      local bits = is_number and math.random(30, 52) or 4 * math.random(14, 40)
      local ids, given = {}, {}
      for i = 1, 3 do
        local node = random_node()
        ids[i] = (is_number and dht.node_id or dht.node_hex_id)(node, bits)
        given[i] = ({ ids[i], node, node_value(node), { id = ids[i] } })[math.random(4)]
      end
      for name in ("distance ring_distance xor common_digits common_bits"):gmatch "%S+" do
        expect(dht[name](given[1], given[2], bits)).equal(dht[name](ids[1], ids[2], bits))
      end
      expect(dht.between(given[1], given[2], given[3], bits)).equal(dht.between(unpack(ids)))
      expect(dht.digit(given[1], 3, bits)).equal(dht.digit(ids[1], 3, bits))
      for _, metric in ipairs { dht.xor, dht.ring_distance } do
        local nearer = metric(ids[1], ids[3], bits) < metric(ids[2], ids[3], bits) and 1 or 2
        local found = dht.closest({ given[1], given[2] }, given[3], 1, metric, bits)
        expect(found[1]).equal(given[nearer])
      end
    end
  end)

  it("that are keys can be numbers or nodes", function()
    local names, node = { "a", "b", "c", "d", "e" }, node_value(random_node())
    for _, key in ipairs { 17, node } do
      expect(dht.hex_id(key)).equal(dht.hex_id(tostring(key)))
      expect(dht.keepers(names, key)).same(dht.keepers(names, tostring(key)))
      expect(dht.ring(names, 4)(key)).same(dht.ring(names, 4)(tostring(key)))
    end
  end)

  it("never get a guessed size", function()
    local node = random_node()
    expect(function() dht.between(7, node, node) end).errors("need the argument `bits`")
    expect(function() dht.common_bits(7, 5) end).errors("need the argument `bits`")
    expect(function() dht.distance(7, 5) end).errors("need the argument `bits`")
    expect(function() dht.digit(256, 1, 8) end).errors("256 is not an identifier of 8 bits")
  end)
end)

test.run()
