-- The fraction of the reads without a wait that see the write.
return function(run)
  local count, sum = 0, 0
  for _, sample in ipairs(run.samples.consistent) do
    if tonumber(sample.key) == 0 then count, sum = count + 1, sum + sample.value end
  end
  return { at_once = sum / count }
end
