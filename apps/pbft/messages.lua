-- The messages among replicas for each committed batch. Retransmissions and view changes count.
return function(run)
  local figures = run.figures
  local per_replica = figures["messages"] - figures["messages:request"] - figures["messages:reply"]
  local ordering = per_replica - figures["messages:checkpoint"]
  return { per_decision = ordering * run.levels.instances / figures["batch.count"] }
end
