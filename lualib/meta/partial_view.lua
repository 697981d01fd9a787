---@meta

--- A list of entries in which each node appears at most once. `#view` is the number of entries. A
--- view received in a message is a copy with no free slots, like one returned by `sample`. Use
--- `copy` to get one with a larger capacity.
---
--- ```lua
--- local node = require("splay.messages").node
--- local a, b, c = node(job.nodes[1]), node(job.nodes[2]), node(job.nodes[3])
--- local view = partial_view.new(3, { a, b })
--- ```
---@class splay.partial_view.View
---@operator len: integer
local View = {}

--- Appends an entry. If the node is already in the view, its age and data are updated instead.
---
--- `view:add(c, 2, "data")  --> true`
---
--- Errors: raises an error unless the age is an integer from 0 to 8,388,607.
---@param node splay.messages.Node|splay.Node
---@param age integer? default 0
---@param data any application data to store with the entry
---@return boolean is_in false if the view is full and doesn't contain the node
function View:add(node, age, data) end

--- Removes a node's entry, preserving the order of the others.
---
--- `view:remove(a)  --> true`
---@param node splay.messages.Node|splay.Node
---@return boolean was_in whether the node was in the view
function View:remove(node) end

--- Returns a node's age and data. You can also use it to test whether a node is in the view.
---
--- `view:get(c)  --> nil`
---@param node splay.messages.Node|splay.Node
---@return integer? age nil if the node isn't in the view
---@return any data
function View:get(node) end

--- Returns the entry at the given position, counting from 1.
---
--- `view:at(2) == b  --> true`
---@param position integer
---@return splay.messages.Node node nil if the position is past the end of the view
---@return integer? age
---@return any data
function View:at(position) end

--- Iterates over the entries, yielding each one's position, node, age and data. It is safe to
--- modify the view inside the loop.
---
--- `for _, node, age in view:entries() do if age > 9 then view:remove(node) end end`
---@return function iterator
function View:entries() end

--- Returns the nodes in a new array. If `count` is given, returns at most that many, chosen at
--- random.
---
--- `#view:nodes(1)  --> 1`
---@param count integer?
---@return splay.messages.Node[]
function View:nodes(count) end

--- Returns the oldest entry. If several entries have the same age, returns the first of them.
---
--- `view:oldest() == a  --> true`
---@return splay.messages.Node node nil if the view is empty
---@return integer? age
---@return any data
function View:oldest() end

--- Increments the age of every entry by 1.
---
--- ```lua
--- view:grow_older()
--- view:get(a)  --> 1, nil
--- ```
function View:grow_older() end

--- Returns a new view containing up to `count` random entries, with no free slots. If `first` is
--- given, it is prepended as an extra entry with age 0. Gossip protocols use this to add the sender
--- itself to the sample.
---
--- `#view:sample(1, c)  --> 2`
---@param count integer
---@param first (splay.messages.Node|splay.Node)?
---@param data any data to store with `first`
---@return splay.partial_view.View
function View:sample(count, first, data) end

--- Returns a copy of the view, keeping as many of the leading entries as fit. The entries' data is
--- shared between the two views, not copied.
---
--- `#view:copy(1)  --> 1`
---@param capacity integer? defaults to this view's capacity
---@return splay.partial_view.View
function View:copy(capacity) end

--- Adds the entries from another view, skipping nodes that are already in this one. New entries
--- fill the free slots first, and then replace the nodes listed in `replaceable`, starting with the
--- last. Any entries that still don't fit are dropped.
---
--- ```lua
--- view:merge(partial_view.new(2, { b, c }))
--- #view  --> 3
--- ```
---@param other splay.partial_view.View
---@param replaceable splay.partial_view.View? nodes that may be evicted to make room
function View:merge(other, replaceable) end

--- Updates the age and data of every node that has a younger entry in another view. An entry can
--- stay young by hopping from node to node just before each one ages its view. If you rely on ages
--- to evict dead nodes, call `grow_older` on the received view first.
---
--- ```lua
--- view:grow_older()
--- view:refresh(partial_view.new(1, { a }))
--- view:oldest() == b  --> true
--- ```
---@param other splay.partial_view.View
function View:refresh(other) end

--- Sorts the entries by a numeric key, in ascending order. The sort is stable.
---
--- ```lua
--- view:rank(function(node) return node == b and 1 or 2 end)
--- view:at(1) == b  --> true
--- ```
---
--- Errors: raises an error if the key function waits, modifies the view or doesn't return a number.
---@param key? fun(node: splay.messages.Node, age: integer, data: any): number defaults to the age
function View:rank(key) end

--- Shuffles the entries.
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
