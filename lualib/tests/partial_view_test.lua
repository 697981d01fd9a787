-- Compares splay.partial_view with a model in plain Lua, and sends views to this instance.
require "splay.base"
local messages, partial_view = require "splay.messages", require "splay.partial_view"
local test = require "splay.test"
local describe, it, expect = test.describe, test.it, test.expect

if not job then
  local free = socket.udp()
  free:setsockname("0.0.0.0", 0)
  job = { me = { ip = "127.0.0.1", port = tonumber((select(2, free:getsockname()))) } }
  free:close()
end

local nodes = {}
for port = 1, 15 do
  for _, ip in ipairs { "10.0.0.1", "192.0.2.1", "2001:db8::1" } do
    nodes[#nodes + 1] = messages.node { ip = ip, port = port }
  end
end

-- A model is an array of { node, age, data }, with a capacity.
local model = {}

local function place_of(m, node)
  for i, entry in ipairs(m) do
    if entry[1] == node then return i end
  end
end

function model.add(m, node, age, data)
  local place = place_of(m, node) or #m + 1
  if place <= m.capacity then m[place] = { node, age or 0, data } end
  return place <= m.capacity
end

function model.remove(m, node)
  return place_of(m, node) ~= nil and table.remove(m, place_of(m, node)) ~= nil
end

function model.get(m, node) return unpack(m[place_of(m, node)] or {}, 2, 3) end

function model.at(m, place) return unpack(m[place] or {}, 1, 3) end

function model.nodes(m, count)
  local list = {}
  for i, entry in ipairs(count and misc.random_pick(m, count) or m) do list[i] = entry[1] end
  return list
end

function model.oldest(m)
  local oldest = 1
  for i, entry in ipairs(m) do oldest = entry[2] > m[oldest][2] and i or oldest end
  return model.at(m, oldest)
end

function model.grow_older(m)
  for i, entry in ipairs(m) do m[i] = { entry[1], entry[2] + 1, entry[3] } end
end

function model.copy(m, capacity) return { capacity = capacity, unpack(m, 1, capacity) } end

function model.sample(m, count, first, data)
  local others = model.copy(m, #m)
  model.remove(others, first)
  local sample = misc.random_pick(others, count)
  if first then table.insert(sample, 1, { first, 0, data }) end
  sample.capacity = #sample
  return sample
end

function model.merge(m, other, replaceable)
  local before, left = model.copy(m, #m), model.nodes(replaceable or {})
  for _, entry in ipairs(other) do
    if not place_of(before, entry[1]) and not model.add(m, unpack(entry, 1, 3)) then
      while left[1] and not place_of(m, left[#left]) do table.remove(left) end
      if left[1] then m[place_of(m, table.remove(left))] = entry end
    end
  end
end

function model.refresh(m, other)
  for _, entry in ipairs(other) do
    if entry[2] < (model.get(m, entry[1]) or 0) then m[place_of(m, entry[1])] = entry end
  end
end

function model.rank(m, key)
  key = key or function(_, age) return age end
  for last = 2, #m do
    for i = last, 2, -1 do
      if key(model.at(m, i)) < key(model.at(m, i - 1)) then m[i], m[i - 1] = m[i - 1], m[i] end
    end
  end
end

function model.shuffle(m)
  for i, entry in ipairs(misc.random_pick(m, #m)) do m[i] = entry end
end

function model.truncate(m, count)
  for i = #m, count + 1, -1 do m[i] = nil end
end

local function entries_of(view)
  local entries = {}
  for i, node, age, data in view:entries() do entries[i] = { node, age, data } end
  return entries
end

local function maybe(value) return math.random(2) == 1 and value or nil end

local function random_call(views)
  local node, count, data = misc.random_pick(nodes), math.random(0, 45), maybe(math.random(9))
  local one, other = misc.random_pick(views), misc.random_pick(views)
  local add = { "add", node, maybe(math.random(0, 5) ^ 4), data }
  return misc.random_pick {
    add, add, add, add, add, add, { "remove", node }, { "get", node }, { "at", count },
    { "nodes", maybe(count) }, { "oldest" }, { "grow_older" }, { "copy", count },
    { "sample", count, maybe(node), data }, { "merge", one, maybe(other) }, { "refresh", one },
    { "rank", maybe(function(of, age, own) return (of.port + age + (own or 0)) % 4 end) },
    { "shuffle" }, { "truncate", count },
  }
end

function messages.on.view(_, view) events.fire("view", view) end

local function after_sending(view)
  messages.send(job.me, "view", view)
  return (select(2, events.wait("view", 10)))
end

describe("a partial view", function()
  it("equals its model after each of 4,000 random calls, also as a message", function()
    local views, models = {}, {}
    for i = 1, 4 do
      views[i] = partial_view.new(10 * i)
      models[views[i]] = { capacity = 10 * i }
    end
    for step = 1, 4000 do
      math.randomseed(step)
      local view, name, a, b, c = misc.random_pick(views), unpack(random_call(views), 1, 4)
      math.randomseed(-step)
      local found = { view[name](view, a, b, c) }
      math.randomseed(-step)
      local wanted = { model[name](models[view], models[a] or a, models[b] or b, c) }
      if name == "copy" or name == "sample" then
        view = step % 4 == 0 and name == "sample" and after_sending(found[1]) or found[1]
        views[math.random(2, 4)], models[view] = view, wanted[1]
      else
        expect({ step, name, found }).same { step, name, wanted }
      end
      local m = models[view]
      expect({ step, name, #view, entries_of(view) }).same { step, name, #m, { unpack(m) } }
    end
  end)

  it("refuses wrong arguments", function()
    local view = partial_view.new(2, nodes)
    for _, case in ipairs {
      { "at most 10000 entries", partial_view.new, 10001 },
      { "whole number from 0 expected, got %-1", view.sample, view, -1 },
      { "got 1.5", view.nodes, view, 1.5 },
      { "whole age", view.add, view, nodes[1], 2 ^ 23 },
      { "node expected, got number", view.remove, view, 7 },
      { "partial view expected, got table", view.merge, view, {} },
      { "partial view expected, got userdata", view.oldest, nodes[1] },
      { "must return a number", view.rank, view, function() return 0 / 0 end },
      { "has changed the view", view.rank, view, function() return view:truncate(0) or 1 end },
    } do
      expect(select(2, pcall(unpack(case, 2)))).matches(case[1])
    end
    view:add(nodes[1], 0, view)
    expect(function() after_sending(view) end).errors("cyclic")
  end)

  it("arrives only if its bytes are right", function()
    local node, udp = "\199\6\1\10\0\0\1\0\1", socket.udp()
    local function send(length, content)
      udp:sendto("\146\164view\201\0\0\0" .. string.char(length) .. content, job.me.ip, job.me.port)
    end
    send(22, "\2\0\2" .. node .. "\1" .. node .. "\2") -- a node twice
    send(12, "\2\0\1" .. node .. "\255") -- the age -1
    send(12, "\2\0\2" .. node .. "\1") -- an entry is missing
    send(11, "\2\0\1" .. node .. "\1") -- another length
    send(4, "\2\0\1\1\1") -- no node
    send(12, "\2\0\1" .. node .. "\7")
    expect(tostring(select(2, events.wait("view", 10)))).equal("view{10.0.0.1:1 age 7}")
    expect(messages.counts().view.dropped).equal(5)
    udp:close()
  end)
end)

test.run()
