-- The 99.9th percentile of the time of an election.
return function(run)
  local times = {}
  for i, sample in ipairs(run.samples.election) do times[i] = sample.value end
  table.sort(times)
  return { p999 = times[math.ceil(0.999 * #times)] }
end
