-- Metrics of a run of gossip.lua. `delivery` is the fraction of the nodes that a message has
-- reached, among those that were live when it was published.
return function(run)
  local live, started, due, reached = {}, {}, 0, 0
  for _, row in ipairs(run.counters.live) do live[row[1]] = row[2] end
  for _, sample in ipairs(run.samples.published or {}) do
    due = due + (live[math.ceil(sample.seconds)] or 0)
  end
  for _, sample in ipairs(run.samples.started) do
    started[sample.instance] = started[sample.instance] or {}
    table.insert(started[sample.instance], sample.seconds)
  end
  for _, sample in ipairs(run.samples.latency or {}) do
    local last -- start of the instance before the message came
    for _, at in ipairs(started[sample.instance]) do if at <= sample.seconds then last = at end end
    if last <= sample.seconds - sample.value then reached = reached + 1 end
  end
  return { delivery = reached / due }
end
