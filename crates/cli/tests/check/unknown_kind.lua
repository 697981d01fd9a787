local messages = require "splay.messages"
local on, send, links = messages.on, messages.send, messages.reliable()

function on.push(from) send(from, "pul") end
function messages.on.pull(from) links.send(from, "done") end
links.on.finish = function(from) messages.broadcast({ from }, "push") end

require("splay.events").run()
