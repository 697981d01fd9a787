--- Provides first-in, first-out (FIFO) queues.
local M = {}

--- ```lua
--- local q = queue.new()
--- q.insert("a")
--- q.size()  --> 1
--- ```
---@class splay.queue
---@field insert fun(o: any) appends an element
---@field get fun(): any removes and returns the oldest element, or returns nil if the queue is
--- empty
---@field size fun(): integer returns the number of elements
---@field empty fun(): boolean checks whether the queue is empty
---@field flush fun() removes all elements

--- Creates a queue. Call its functions with a dot rather than a colon.
---
--- `local q = queue.new(); q.insert("a"); q.insert("b")`
--- `q.get()  --> "a"`
---@return splay.queue
function M.new()
  local first, last, items = 1, 0, {}
  local q = {}
  function q.insert(o)
    last = last + 1
    items[last] = o
  end
  function q.get()
    if first > last then return nil end
    local o = items[first]
    items[first] = nil
    first = first + 1
    if first > last then first, last = 1, 0 end
    return o
  end
  function q.size() return last - first + 1 end
  function q.empty() return first > last end
  function q.flush() first, last, items = 1, 0, {} end
  return q
end

return M
