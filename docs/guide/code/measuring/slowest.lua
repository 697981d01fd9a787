-- Finds the last instance to start and the first to exit. Usage: splay lua slowest.lua events.jsonl
local cjson = require "cjson"

local last_start, first_end
for line in io.lines(arg[1]) do
  local event = cjson.decode(line)
  if event.event == "started" then last_start = event end
  if event.event == "ended" then first_end = first_end or event end
end
print("last to start:", last_start.instance, "first to exit:", first_end.instance)
print("its CPU time:", first_end.usage.cpu_seconds)
