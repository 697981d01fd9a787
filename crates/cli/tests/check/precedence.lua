local tally = {}
tally[job.position] = tally[job.position] or 0 + 1
