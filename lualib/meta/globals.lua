---@meta

--- Describes the global variables of an application besides Lua's own. `job` exists from the start.
--- The others exist after `require "splay.base"`, except `view`, which the application sets itself.
---
--- ```lua
--- require "splay.base"
--- splay.rpc == require "splay.rpc"  --> true
--- ```
---
--- Since: 0.1

--- A node: the address and port of an instance.
---@class splay.Node
---@field ip string address
---@field port integer

---@alias splay.Nodes splay.Node[]|fun(): splay.Node[]

--- The data of an instance about its job. It is nil if a program runs outside of a job, as with
--- `splay lua` and in tests. `utils.generate_job` creates it there.
---
--- `job.position, job.total  --> 1, 3`
---
--- Manual: 'Local execution vs. deployement over a testbed'
---@class splay.Job
job = {}

--- The node of this instance.
---
--- `job.me  --> { ip = "127.0.0.1", port = 20001 }`
---
--- Manual: 'Local execution vs. deployement over a testbed'
---@type splay.Node
job.me = nil

--- The position of this instance in the node list of the job, from 1.
---
--- `job.position  --> 1`
---
--- Manual: 'Local execution vs. deployement over a testbed'
---@type integer
job.position = nil

--- The number of instances in the job.
---
--- `job.total  --> 3`
---@type integer
job.total = nil

--- The identifier of the job.
---
--- `job.ref  --> "local"`
---@type string
job.ref = nil

--- The name of the job on a testbed.
---
--- `job.name  --> nil`
---@type string?
job.name = nil

--- The variables that the user set at the submission of the job, by name. The table is empty
--- without any.
---
--- ```lua not run: a job made by hand has none
--- job.env.TARGET  --> "10.0.0.1"
--- ```
---@type table<string, string>
job.env = nil

--- The URL of the key store that the instances of the job share, with etcd's v2 API. `etcd.new()`
--- creates a client of it. With `splay run` and `splay sim`, every job has a key store. On a
--- testbed, a job has one if it requests it.
---
--- ```lua not run: a job made by hand has none
--- job.etcd  --> "http://127.0.0.1:40321"
--- ```
---@type string?
job.etcd = nil

--- The time when the job began, in seconds since 1970, the same for every instance. In a simulation
--- it is virtual.
---
--- `misc.time() - job.started < 60  --> true`
---
--- Since: 0.2
---@type number
job.started = nil

--- The choice of `nodes`: "head" for the first nodes of the job, "random" for random other nodes.
---
--- `job.list_type  --> "head"`
---
--- Manual: 'Local execution vs. deployement over a testbed'
---@type "head"|"random"
job.list_type = nil

--- The node list of this instance. It is an array that can also be called.
---
--- ```lua
--- job.nodes[2].port  --> 20002
--- #job.nodes()       --> 3
--- ```
---
--- Manual: 'Local execution vs. deployement over a testbed'
---@type splay.Nodes
job.nodes = nil

--- The first node of `nodes`. In a large job, reading this field saves the memory of the whole
--- list.
---
--- `job.first.port  --> 20001`
---
--- Since: 0.2
---@type splay.Node?
job.first = nil

--- Returns the live nodes if the job has churn, else the nodes of `job.nodes`. `job.nodes()`
--- returns the same. On a testbed, the list changes about a second after an instance ends, crashes,
--- moves or loses its machine.
---
--- `#job.get_live_nodes()  --> 3`
---@return splay.Node[]
function job.get_live_nodes() end

--- A function that the application sets to end in order. The runtime calls it in a new thread when
--- the instance leaves gracefully, or a testbed stops its job. The instance then has a few seconds.
--- The end of a local run or of a simulation does not call it.
---
--- ```lua
--- function job.on_stop() print("goodbye") end
--- job.on_stop()  --> nothing
--- ```
---@type fun()?
job.on_stop = nil

--- A table that the application sets to show its overlay. `splay plot` and `splay run --plot` draw
--- it as a ring, a tree or a graph. Each field is a value, or a function that returns it. The
--- runtime reads the fields when the instance ends in any way, and on a testbed whenever a user
--- looks at the job. So a function must neither wait nor change anything. A node is a table with
--- `ip` and `port`.
---
--- ```lua
--- local n = { id = 5, successor = { ip = "127.0.0.1", port = 20001 } }
--- view = { size = 2 ^ 4, id = function() return n.id end }
--- view.links = function() return { n.successor } end
--- view.id()  --> 5
--- ```
---
--- Since: 0.1
---@class splay.View
view = {}

--- The identifier of this instance on the ring: a number, or decimal or hexadecimal digits. The
--- default is the SHA-1 digest of its address.
---
--- ```lua not run: it is read when the instance ends
--- view.id = function() return n.id end
--- ```
---@type number|string|fun(): number|string|nil
view.id = nil

--- The size of the ring. All identifiers are smaller. `view.bits` can replace this field.
---
--- ```lua not run: it is read when the instance ends
--- view.size = 2 ^ 40
--- ```
---@type number|fun(): number?
view.size = nil

--- The number of bits of an identifier, in place of `view.size`.
---
--- ```lua not run: it is read when the instance ends
--- view.bits = 160
--- ```
---@type integer|fun(): integer?
view.bits = nil

--- The neighbours of this instance: an array of nodes or of tables. Such a table has a node or an
--- array of nodes in `to`, and optional texts about the link in `label` and `kind`. Gaps and
--- `false` are no links. Pictures, the trace viewer and `splay.graph` read the same forms.
---
--- ```lua not run: it is read when the instance ends
--- view.links = function() return { successor, { to = finger[2], kind = "finger" } } end
--- ```
---@type table|fun(): table?
view.links = nil

--- The parent in a tree: a node, nil for the root, false outside of the tree.
---
--- ```lua not run: it is read when the instance ends
--- view.parent = function() return parent end
--- ```
---@type splay.Node|false|fun(): splay.Node|false|nil
view.parent = nil

--- A short label next to the node.
---
--- ```lua not run: it is read when the instance ends
--- view.label = function() return state end
--- ```
---@type string|fun(): string?
view.label = nil

--- One word for the current role of this instance. The trace viewer colours the node by it, and
--- lists its changes.
---
--- ```lua not run: the trace viewer reads it
--- view.status = function() return role end
--- ```
---
--- Since: 0.2
---@type string|boolean|fun(): string|boolean|nil
view.status = nil

--- Values that the trace viewer shows for this instance: texts, numbers, nodes, and lists of them.
---
--- ```lua not run: the trace viewer reads it
--- view.state = function() return { term = term, leader = leader } end
--- ```
---
--- Since: 0.2
---@type table<string, any>|fun(): table<string, any>?
view.state = nil

--- Texts and styles for the trace viewer, such as sentences for changes of the status. The
--- reference lists the keys.
---
--- ```lua not run: the trace viewer reads it
--- view.words = { story = { leader = "Node {n} leads term {term}." } }
--- ```
---
--- Since: 0.2
---@type table<string, any>?
view.words = nil

--- The module `splay.events`.
---
--- `events == require "splay.events"  --> true`
---
--- Manual: 'splay.base'
---@type splay.events
events = nil

--- Flushes a file and waits until the data are on the disk, so that they survive a failure of the
--- machine. `file:sync()` does the same. Given a name, it also makes the name durable: call it
--- after `os.rename`. After `os.remove`, call it with the name of the folder, such as `"."`. Other
--- threads of the instance wait meanwhile. In a simulation it takes no time, and limits what a
--- [power failure](../simulation.md#files) loses.
---
--- ```lua
--- local name = os.tmpname()
--- local file = io.open(name, "w")
--- file:write("vote")
--- io.sync(file)  --> true
--- io.sync(name)  --> true
--- ```
---
--- Errors: `nil, "reason"`, such as for a missing file. Raises an error for a closed file.
---
--- Since: 0.2
---@param file (file*|string)? file, or name of a file or folder; default the default output file
---@return true? ok nil after an error
---@return string? reason
---@return integer? code
function io.sync(file) end

--- The module `splay.log`.
---
--- `log == require "splay.log"  --> true`
---
--- Manual: 'splay.base'
---@type splay.log
log = nil

--- The module `splay.misc`.
---
--- `misc == require "splay.misc"  --> true`
---
--- Manual: 'splay.base'
---@type splay.misc
misc = nil

--- The module `splay.socket`.
---
--- `socket == require "splay.socket"  --> true`
---
--- Manual: 'splay.base'
---@type splay.socket
socket = nil

--- The module `splay.coxpcall`.
---
--- `coxpcall == require "splay.coxpcall"  --> true`
---@type splay.coxpcall
coxpcall = nil

--- The module `crypto`, once the program has required it, as luacrypto does.
---
--- ```lua
--- require "crypto"
--- type(crypto)  --> "table"
--- ```
---
--- Since: 0.2
---@type crypto
crypto = nil

--- The module `json`, once the program has required it, as JSON4Lua does.
---
--- ```lua
--- require "json"
--- type(json)  --> "table"
--- ```
---
--- Since: 0.2
---@type json
json = nil

--- The libraries by their names without `splay.`. A library is loaded at its first use.
---
--- `splay.queue.new().empty()  --> true`
---
--- Manual: 'splay.base'
---@type table<string, any>
splay = nil
