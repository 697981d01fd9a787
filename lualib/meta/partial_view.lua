---@meta

--- A list of entries in which no node is twice. `#view` is their number. A view that arrives in a
--- message is a copy without an empty slot, as a sample is: `copy` gives it room.
---
--- ```lua
--- local node = require("splay.messages").node
--- local a, b, c = node(job.nodes[1]), node(job.nodes[2]), node(job.nodes[3])
--- local view = partial_view.new(3, { a, b })
--- ```
---@class splay.partial_view.View
---@operator len: integer
local View = {}

--- Appends an entry. If the view has the node already, its entry gets this age and these data.
---
--- `view:add(c, 2, "data")  --> true`
---
--- Errors: raises an error for an age that is no whole number from 0 to 8,388,607.
---@param node splay.messages.Node|splay.Node
---@param age integer? default 0
---@param data any
---@return boolean is_in false if the view is full, and lacks the node
function View:add(node, age, data) end

--- Removes the entry of a node. The others keep their order.
---
--- `view:remove(a)  --> true`
---@param node splay.messages.Node|splay.Node
---@return boolean was_in
function View:remove(node) end

--- Returns the age and the data of a node, so it also tells whether the view has the node.
---
--- `view:get(c)  --> nil`
---@param node splay.messages.Node|splay.Node
---@return integer? age nil if the view lacks the node
---@return any data
function View:get(node) end

--- Returns the entry at a position, which counts from 1.
---
--- `view:at(2) == b  --> true`
---@param position integer
---@return splay.messages.Node node nil if the view is shorter
---@return integer? age
---@return any data
function View:at(position) end

--- Iterates over the position, node, age and data of each entry. The loop may change the view.
---
--- `for _, node, age in view:entries() do if age > 9 then view:remove(node) end end`
---@return function iterator
function View:entries() end

--- Returns the nodes as a new array. With `count`, it returns at most that many random ones.
---
--- `#view:nodes(1)  --> 1`
---@param count integer?
---@return splay.messages.Node[]
function View:nodes(count) end

--- Returns the first of the entries with the highest age.
---
--- `view:oldest() == a  --> true`
---@return splay.messages.Node node nil if the view is empty
---@return integer? age
---@return any data
function View:oldest() end

--- Adds 1 to the age of each entry.
---
--- ```lua
--- view:grow_older()
--- view:get(a)  --> 1, nil
--- ```
function View:grow_older() end

--- Returns a new, full view with at most `count` random entries. With `first`, a further entry of
--- age 0 precedes them: gossip protocols send their own node in this way.
---
--- `#view:sample(1, c)  --> 2`
---@param count integer
---@param first (splay.messages.Node|splay.Node)?
---@param data any the data of `first`
---@return splay.partial_view.View
function View:sample(count, first, data) end

--- Returns a new view with the first entries that fit into it. Both views refer to the same data.
---
--- `#view:copy(1)  --> 1`
---@param capacity integer? by default that of this view
---@return splay.partial_view.View
function View:copy(capacity) end

--- Adds the entries of another view, except for nodes that this one has. They take the empty slots
--- first, and then those of the nodes in `replaceable`, from its end. The rest is left out.
---
--- ```lua
--- view:merge(partial_view.new(2, { b, c }))
--- #view  --> 3
--- ```
---@param other splay.partial_view.View
---@param replaceable splay.partial_view.View?
function View:merge(other, replaceable) end

--- Takes the age and the data of each node that has a younger entry in another view.
--- An entry can pass from node to node just before each one ages its view, and so stay young. If
--- ages are to remove dead nodes, let the received view grow older first.
---
--- ```lua
--- view:grow_older()
--- view:refresh(partial_view.new(1, { a }))
--- view:oldest() == b  --> true
--- ```
---@param other splay.partial_view.View
function View:refresh(other) end

--- Sorts the entries by a number, the lowest first. Equal ones keep their order.
---
--- ```lua
--- view:rank(function(node) return node == b and 1 or 2 end)
--- view:at(1) == b  --> true
--- ```
---
--- Errors: raises an error if the function waits, changes the view or returns no number.
---@param key? fun(node: splay.messages.Node, age: integer, data: any): number by default the age
function View:rank(key) end

--- Puts the entries into a random order.
---
--- `view:shuffle()`
function View:shuffle() end

--- Removes all entries after the first `count`.
---
--- ```lua
--- view:truncate(1)
--- #view  --> 1
--- ```
---@param count integer
function View:truncate(count) end
