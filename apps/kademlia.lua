-- Kademlia, a distributed hash table in which nodes know many near and few far nodes by XOR
-- distance.
--
-- P. Maymounkov, D. Mazieres, "Kademlia: A Peer-to-peer Information System Based on the XOR
-- Metric", IPTPS 2002. The program implements k-buckets (section 2.2) with the replacement cache,
-- backoff and stale contacts of section 4.1. It makes parallel lookups, stores values and finds
-- them, with a short-lived copy on the closest node that lacked the value. It refreshes buckets,
-- republishes values and lets them expire (2.3, 2.5). Left out: splitting of the bucket tree beyond
-- one bucket for each distance (2.4), accelerated lookups (4.2), immediate copies to new nodes
-- (republishing reaches them). Added: answers omit contacts whose last call has failed.
--
-- Interface: routing
-- Settings: k=8          contacts in a bucket, and copies of a value
--           alpha=3      parallel calls of a lookup
--           refresh=10   seconds between two refreshes
--           buckets=160  number of buckets; the last one takes all nearer contacts
--           expire=600   seconds until a value expires
--           timeout=2    seconds until a call has failed
local dht, events, misc = require "splay.dht", require "splay.events", require "splay.misc"
local layer, messages = require "splay.layer", require "splay.messages"
local nodes, parallel = require "splay.nodes", require "splay.parallel"

local M = {}

local STALE = 5 -- a contact is stale after this number of failed calls in a row

-- Each job, and so each seed of a simulation, has other identifiers.
function M.contact_of(node)
  return { ip = node.ip, port = node.port, id = dht.hex_id(job.ref .. "/" .. nodes.name(node)) }
end

-- Seconds after its start at which a node joins. The overlay grows exponentially.
function M.join_time(position)
  return math.max(1, (job.total or #job.nodes) / 500) * math.log(position)
end

-- Makes a node that has not joined yet.
function M.new(settings)
  local self = layer.new("kademlia", settings, {
    k = 8, alpha = 3, refresh = 10, buckets = 160, expire = 600, timeout = 2,
    keys_changed = layer.ignore,
  })
  local p, rpc = self.p, self:rpc(self.p.timeout)
  local N = rpc.serve -- the functions that other nodes call
  local n = M.contact_of(job.me)
  local buckets, replacements, looked_up = {}, {}, {} -- by the number of bits in common with n.id
  local failures, locked_until = {}, {} -- by identifier, for contacts whose last call has failed
  local values = {} -- by key: { value, expires, republish, published here }

  local function index_of(id) return math.min(dht.common_bits(n.id, id), p.buckets - 1) end

  -- A stale contact leaves only for a replacement, because the network of this node may be down.
  local function replace_stale(index)
    local bucket, cache = buckets[index], replacements[index]
    for i, contact in ipairs(bucket) do
      if cache[1] and (failures[contact.id] or 0) >= STALE then
        failures[contact.id], locked_until[contact.id] = nil, nil
        bucket[i] = table.remove(cache)
      end
    end
  end

  -- Records a message from a node. The most recently seen node is the last of its list.
  local function update(contact)
    if contact.id == n.id then return end
    local index = index_of(contact.id)
    if not buckets[index] then buckets[index], replacements[index] = {}, {} end
    local bucket, cache = buckets[index], replacements[index]
    local is_new = not nodes.remove(bucket, contact) or failures[contact.id]
    failures[contact.id], locked_until[contact.id] = nil, nil
    if #bucket < p.k then
      bucket[#bucket + 1] = contact
      if is_new then p.keys_changed() end
    else
      nodes.remove(cache, contact)
      cache[#cache + 1] = contact
      if #cache > p.k then table.remove(cache, 1) end
      replace_stale(index)
    end
  end

  -- Records a failed call. The contact gets no calls for 1, 2, 4, 8 and then 16 s.
  local function back_off(contact)
    local index = index_of(contact.id)
    if not buckets[index] then return end
    nodes.remove(replacements[index], contact)
    if not nodes.find(buckets[index], contact) then return end
    local count = math.min((failures[contact.id] or 0) + 1, STALE)
    failures[contact.id], locked_until[contact.id] = count, misc.time() + 2 ^ (count - 1)
    replace_stale(index)
    if count == 1 then p.keys_changed() end
  end

  local function is_locked(contact)
    return locked_until[contact.id] and locked_until[contact.id] > misc.time()
  end

  local function has_failed(contact) return failures[contact.id] end

  -- The bucket that an identifier belongs to has the closest contacts. The buckets after it follow,
  -- then each one before it.
  local function closest_known(id, is_left_out)
    local index, known = index_of(id), {}
    local function add(bucket)
      for _, contact in ipairs(bucket or {}) do
        if not is_left_out(contact) then known[#known + 1] = contact end
      end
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

  local function value_of(key)
    local entry = values[key]
    if entry and (entry.mine or entry.expires > misc.time()) then return entry.value end
  end

  -- Remote calls. The first argument is the caller.

  function N.find_node(from, id)
    update(from)
    return { nodes = closest_known(id, has_failed) }
  end

  function N.find_value(from, key)
    update(from)
    local value = value_of(key)
    return value and { value = value } or { nodes = closest_known(key, has_failed) }
  end

  function N.store(from, key, value, lifetime)
    update(from)
    local entry = values[key] or { mine = false }
    local at_least = entry.value == value and entry.expires or 0 -- a cached copy shortens no life
    entry.value, entry.expires = value, math.max(at_least, misc.time() + lifetime)
    entry.republish = misc.time() + p.refresh * (1 + math.random()) -- jitter: one of k is first
    values[key] = entry
  end

  local function call(contact, name, ...)
    if is_locked(contact) then return false end
    local ok, results = rpc.acall(contact, { name, n, ... })
    if ok then update(contact) else back_off(contact) end
    return ok and (results[1] or true)
  end

  -- Asks closer and closer nodes, alpha at a time, until the k closest that answer have been asked.
  -- After alpha answers without a closer node, it asks all of these at once.
  -- Returns these nodes, nil and the steps to each; or, looking for a value, nil and the value.
  local function lookup(id, name)
    local state, heard = { [n.id] = "self" }, {} -- "known", "asked" or "answered"; all nodes
    local asking, fruitless, value = 0, 0, nil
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
      if asking >= (fruitless < p.alpha and p.alpha or p.k) then return end
      for i = 1, math.min(p.k, #heard) do
        if state[heard[i].id] == "known" then return heard[i] end
      end
    end

    local function ask(contact)
      local answer = call(contact, name, id)
      local closest = heard[1]
      if not answer then
        nodes.remove(heard, contact)
      elseif answer.value then
        value = answer.value
      else
        state[contact.id] = "answered"
        learn(answer.nodes, contact)
      end
      asking = asking - 1
      fruitless = answer and heard[1] ~= closest and 0 or fruitless + 1
      events.fire(changed)
    end

    learn(closest_known(id, has_failed), n)
    if next(failures) then learn(closest_known(id, is_locked), n) end -- these get another chance
    while not value do
      local contact = next_to_ask()
      if contact then
        state[contact.id], asking = "asked", asking + 1
        events.thread(function() ask(contact) end)
      elseif asking > 0 then
        events.wait(changed)
      else
        break
      end
    end
    if not value then return dht.closest(misc.merge(heard, { n }), id, p.k), nil, steps end
    -- The closest node that lacked the value gets a copy. Each closer node halves its lifetime.
    for i, contact in ipairs(heard) do
      if state[contact.id] == "answered" then
        call(contact, "store", id, value, p.expire / 2 ^ (i - 1))
        break
      end
    end
    return nil, value
  end

  local function publish(key, value, lifetime)
    parallel.each(lookup(key, "find_node"), function(contact)
      if contact.id == n.id then N.store(n, key, value, lifetime)
      else call(contact, "store", key, value, lifetime) end
    end)
  end

  function self.put(key, value)
    publish(key, value, p.expire)
    N.store(n, key, value, p.expire)
    values[key].mine = true
  end

  function self.get(key) return value_of(key) or (select(2, lookup(key, "find_value"))) end

  -- An identifier that has a prefix of exactly this length in common with n.id.
  local function random_id_at(index)
    local digits, id = math.floor(index / 4), nil
    repeat id = n.id:sub(1, digits) .. dht.random_id(4) until dht.common_bits(n.id, id) == index
    return id .. dht.random_id(156 - 4 * digits)
  end

  -- The index of the bucket of the nearest contact.
  local function nearest_index()
    local nearest = 0
    for index in pairs(buckets) do nearest = math.max(nearest, index) end
    return nearest
  end

  local function refresh()
    local now = misc.time()
    for index = 0, nearest_index() do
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
    update(known)
    lookup(n.id, "find_node")
    for index = 0, nearest_index() - 1 do lookup(random_id_at(index), "find_node") end
  end

  function self.run()
    events.sleep(M.join_time(job.position))
    local first = job.list_type == "random" and nodes.in_job(1) or job.first
    if job.position > 1 then
      repeat until rpc.ping(first)
    end
    -- The first node creates the overlay, unless it has restarted.
    local known = job.position > 1 and first or rpc.find_member { "find_node", n, n.id }
    if known then join(M.contact_of(known)) end
    self:thread(function()
      repeat refresh() until not events.sleep(p.refresh / 4)
    end)
    self:set_ready()
  end

  function self.locate(id) return lookup(id, "find_node") end

  function self:replicas(key, k)
    if type(key) ~= "string" then error("a key is a string, not a " .. type(key), 2) end
    if not self:wait_ready() then return nil, "stopped" end
    local replicas, found, _, steps = {}, self.locate(dht.hex_id(key))
    for i = 1, math.min(k, #found) do replicas[i] = messages.node(found[i]) end
    return replicas, steps[found[1].id]
  end

  function self:lookup(key)
    local replicas, hops_or_reason = self:replicas(key, 1)
    return replicas and replicas[1], hops_or_reason
  end

  self.view = { links = function()
    local all = {}
    for _, bucket in pairs(buckets) do all[#all + 1] = { to = bucket, kind = "contact" } end
    return all
  end }

  function self.view.status() return next(buckets) and "knows others" or "alone" end

  return self
end

function M.start(settings)
  local self = M.new(settings)
  self:thread(self.run)
  return self
end

if not layer.is_required(...) then return require "kademlia.demo"(M) end
return M
