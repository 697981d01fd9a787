-- The values of a Raft server that pictures and the trace viewer show.

-- `volatile()` returns the role, the leader, the commit index and the deadline of the timer.
return function(disk, cluster, volatile)
  local view = {}

  function view.status() return cluster.is_member(job.position) and volatile() or "no server" end

  function view.state()
    local _, leader, commit_index, deadline = volatile()
    local terms = {}
    for i, entry in ipairs(disk.log) do terms[i] = entry.term end
    return {
      term = disk.term,
      leader = leader,
      deadline = deadline,
      log = terms,
      committed = commit_index - disk.base,
    }
  end

  return view
end
