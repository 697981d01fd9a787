-- The fraction of the nodes that are an inner node of at most one tree.
return function(run)
  local single = 0
  for _, sample in ipairs(run.samples.trees) do
    if sample.value <= 1 then single = single + 1 end
  end
  return { single = single / #run.samples.trees }
end
