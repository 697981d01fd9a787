--- Provides LTN12 sources, sinks, filters and pumps for streaming data. They are used by
--- `socket.http`, `socket.smtp`, `socket.ftp` and `mime`. Any source, sink, filter or pump may
--- suspend the calling thread.
---
--- * A source returns the next chunk each time it's called. It returns nil at the end of the
---   stream, or `nil, "reason"` on error.
--- * A sink is called with each chunk, and then with nil at the end of the stream. If there was an
---   error, the reason is passed as a second argument. The sink returns 1, or `nil, "reason"` if it
---   can't accept any more data.
--- * A filter transforms chunks, returning `""` when it needs more input. Calling it with `""`
---   fetches any output that it has buffered. Calling it with nil signals the end of the input: it
---   then returns its remaining output, and finally nil.
---
--- ```lua
--- local sink, parts = ltn12.sink.table()
--- ltn12.pump.all(ltn12.source.string("hello"), sink)  --> 1
--- table.concat(parts)  --> "hello"
--- ```
local assert, error, type, select, unpack = assert, error, type, select, unpack

---@alias ltn12.Source fun(): string?, any
---@alias ltn12.Sink fun(chunk: string?, reason: any): any, any
---@alias ltn12.Filter fun(chunk: string?): string?

---@class ltn12
local M = {
  _VERSION = "LTN12 1.0.3",
  --- The size of the chunks read from files and strings, in bytes (default 2048).
  BLOCKSIZE = 2048,
}

local filter, source, sink, pump = {}, {}, {}, {}

--- Functions that create filters.
---@type table<string, function>
M.filter = filter

--- Functions that create sources.
---@type table<string, function>
M.source = source

--- Functions that create sinks.
---@type table<string, function>
M.sink = sink

--- Functions that move chunks from a source to a sink.
---@type table<string, function>
M.pump = pump

--- Creates a filter from a low-level function of the form
--- `low(context, chunk, extra) -> output, context`. The low-level filters in `mime` have this form.
---
--- `ltn12.filter.cycle(mime.b64, "")("hello!")  --> "aGVsbG8h"`
---@param low fun(context: any, chunk: string?, extra: any): string?, any
---@param context any the initial context; each later call gets the context that `low` last returned
---@param extra any passed unchanged to every call of `low`
---@return ltn12.Filter
function filter.cycle(low, context, extra)
  assert(low, "no function to make a filter of")
  return function(chunk)
    local output
    output, context = low(context, chunk, extra)
    return output
  end
end

--- Chains several filters into one, feeding each filter's output to the next.
---
--- `ltn12.filter.chain(mime.normalize("\n"), mime.encode("base64"))("a\r\nb")  --> "YQpi"`
---@param ... ltn12.Filter
---@return ltn12.Filter
function filter.chain(...)
  local filters, count = { ... }, select("#", ...)
  local first = 1 -- the filters before it have returned all output

  -- Passes a chunk on from filter `i`. Returns "" if a filter needs more input.
  local function pass(i, chunk)
    while i <= count and chunk ~= "" do
      chunk = filters[i](chunk)
      if chunk == nil then error("filter returned inappropriate nil", 3) end
      i = i + 1
    end
    return chunk
  end

  -- Returns output that filters still hold, from the last filter first, to keep the order.
  local function held(from)
    for i = count, from, -1 do
      local chunk = filters[i]("")
      if chunk and chunk ~= "" then
        chunk = pass(i + 1, chunk)
        if chunk ~= "" then return chunk end
      end
    end
    return ""
  end

  return function(chunk)
    if chunk == "" then return held(first) end
    if chunk then return pass(first, chunk) end
    while first <= count do
      local waiting = held(first + 1)
      if waiting ~= "" then return waiting end
      local last = filters[first](nil)
      if last == nil or last == "" then
        first = first + 1
      else
        last = pass(first + 1, last)
        if last ~= "" then return last end
      end
    end
    return nil
  end
end

local function nothing() return nil end

--- Creates an empty source.
---
--- `ltn12.source.empty()()  --> nil`
---@return ltn12.Source
function source.empty() return nothing end

--- Creates a source that always fails with the given reason.
---
--- `ltn12.source.error("no")()  --> nil, "no"`
---@param reason any
---@return ltn12.Source
function source.error(reason)
  return function() return nil, reason end
end

--- Creates a source that reads a file and closes it on reaching the end. You can pass the results
--- of `io.open` directly.
---
--- `local source = ltn12.source.file(io.open("missing.png", "rb"))`
--- `source()  --> nil, "missing.png: No such file or directory"`
---
--- Errors: if `handle` is nil, the source returns `nil, reason`.
---@param handle file*?
---@param reason string? the error to report if `handle` is nil
---@return ltn12.Source
function source.file(handle, reason)
  if not handle then return source.error(reason or "unable to open file") end
  return function()
    if not handle then return nil end
    local chunk = handle:read(M.BLOCKSIZE)
    if chunk then return chunk end
    handle:close()
    handle = nil
    return nil
  end
end

--- Turns a self-replacing source into an ordinary one. A self-replacing source returns a chunk
--- together with the source to use for the next call.
---
--- `local src = ltn12.source.simplify(function() return "once", ltn12.source.empty() end)`
--- `src(), src()  --> "once", nil`
---@param src fun(): string?, any
---@return ltn12.Source
function source.simplify(src)
  assert(src, "no source")
  return function()
    local chunk, following = src()
    if chunk == nil then return nil, following end
    src = following or src
    return chunk
  end
end

--- Creates a source that returns the contents of a string in chunks. If `text` is nil, the source
--- is empty.
---
--- `ltn12.source.string("hello")()  --> "hello"`
---@param text string?
---@return ltn12.Source
function source.string(text)
  if not text then return source.empty() end
  local at = 1
  return function()
    local chunk = text:sub(at, at + M.BLOCKSIZE - 1)
    at = at + #chunk
    if chunk ~= "" then return chunk end
    return nil
  end
end

--- Creates a source that returns the strings in an array, one at a time.
---
--- `ltn12.source.table({"a", "b"})()  --> "a"`
---
--- Errors: raises an error if `list` isn't a table.
---@param list string[]
---@return ltn12.Source
function source.table(list)
  if type(list) ~= "table" then error("table expected, got " .. type(list), 2) end
  local at = 0
  return function()
    at = at + 1
    return list[at]
  end
end

--- Creates a source that lets you push chunks back. Call it with a chunk to push that chunk back,
--- so that a later call returns it. The most recently pushed chunk is returned first.
---
--- ```lua
--- local src = ltn12.source.rewind(ltn12.source.string("new"))
--- src("again")
--- src(), src()  --> "again", "new"
--- ```
---@param src ltn12.Source
---@return fun(chunk: string?): string?, any
function source.rewind(src)
  assert(src, "no source")
  local back = {}
  return function(chunk)
    if chunk then
      back[#back + 1] = chunk
      return nil
    end
    local last = #back
    if last == 0 then return src() end
    chunk, back[last] = back[last], nil
    return chunk
  end
end

--- Creates a source that passes another source's chunks through one or more filters.
---
--- `local src = ltn12.source.chain(ltn12.source.string("hello!"), mime.encode("base64"))`
--- `src()  --> "aGVsbG8h"`
---@param src ltn12.Source
---@param f ltn12.Filter
---@param ... ltn12.Filter
---@return ltn12.Source
function source.chain(src, f, ...)
  assert(src and f, "a source and a filter are needed")
  if ... then f = filter.chain(f, ...) end
  local holds, ended = false, false -- the filter may hold output; the source has ended
  return function()
    while true do
      local chunk
      if ended then
        chunk = f(nil)
        if chunk == "" then return nil end -- the filter does not handle the end
        return chunk
      elseif holds then
        chunk = f("")
        holds = chunk ~= nil and chunk ~= ""
      else
        local input, reason = src()
        if input == nil and reason then return nil, reason end
        ended = input == nil
        if not ended then
          chunk = f(input)
          if chunk == nil then error("filter returned inappropriate nil", 2) end
          holds = chunk ~= ""
        end
      end
      if not ended and holds then return chunk end
    end
  end
end

--- Creates a source that concatenates several sources, reading each to the end in turn.
---
--- `local src = ltn12.source.cat(ltn12.source.string("a"), ltn12.source.string("b"))`
--- `src(), src(), src()  --> "a", "b", nil`
---@param ... ltn12.Source
---@return ltn12.Source
function source.cat(...)
  local sources, count, at = { ... }, select("#", ...), 1
  return function()
    while at <= count do
      local chunk, reason = sources[at]()
      if chunk or reason then return chunk, reason end
      at = at + 1
    end
    return nil
  end
end

local function swallow() return 1 end

--- Creates a sink that discards every chunk.
---
--- `ltn12.sink.null()("hello")  --> 1`
---@return ltn12.Sink
function sink.null() return swallow end

--- Creates a sink that always fails with the given reason.
---
--- `ltn12.sink.error("full")("hello")  --> nil, "full"`
---@param reason any
---@return ltn12.Sink
function sink.error(reason)
  return function() return nil, reason end
end

--- Creates a sink that appends each chunk to an array.
---
--- ```lua
--- local sink, parts = ltn12.sink.table()
--- sink("a")
--- parts  --> { "a" }
--- ```
---@param list string[]? the array to append to (default: a new array)
---@return ltn12.Sink
---@return string[] list
function sink.table(list)
  list = list or {}
  return function(chunk)
    if chunk then list[#list + 1] = chunk end
    return 1
  end, list
end

--- Creates a sink that writes to a file and closes it at the end of the stream. You can pass the
--- results of `io.open` directly.
---
--- `ltn12.sink.file(io.open("copy.txt", "wb"))("hello") ~= nil  --> true`
---
--- Errors: if `handle` is nil, the sink returns `nil, reason`.
---@param handle file*?
---@param reason string? the error to report if `handle` is nil
---@return ltn12.Sink
function sink.file(handle, reason)
  if not handle then return sink.error(reason or "unable to open file") end
  return function(chunk)
    if chunk then return handle:write(chunk) end
    handle:close()
    return 1
  end
end

--- Turns a self-replacing sink into an ordinary one. A self-replacing sink returns 1 together with
--- the sink to use for the next call.
---
--- `ltn12.sink.simplify(function(chunk) return 1, ltn12.sink.null() end)("a")  --> 1`
---@param snk fun(chunk: string?, reason: any): any, any
---@return ltn12.Sink
function sink.simplify(snk)
  assert(snk, "no sink")
  return function(chunk, reason)
    local ok, following = snk(chunk, reason)
    if not ok then return nil, following end
    snk = following or snk
    return 1
  end
end

--- Creates a sink that passes chunks through one or more filters and on to another sink. Call it as
--- `sink.chain(f, g, ..., sink)`.
---
--- ```lua
--- local sink, parts = ltn12.sink.table()
--- ltn12.sink.chain(mime.decode("base64"), sink)("aGVsbG8h")
--- parts  --> { "hello!" }
--- ```
---@param ... function the filters, followed by the sink
---@return ltn12.Sink
function sink.chain(...)
  local parts, count = { ... }, select("#", ...)
  local snk = parts[count]
  assert(snk and count > 1, "a filter and a sink are needed")
  local f = count == 2 and parts[1] or filter.chain(unpack(parts, 1, count - 1))
  return function(chunk, reason)
    if chunk == "" then return 1 end
    local again = chunk and "" -- asks the filter for output that it still holds
    local output = f(chunk)
    while output and output ~= "" do
      local ok, why = snk(output, reason)
      if not ok then return nil, why end
      output = f(again)
    end
    if chunk then return 1 end
    local ok, why = snk(nil, reason)
    if not ok then return nil, why end
    return 1
  end
end

--- Moves one chunk from a source to a sink.
---
--- `ltn12.pump.step(ltn12.source.string("hello"), ltn12.sink.null())  --> 1`
---
--- Errors: `nil, reason` if the source or the sink fails. At the end of the stream, it returns nil
--- without a reason.
---@param src ltn12.Source
---@param snk ltn12.Sink
---@return integer? one nil at the end of the stream or on error
---@return any reason
function pump.step(src, snk)
  local chunk, source_reason = src()
  local ok, sink_reason = snk(chunk, source_reason)
  if chunk and ok then return 1 end
  return nil, source_reason or sink_reason
end

--- Moves all chunks from a source to a sink.
---
--- ```lua
--- local sink, parts = ltn12.sink.table()
--- ltn12.pump.all(ltn12.source.string("hello"), sink)  --> 1
--- parts                                               --> { "hello" }
--- ```
---
--- Errors: `nil, reason` if the source or the sink fails.
---@param src ltn12.Source
---@param snk ltn12.Sink
---@param step (fun(src: ltn12.Source, snk: ltn12.Sink): any, any)? moves one chunk (default
--- `pump.step`)
---@return integer? one
---@return any reason
function pump.all(src, snk, step)
  assert(src and snk, "a source and a sink are needed")
  step = step or pump.step
  while true do
    local ok, reason = step(src, snk)
    if not ok then
      if reason then return nil, reason end
      return 1
    end
  end
end

return M
