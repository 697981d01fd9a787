-- Runs PBFT alone. The clients and the checks are in `pbft/experiment.lua`.
--
-- Run:    splay run apps/pbft.lua -n 4        (a head list of all nodes)
--    or:  splay hunt apps/pbft.lua -n 4 --twins 1
-- Parameters: replicas=7     the first N nodes are replicas, or the group `replicas`. All nodes
--                            are clients
--             timeout=1      seconds until a client repeats a request, or a backup changes the view
--             checkpoint=10  sequence numbers between checkpoints; the log holds twice as many
--             window=4       batches that the primary has in progress
--             batch=100      requests in a batch, at most
--             commits=true   false is unsafe: a replica executes a batch when it is prepared
--             reliable       send all messages over TCP instead of in datagrams
--             requests=3     requests of each client; in a hunt, clients send until the faults end
--             think=2        mean seconds before each request
--             crash=0        number of replicas that crash, at most f: the first primaries
--             clients=0      no check: this many clients send without a pause. They run on the
--                            nodes that are no replicas, if there are any
--             stay           keep running after the verdict
-- Measures: the requests in each `batch` that replica 1 commits. With `clients`, the `latency` of
--    each request in seconds.
-- Prints: `log correct: 4 nodes, 4 replicas, 12 requests, view 1` or `log wrong: reason`. Then all
--    nodes end.
-- Proves: No two correct replicas commit different batches with one sequence number. Each request
--    is executed once and has its own result. All replicas end in the same state.
require "splay.base"
local experiment = require "pbft.experiment"

return function(pbft)
  experiment.run(pbft, { checkpoint = 10, window = 4, commits = true })
end
