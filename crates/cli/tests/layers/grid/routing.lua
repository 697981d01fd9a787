-- A routing layer. All members look up the same keys, and Kademlia's writers also store values.
local dht, grid = require "splay.dht", require "conditions"
local p, sum, is_affordable = grid.p, grid.sum, grid.is_affordable

local KEYS = job.total == 1000 and 2 or p.load == "sustained" and 20 or 5
local VALUE, ID = ("x"):rep(math.min(p.bytes, 7000)), dht.hex_id "shared"

local has_store = p.layer == "kademlia"
local settings = { members = grid.members }
settings[has_store and "refresh" or "period"] = grid.period(has_store and 10 or 0.5)
local ring = grid.is_member() and require(p.layer).start(settings)
local owners, hops, changes, read = {}, 0, 0, nil

-- A thousand lookups of one key within seconds would exceed a link of 1 Mbit/s at its owner.
local function asks(position) return job.total < 1000 or grid.members or position % 5 == 0 end

local function work()
  ring:watch("keys_changed", function() changes = changes + 1 end)
  for i = 1, asks(job.position) and KEYS or 0 do
    events.thread(function()
      events.sleep(5 * math.random())
      local owner, count = ring:lookup("key " .. i)
      owners[i], hops = owner and owner.position, hops + (owner and count or 0) / KEYS
    end)
  end
  if not has_store then return end
  if grid.requests() > 0 then
    events.sleep(3 * math.random())
    ring.put(ID, VALUE .. job.position)
  end
  grid.at(grid.CALM + 8 * p.unit + 2.5 * ring.p.refresh)
  if not grid.members and job.position % math.ceil(job.total / 50) > 0 then return end
  read = (ring.get(ID) or "nothing"):sub(-8)
end

local function report()
  local period = ring.p.period or ring.p.refresh
  return { owners = owners, hops = hops, changes = changes, read = read, period = period }
end

-- Messages of a node in a second. A call has two.
local function implied_rate(count, period)
  local steps = math.log(count) / math.log(2)
  if p.layer == "chord" then return 2 * (4 + steps / 2) / period end
  if p.layer == "pastry" then return 2 * 3.25 / period end
  return 2 * steps * 8 / period -- a lookup of k nodes for each bucket, once in a refresh
end

local function judge(reports, is_live, seconds)
  local askers, value = {}, nil
  for _, node in ipairs(reports) do
    if asks(node.position) then askers[#askers + 1] = node end
    for i = 1, asks(node.position) and KEYS or 0 do
      local owner = node.owners[i]
      if not is_live[owner] or owner ~= askers[1].owners[i] then
        local text = "node %d finds %s for key %d, and node %d finds %s"
        return false, text:format(node.position, tostring(owner), i, askers[1].position,
          tostring(askers[1].owners[i]))
      end
    end
    value = value or node.read
    if node.read and (node.read == "nothing" or node.read ~= value) then
      return false, ("node %d reads %s, and another one %s"):format(node.position, node.read, value)
    end
  end
  if has_store and not value then return false, "no node has read the value" end
  local mean_hops, steps = sum(askers, "hops") / #askers, math.log(#reports) / math.log(2)
  if mean_hops > steps + 1 then return false, mean_hops .. " hops" end
  -- Kademlia also reports new contacts, which it keeps finding.
  if not has_store and sum(reports, "changes") > 0 then
    return false, sum(reports, "changes") .. " changes of keys in a calm ring"
  end
  local implied = implied_rate(#reports, reports[1].period) * seconds * #reports
    + 16 * KEYS * #askers
  return is_affordable("messages", sum(reports, "messages"), implied)
end

local seconds = 15 * p.unit + (has_store and 2.5 * (settings.refresh or 10) or 0)
grid.run(ring, seconds, work, report, judge)
