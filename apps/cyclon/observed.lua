-- The globals that cyclon/experiment.lua uses in all nodes.
heard, stop_rounds = nil, nil -- set at the start

return function(overlay, fanout)
  local on, lot = overlay.on, 0
  heard, stop_rounds = {}, overlay.stop_rounds

  function draw_lot()
    lot = job.position == 1 and 0 or math.random()
    return lot
  end

  -- An observed node does not run until its next event, so it sends itself one.
  function exit_above(limit)
    if lot <= limit then return end
    function on.exit() os.exit() end
    overlay.send(job.me, "exit")
  end

  function on.gossip(_, id)
    if heard[id] then return end
    heard[id] = true
    overlay.multicast(overlay:sample(fanout), "gossip", id)
  end
end
