--- Implements `Layer:monitor`. When a machine loses power, TCP takes a quarter of an hour to
--- notice, and an idle link never does. Heartbeats on the link aren't enough either, because they
--- can be stuck behind large messages. So the monitor probes a quiet peer with datagrams.

-- A NAT only lets in the probes of nodes that have recently received a datagram from behind it.
-- This is below the shortest timeouts of common NATs.
local KEEPALIVE_SECONDS = 25

---@param layer splay.layer.Layer
---@param settings splay.layer.MonitorSettings
---@return splay.layer.Monitor
return function(layer, settings)
  local library = getmetatable(layer).__index -- the protocol may have its own `on` or `send`
  local on, send = library.on, library.send
  local timeouts = settings.timeouts
  local quiet = {} -- by peer: the rounds since its last sign of life
  local greeted, rounds = {}, 0 -- the peers that have had a keepalive in these last rounds

  local function heard(node) quiet[node] = nil end

  function on.keepalive(from) heard(from) end
  function on.probe(from) send(from, "alive") end

  function on.alive(from)
    heard(from)
    if timeouts then timeouts:answered(from) end
    if settings.answered then settings.answered(from) end
  end

  local function probe(peer, is_repeated)
    send(peer, "probe")
    if timeouts then timeouts:sent(peer, is_repeated) end
  end

  local function check(peers)
    local before, limit = quiet, settings.give_up_after
    if type(limit) == "function" then limit = limit() end
    quiet, rounds = {}, rounds + 1
    if rounds * settings.period >= KEEPALIVE_SECONDS then greeted, rounds = {}, 0 end
    for _, peer in ipairs(peers) do
      local count = (before[peer] or 0) + 1
      if count > limit then
        settings.silent(peer)
      else
        if count > settings.probe_after then probe(peer, count > settings.probe_after + 1) end
        if settings.keepalive and not greeted[peer] then send(peer, "keepalive") end
        quiet[peer], greeted[peer] = count, true
      end
    end
  end

  return { heard = heard, check = check, probe = probe }
end
