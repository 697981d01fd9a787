-- Each node prints when it has started, once it's five seconds into the run, and says goodbye if it
-- gets the chance. It has a local and a global variable for `where` and for prompts.
require "splay.base"

local is_even = job.position % 2 == 0
triple = 3 * job.position

local function now() return misc.time() - job.started end
local started = now()

function job.on_stop()
  if now() < 5 then print("goodbye") end
end

events.run(function()
  events.sleep(5 - now())
  print(("up since %g"):format(started))
  events.sleep(3600)
end)
