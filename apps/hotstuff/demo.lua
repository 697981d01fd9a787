-- Runs HotStuff alone. The clients and the checks are in `pbft/experiment.lua`.
--
-- Run:    splay run apps/hotstuff.lua -n 4        (a head list of all nodes)
--    or:  splay hunt apps/hotstuff.lua -n 4 --twins 1
-- Parameters: replicas=7    the first N nodes are replicas, or the group `replicas`. All nodes are
--                           clients
--             timeout=1     seconds until a client repeats a request, or a replica leaves a view
--             turn=8        views of one leader; with fewer than 4, one crash can stop all commits
--             batch=100     requests in a block, at most
--             linear=true   false: replicas send their votes to all, as in PBFT
--             reliable      send all messages over TCP instead of in datagrams
--             requests=3    requests of each client; in a hunt, clients send until the faults end
--             think=2       mean seconds before each request
--             crash=0       number of replicas that crash, at most f: the first leaders
--             clients=0     no check: this many clients send without a pause. They run on the
--                           nodes that are no replicas, if there are any
--             stay          keep running after the verdict
-- Measures: the requests in the `batch` of each block that replica 1 commits. With `clients`, the
--    `latency` of each request in seconds.
-- Prints: `log correct: 4 nodes, 4 replicas, 12 requests, view 40` or `log wrong: reason`. Then all
--    nodes end.
-- Proves: Correct replicas commit the same blocks with requests, in the same order. Each request is
--    executed once and has its own result. All replicas end in the same state.
--    `splay hunt --permanent` checks that clients keep getting answers, and that the replicas of
--    the core execute their requests, provided that the core has n - f replicas.
require "splay.base"
local experiment = require "pbft.experiment"

return function(hotstuff)
  experiment.run_layer(hotstuff, { turn = 8, linear = true })
end
