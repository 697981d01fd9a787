-- Uses two logs with the edge cases of `submit`. The program ends only because both stop.
local events, messages = require "splay.events", require "splay.messages"
local p = require("splay.cli").parameters { over = "" }
require "crypto" -- sets a global
local known = {}
for name in pairs(_G) do known[name] = true end

local protocol, count = require(p.over), 0
local counter = protocol.start {
  apply = function()
    count = count + 1
    return count
  end,
}
local echo = protocol.start {
  name = "echo",
  replicas = 3,
  apply = function(command)
    if command == "raise" then error "as asked" end
    if command == "large" then return ("x"):rep(7000) end
    if type(command) ~= "table" then return command end
    return table.remove(command) -- must not change the log
  end,
}

local function refuses(text, f, ...)
  local ok, problem = pcall(f, ...)
  assert(not ok and problem:find(text, 1, true), problem)
end

local function gives(expected_ok, expected, ok, result)
  assert(ok == expected_ok and result == expected, tostring(result))
end

local function use()
  gives(nil, "timeout", echo:submit(1, 0.001))
  gives(true, false, echo:submit(false))
  gives(true, nil, echo:submit {})
  gives(true, messages.me(), echo:submit { messages.me() })
  gives(true, 1 / 3, echo:submit { 1 / 3 })
  gives(true, 0, echo:submit(0 * -job.position))
  gives(nil, "apply failed", echo:submit "raise")
  gives(nil, "apply failed", echo:submit "large")
  refuses("more than 6000", echo.submit, echo, ("x"):rep(6000))
  refuses("bad argument #1", echo.submit, echo, { print })
  refuses("bad argument #1", echo.submit, echo)
  refuses("bad argument #2", echo.submit, echo, 1, "soon")
  refuses("or neither", protocol.start, { name = "bad", snapshot = print })
  refuses("positive integer", protocol.start, { name = "bad", replicas = 0 })
  local seen, done = {}, 0
  for i = 1, 20 do
    events.thread(function()
      local text = ("x"):rep(5970 + i)
      gives(true, text, echo:submit(text))
      seen[select(2, assert(counter:submit "add"))] = true
      done = done + 1
    end)
  end
  while done < 20 do events.sleep(0.1) end
  for i = 1, 20 do assert(seen[i], i) end
  events.thread(function() echo:stop() end)
  gives(nil, "stopped", echo:submit(1))
  gives(nil, "stopped", echo:submit(1))
  gives(true, 21, counter:submit "add")
  print "used"
end

events.run(function()
  if job.position == job.total then events.thread(use) end
  events.sleep(20)
  assert(count == (counter.is_replica and 21 or 0))
  counter:stop()
  echo:stop()
  for name in pairs(_G) do assert(known[name], name) end
  print "stopped"
end)
