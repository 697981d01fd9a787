---@meta

--- Describes the global variables that SPLAY adds to standard Lua. `job` is available from the
--- start. The others are defined by `require "splay.base"`, except for `view`, which the
--- application sets itself.
---
--- ```lua
--- require "splay.base"
--- splay.rpc == require "splay.rpc"  --> true
--- ```

--- A node, identified by an instance's address and port.
---@class splay.Node
---@field ip string IP address
---@field port integer

-- Programs use it both as an array and as a function. Without `any`, editors would reject both.
---@alias splay.Nodes splay.Node[]|(fun(): splay.Node[])|any

--- Information about the job that this instance belongs to. It is nil when the program runs outside
--- a job, for example under `splay lua` or in tests. In that case, you can create one with
--- `utils.generate_job`.
---
--- `job.position, job.total  --> 1, 3`
---@class splay.Job
job = {}

--- This instance's own node.
---
--- `job.me  --> { ip = "127.0.0.1", port = 20001 }`
---@type splay.Node
job.me = nil

--- This instance's position in the job's node list, starting at 1.
---
--- `job.position  --> 1`
---@type integer
job.position = nil

--- The number of instances in the job.
---
--- `job.total  --> 3`
---@type integer
job.total = nil

--- The job's identifier.
---
--- `job.ref  --> "local"`
---@type string
job.ref = nil

--- The job's name, when running on a testbed.
---
--- `job.name  --> nil`
---@type string?
job.name = nil

--- The variables that the user set when submitting the job, keyed by name. The table is empty if
--- none were set.
---
--- ```lua not run: not available in a manually created job
--- job.env.TARGET  --> "10.0.0.1"
--- ```
---@type table<string, string>
job.env = nil

--- The URL of the key-value store shared by the job's instances. The store implements etcd's v2
--- API, and `etcd.new()` creates a client for it. Under `splay run` and `splay sim`, every job has
--- a key-value store. On a testbed, a job has to request one.
---
--- ```lua not run: not available in a manually created job
--- job.etcd  --> "http://run:5f1c...@127.0.0.1:40321"
--- ```
---@type string?
job.etcd = nil

--- The job's start time, in seconds since the Unix epoch. Every instance sees the same value. In a
--- simulation, this is virtual time.
---
--- `misc.time() - job.started < 60  --> true`
---@type number
job.started = nil

--- How `nodes` was chosen: "head" for the job's first nodes, or "random" for a random selection of
--- other nodes.
---
--- `job.list_type  --> "head"`
---@type "head"|"random"
job.list_type = nil

--- This instance's node list, as it was when the instance started. It is an array, but you can also
--- call it like a function to get the current list. Only churn changes that list, on every engine.
---
--- ```lua
--- job.nodes[2].port  --> 20002
--- #job.nodes()       --> 3
--- ```
---@type splay.Nodes
job.nodes = nil

--- The first node in `nodes`. In a large job, reading this field instead of `nodes[1]` avoids
--- allocating the whole list.
---
--- `job.first.port  --> 20001`
---@type splay.Node?
job.first = nil

--- Returns the job's live nodes. In a simulation or a local run, this is the same as `job.nodes()`.
--- On a testbed, the list is also updated about a second after an instance exits, crashes or is
--- moved, or after its machine becomes unavailable.
---
--- `#job.get_live_nodes()  --> 3`
---@return splay.Node[]
function job.get_live_nodes() end

--- A callback that the application can set to shut down cleanly. The runtime calls it in a new
--- thread when the instance leaves gracefully or a testbed stops its job, and then gives the
--- instance a few seconds to finish. It isn't called at the end of a local run or a simulation.
---
--- ```lua
--- function job.on_stop() print("goodbye") end
--- job.on_stop()  --> nothing
--- ```
---@type fun()?
job.on_stop = nil

--- A table that the application sets to describe its overlay. `splay plot` and `splay run --plot`
--- draw the overlay as a ring, a tree or a graph. Each field is either a value or a function that
--- returns the value. The runtime reads the fields when the instance stops for any reason. On a
--- testbed, it also reads them whenever a user inspects the job. These functions therefore must not
--- wait or have side effects. A node is represented by a table with `ip` and `port`.
---
--- ```lua
--- local n = { id = 5, successor = { ip = "127.0.0.1", port = 20001 } }
--- view = { size = 2 ^ 4, id = function() return n.id end }
--- view.links = function() return { n.successor } end
--- view.id()  --> 5
--- ```
---@class splay.View
view = {}

--- This instance's identifier on the ring, as a number or a string of decimal or hexadecimal
--- digits. It defaults to the SHA-1 digest of the instance's address.
---
--- ```lua not run: it is read when the instance ends
--- view.id = function() return n.id end
--- ```
---@type number|string|fun(): number|string|nil
view.id = nil

--- The size of the ring. Every identifier is less than this value. You can set `view.bits` instead.
---
--- ```lua not run: it is read when the instance ends
--- view.size = 2 ^ 40
--- ```
---@type number|fun(): number?
view.size = nil

--- The number of bits in an identifier, as an alternative to `view.size`.
---
--- ```lua not run: it is read when the instance ends
--- view.bits = 160
--- ```
---@type integer|fun(): integer?
view.bits = nil

--- This instance's neighbours, as an array of nodes or link tables. In a link table, `to` is a node
--- or an array of nodes, and the optional strings `label` and `kind` describe the link. Holes and
--- `false` entries are ignored. Plots, the trace viewer and `splay.graph` all accept the same
--- formats.
---
--- ```lua not run: it is read when the instance ends
--- view.links = function() return { successor, { to = finger[2], kind = "finger" } } end
--- ```
---@type table|fun(): table?
view.links = nil

--- This instance's parent in a tree. Use nil for the root, and false for an instance that isn't
--- part of the tree.
---
--- ```lua not run: it is read when the instance ends
--- view.parent = function() return parent end
--- ```
---@type splay.Node|false|fun(): splay.Node|false|nil
view.parent = nil

--- A short label to display next to the node.
---
--- ```lua not run: it is read when the instance ends
--- view.label = function() return state end
--- ```
---@type string|fun(): string?
view.label = nil

--- A single word that describes this instance's current role. The trace viewer colours the node by
--- its status and lists every status change.
---
--- ```lua not run: the trace viewer reads it
--- view.status = function() return role end
--- ```
---@type string|boolean|fun(): string|boolean|nil
view.status = nil

--- Values that the trace viewer displays for this instance. They can be strings, numbers, booleans,
--- nodes, or tables of these, such as lists, maps and sets.
---
--- ```lua not run: the trace viewer reads it
--- view.state = function() return { term = term, leader = leader } end
--- ```
---@type table<string, any>|fun(): table<string, any>?
view.state = nil

--- Custom wording and styles for the trace viewer, such as sentences that describe status changes.
---
--- * `title` is the protocol's name, and `start` the sentence to show at the start of the run.
--- * `looks` gives each status a style: `rest`, `wants`, `has`, `away` or `down`. `names` gives it
---   a display name.
--- * `layout` is `circle`, or `graph` to draw linked nodes close together.
--- * `messages` lists rules for labelling messages. Each consists of a pattern, a label and an
---   optional style, as in `{ "vote(*", "RequestVote", "wants" }`. `*` matches any text.
--- * `quiet` lists functions whose calls should be hidden.
--- * `caption`, `blocks` and `sure` name three state fields: a value to show next to each node, a
---   list to draw as blocks, and the number of blocks that are final.
--- * `timer` names a state field that holds a deadline as a `misc.time` timestamp. The remaining
---   time is drawn as a shrinking ring, and `patience` is its maximum in seconds.
--- * `story` gives the sentence to show in the event summary for each event.
---
--- The example below describes a node whose status becomes `leader`, using its number and its
--- state's `term` field. The other events are:
---
--- * `candidate>follower`, when a node changes from the first status to the second;
--- * `start spare`, when a node starts with the status `spare`;
--- * `crash leader` or `restart`, when a fault hits a node;
--- * `restart leader`, when the `leader` field of a node's state is first set after a restart;
--- * `+term`, when the `term` field takes a value that no node has had before.
---
--- ```lua not run: the trace viewer reads it
--- view.words = { story = { leader = "Node {n} leads term {term}." } }
--- ```
---@type table<string, any>?
view.words = nil

--- The `splay.events` module.
---
--- `events == require "splay.events"  --> true`
---@type splay.events
events = nil

--- Flushes a file and blocks until its data is on disk, where it will survive a machine failure.
--- `file:sync()` is equivalent. If you pass a file name, the directory entry is made durable too,
--- so pass the name after `os.rename`. After `os.remove`, pass the name of the folder, such as
--- `"."`. The instance's other threads are blocked during the call. In a simulation, the call takes
--- no time, but it still limits how much data a [power failure](../simulation.md#files) can lose.
---
--- ```lua
--- local name = os.tmpname()
--- local file = io.open(name, "w")
--- file:write("vote")
--- io.sync(file)  --> true
--- io.sync(name)  --> true
--- os.remove(name)
--- ```
---
--- Errors: `nil, "reason"`, for example if the file doesn't exist. Raises an error if the file is
--- closed.
---@param file (file*|string)? an open file, or the name of a file or folder; if omitted, the
--- default output file is used
---@return true? ok nil on failure
---@return string? reason
---@return integer? code
function io.sync(file) end

--- The `splay.log` module.
---
--- `log == require "splay.log"  --> true`
---@type splay.log
log = nil

--- The `splay.misc` module.
---
--- `misc == require "splay.misc"  --> true`
---@type splay.misc
misc = nil

--- The `splay.socket` module.
---
--- `socket == require "splay.socket"  --> true`
---@type splay.socket
socket = nil

--- The `splay.coxpcall` module.
---
--- `coxpcall == require "splay.coxpcall"  --> true`
---@type splay.coxpcall
coxpcall = nil

--- The `crypto` module. As with luacrypto, requiring the module sets this global.
---
--- ```lua
--- require "crypto"
--- type(crypto)  --> "table"
--- ```
---@type crypto
crypto = nil

--- The `json` module. As with JSON4Lua, requiring the module sets this global.
---
--- ```lua
--- require "json"
--- type(json)  --> "table"
--- ```
---@type json
json = nil

--- The SPLAY libraries, keyed by name without the `splay.` prefix. Each library is loaded on first
--- use.
---
--- `splay.queue.new().empty()  --> true`
---@type table<string, any>
splay = nil
