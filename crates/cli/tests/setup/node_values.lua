-- Compares `splay.dht` on node values with its results for identifiers that are hashed here.
local digest = require("crypto").evp.digest
local dht, messages, misc = require "splay.dht", require "splay.messages", require "splay.misc"
local _, chosen = require("splay.setup").run("identifiers", function(nodes)
  local chosen = {}
  for position = 2, #nodes, 3 do
    chosen[position] = dht.random_id(4 * math.random(40))
    require("splay.setup").choose_id(nodes[position], chosen[position])
  end
  return nil, chosen
end)
if job.position > 2 then return end

local function hex_id(node, salt)
  local id = digest("sha1", job.ref .. (salt and " " .. salt or "/") .. node.ip .. ":" .. node.port)
  local prefix = (salt or "") == "" and chosen[node.position] or ""
  return prefix .. id:sub(#prefix + 1)
end

local function number_id(node, bits)
  return math.floor(tonumber(hex_id(node):sub(1, 13), 16) / 2 ^ (52 - bits))
end

-- Lua's own version of a function decides for uppercase digits.
local function common_bits(a, b)
  if type(a) == "string" then return dht.common_bits(a:upper(), b:upper()) end
end

local nodes = messages.nodes()
for round = 1, 300 do
  local is_hex = round % 2 == 0
  local bits = is_hex and 4 * math.random(14, 40) or math.random(30, 52)
  local function id(node)
    return is_hex and hex_id(node):sub(1, bits / 4) or number_id(node, bits)
  end
  local a, b, c = unpack(misc.random_pick(nodes, 3))
  local salt = ({ "", "salt", 7 })[math.random(4)]
  assert(dht.node_hex_id(a, 160, salt) == hex_id(a, salt))
  assert(dht.node_hex_id({ ip = a.ip, port = a.port }, 160, salt) == hex_id(a, salt))
  assert((is_hex and dht.node_hex_id or dht.node_id)(a, bits) == id(a))
  assert(dht.between(a, id(b), c, bits) == dht.between(id(a), id(b), id(c), bits))
  assert(dht.between(a, b, c, bits) == dht.between(id(a), id(b), id(c), bits))
  assert(dht.digit(a, 3, bits) == dht.digit(id(a), 3, bits))
  assert(not is_hex or dht.common_bits(id(a), b) == common_bits(id(a), id(b)))
  for _, name in ipairs { "xor", "distance", "ring_distance", "common_bits", "common_digits" } do
    local expected = dht[name](id(a), id(b), bits)
    assert(dht[name](a, b, bits) == expected and dht[name](id(a), b, bits) == expected, name)
  end
  local metric = round % 3 == 0 and dht.ring_distance or dht.xor
  local sorted, far = misc.merge(nodes), {}
  for _, node in ipairs(nodes) do far[node] = metric(id(node), id(a), bits) end
  table.sort(sorted, function(one, other) return far[one] < far[other] end)
  local target = round % 5 == 0 and a or id(a)
  assert(misc.equal(dht.closest(nodes, target, 5, metric, bits), { unpack(sorted, 1, 5) }))
end
print "equal"
