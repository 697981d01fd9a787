-- Kademlia, a distributed hash table in which nodes know many near and few far nodes by XOR
-- distance.
--
-- P. Maymounkov, D. Mazieres, "Kademlia: A Peer-to-peer Information System Based on the XOR
-- Metric", IPTPS 2002. The program implements k-buckets with eviction by ping (section 2.2). It
-- makes parallel lookups, stores values and finds them, with a copy on the closest node that lacked
-- the value. It refreshes buckets, republishes values and lets them expire (2.3, 2.5). It keeps
-- stale contacts outside the buckets until they answer again (4.1). Left out: splitting of the
-- bucket tree beyond one bucket for each distance (2.4), accelerated lookups (4.2), immediate
-- copies to new nodes (republishing reaches them).
--
-- Run:    splay run apps/kademlia.lua -n 50     (a head list: all nodes join through the first)
--    or:  splay lua apps/kademlia.lua POSITION TOTAL, once per node
-- Parameters: k=8         contacts in a bucket, and copies of a value
--             alpha=3     parallel calls of a lookup
--             refresh=10  seconds between two refreshes
--             expire=600  seconds until a value expires
--             lookups=0   if above 0, no check: each node looks up N random identifiers
--             crash=0     probability that a node crashes
--             stay        keep all nodes running after the verdict
-- Measures: the `steps` of each lookup: how many nodes in turn have named the closest one.
-- Prints: `table correct: 50 nodes, 50 values, ...` or `table wrong: reason`, once, on the first
--    node. Then all nodes end.
-- Proves: Lookups of random identifiers from random nodes find the k closest live nodes. Random
--    nodes find every value that a live or a crashed node has stored. They do not find an
--    identifier that no node has stored.
require "splay.base"
local cli, dht = require "splay.cli", require "splay.dht"
local parallel, proof = require "splay.parallel", require "splay.proof"
local rpc = require "splay.urpc"

job = job or require("splay.utils").generate_job(arg[1], arg[2], 20001)

local p = cli.parameters {
  k = 8, alpha = 3, refresh = 10, expire = 600, lookups = 0, crash = 0, stay = false,
}
local total = job.total or #job.nodes
rpc.settings.default_timeout = 2

-- Protocol ------------------------------------------------------------------------------------

local n = { ip = job.me.ip, port = job.me.port, id = dht.hex_id(job.me) }
local buckets, pinging, looked_up = {}, {}, {} -- by the number of bits in common with n.id
local values = {} -- by key: { value, expires, republish, published here }

local function index_of(id) return dht.common_bits(n.id, id) end

local function position_in(bucket, id)
  for i, contact in ipairs(bucket) do
    if contact.id == id then return i end
  end
end

-- Records a message from a node. Buckets are sorted by last contact, least recent first.
local function update(contact)
  if contact.id == n.id then return end
  local index = index_of(contact.id)
  local bucket = buckets[index] or {}
  buckets[index] = bucket
  local at = position_in(bucket, contact.id)
  if at then
    table.insert(bucket, (table.remove(bucket, at)))
  elseif #bucket < p.k then
    bucket[#bucket + 1] = contact
  elseif not pinging[index] then -- full: the newcomer replaces only a dead node
    pinging[index] = true
    events.thread(function()
      local oldest = bucket[1]
      local alive = rpc.ping(oldest)
      at = position_in(bucket, oldest.id)
      if at then
        table.remove(bucket, at)
        bucket[#bucket + 1] = alive and oldest or contact
      end
      pinging[index] = nil
    end)
  end
end

-- A silent contact is only stale: the connection of this node may be down.
local suspect = require("splay.suspects").watch(rpc, 1, update)

local function mark_stale(contact)
  local bucket = buckets[index_of(contact.id)]
  local at = bucket and position_in(bucket, contact.id)
  if at then suspect(table.remove(bucket, at)) end
end

-- The bucket that an identifier belongs to has the closest contacts. The buckets after it follow,
-- then each one before it.
local function closest_known(id)
  local index, known = index_of(id), {}
  local function add(bucket)
    for _, contact in ipairs(bucket or {}) do known[#known + 1] = contact end
  end
  add(buckets[index])
  for i, bucket in pairs(#known < p.k and buckets or {}) do
    if i > index then add(bucket) end
  end
  while #known < p.k and index > 0 do
    index = index - 1
    add(buckets[index])
  end
  return dht.closest(known, id, p.k)
end

-- Remote calls. The first argument is the caller.

function find_node(from, id)
  update(from)
  return { nodes = closest_known(id) }
end

function find_value(from, key)
  update(from)
  local entry = values[key]
  if entry and entry.expires > misc.time() then return { value = entry.value } end
  return { nodes = closest_known(key) }
end

function store(from, key, value, lifetime)
  update(from)
  local entry = values[key] or { mine = false }
  entry.value, entry.expires = value, misc.time() + lifetime
  entry.republish = misc.time() + p.refresh * (1 + math.random()) -- jitter: one of k is first
  values[key] = entry
end

local function call(contact, name, ...)
  local ok, results = rpc.acall(contact, { name, n, ... })
  if ok then update(contact) else mark_stale(contact) end
  return ok and (results[1] or true)
end

-- Asks closer and closer nodes, alpha at a time, until the k closest that answer have been asked:
-- these nodes, nil and the steps to each; or, looking for a value, nil and the value.
local function lookup(id, name)
  local state, heard = { [n.id] = "self" }, {} -- "known", "asked", "answered" ...; all nodes
  local asking, value, cache_at = 0, nil, nil
  local steps = { [n.id] = 0 } -- length of the chain of referrals that led to a node
  local changed = {} -- an event: there may be a new node to ask
  looked_up[index_of(id)] = misc.time()

  local function learn(contacts, from)
    for _, contact in ipairs(contacts) do
      if not state[contact.id] then
        steps[contact.id] = steps[from.id] + 1
        state[contact.id], heard[#heard + 1] = "known", contact
      end
    end
    heard = dht.closest(heard, id)
  end

  local function next_to_ask()
    for i = 1, math.min(p.k, #heard) do
      if state[heard[i].id] == "known" then return heard[i] end
    end
  end

  local function ask(contact)
    state[contact.id], asking = "asked", asking + 1
    local answer = call(contact, name, id)
    asking = asking - 1
    if answer then
      state[contact.id] = answer.value and "has it" or "answered"
      if answer.value then value = answer.value else learn(answer.nodes, contact) end
    else
      for i, other in ipairs(heard) do
        if other == contact then table.remove(heard, i) break end
      end
    end
    events.fire(changed)
  end

  learn(closest_known(id), n)
  parallel.times(p.alpha, function()
    repeat
      local contact = next_to_ask()
      if contact then ask(contact) elseif asking > 0 then events.wait(changed) end
    until value or (not contact and asking == 0)
  end)
  for _, contact in ipairs(heard) do -- the closest one that did not have it gets a copy
    cache_at = cache_at or state[contact.id] == "answered" and contact
  end
  if value and cache_at then call(cache_at, "store", id, value, p.expire) end
  if value then return nil, value end
  return dht.closest(misc.merge(heard, { n }), id, p.k), nil, steps
end

local function publish(key, value, lifetime)
  parallel.each(lookup(key, "find_node"), function(contact)
    if contact.id == n.id then store(n, key, value, lifetime)
    else call(contact, "store", key, value, lifetime) end
  end)
end

function put(key, value)
  publish(key, value, p.expire)
  local entry = values[key] or { value = value, expires = misc.time() + p.expire }
  entry.mine, entry.republish, values[key] = true, misc.time() + p.refresh, entry
end

function get(key)
  local entry = values[key]
  if entry then return entry.value end
  local _, value = lookup(key, "find_value")
  return value
end

-- An identifier that has a prefix of exactly this length in common with n.id.
local function random_id_at(index)
  local digits, id = math.floor(index / 4), nil
  repeat id = n.id:sub(1, digits) .. dht.random_id(4) until dht.common_bits(n.id, id) == index
  return id .. dht.random_id(156 - 4 * digits)
end

local function refresh()
  local now = misc.time()
  for _, index in ipairs(misc.table_keyset(buckets)) do
    if now - (looked_up[index] or 0) > p.refresh then lookup(random_id_at(index), "find_node") end
  end
  for _, key in ipairs(misc.table_keyset(values)) do
    local entry = values[key]
    local lifetime = entry.mine and p.expire or entry.expires - now
    if lifetime < 0 then
      values[key] = nil
    elseif entry.republish < now then
      entry.republish = now + p.refresh
      publish(key, entry.value, lifetime)
    end
  end
end

local function join(known)
  repeat until rpc.ping(known)
  update(known)
  lookup(n.id, "find_node")
  local nearest = 0
  for index, bucket in pairs(buckets) do
    if #bucket > 0 then nearest = math.max(nearest, index) end
  end
  for index = 0, nearest - 1 do lookup(random_id_at(index), "find_node") end
end

-- Picture -------------------------------------------------------------------------------------

-- For `--plot graph`.
view = { links = function()
  local all = {}
  for _, bucket in pairs(buckets) do all[#all + 1] = { to = bucket, kind = "contact" } end
  return all
end }

function view.status() return next(buckets) and "knows others" or "alone" end

-- Check ---------------------------------------------------------------------------------------

local pace = math.max(1, total / 500) -- seconds in which the overlay doubles, and a bit
local join_time = pace * math.log(job.position)
local joined_all = pace * math.log(total) + 4 -- and values are stored
local crash_time = p.crash > 0 and 1.5 * p.refresh or 0

local function key_of(position) return dht.hex_id("key " .. position) end

function locate(id) return lookup(id, "find_node") end

-- Whether a node finds the k live nodes closest to an identifier.
local function finds(node, id, alive)
  local found = rpc.call(node, { "locate", id }, 20) or {}
  for i, right in ipairs(dht.closest(alive, id, p.k)) do
    if not found[i] or found[i].id ~= right.id then return false end
  end
  return true
end

local function property()
  local alive, reason = proof.alive(rpc, p.crash)
  if not alive then return nil, reason end
  for i, node in ipairs(alive) do
    alive[i] = { ip = node.ip, port = node.port, id = dht.hex_id(node) }
  end
  local lookups = parallel.times(20, function()
    return finds(misc.random_pick_one(alive), dht.random_id(), alive) and "right"
  end)
  if misc.size(lookups) < 20 then return nil, misc.size(lookups) .. " of 20 lookups" end
  local got = parallel.each(job.nodes, function(_, i)
    return rpc.call(misc.random_pick_one(alive), { "get", key_of(i) }, 20) == "value " .. i
  end)
  for i = 1, total do
    if not got[i] then return nil, "value " .. i .. " is not found" end
  end
  if get(dht.random_id()) then return nil, "something is found that nobody has stored" end
  return true, ("%d nodes, %d values, 20 lookups"):format(#alive, total)
end

-- Experiments ---------------------------------------------------------------------------------

local function sample_lookups()
  events.sleep(joined_all + 2 * p.refresh - join_time)
  for _ = 1, p.lookups do
    events.sleep(math.random())
    local found, _, steps = lookup(dht.random_id(), "find_node")
    require "splay.measure"("steps", steps[found[1].id])
  end
  events.sleep(10)
  events.exit()
end

events.run(function()
  assert(rpc.server(n.port))
  events.sleep(join_time)
  local first = job.first
  if job.position > 1 then join { ip = first.ip, port = first.port, id = dht.hex_id(first) } end
  events.thread(function()
    repeat refresh() until not events.sleep(p.refresh / 4)
  end)
  if p.lookups > 0 then return sample_lookups() end
  events.sleep(joined_all - 2 - join_time)
  put(key_of(job.position), "value " .. job.position)
  events.sleep(2)
  cli.crash(p.crash, crash_time)
  events.sleep(crash_time)
  proof.judge { what = "table", rpc = rpc, property = property, stay = p.stay }
end)
