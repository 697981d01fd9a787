-- The messages among replicas for each committed block. Retransmissions and view changes count.
return function(run)
  local figures = run.figures
  local per_replica = figures["messages"] - figures["messages:request"] - figures["messages:reply"]
  return { per_block = per_replica * run.levels.instances / figures["batch.count"] }
end
