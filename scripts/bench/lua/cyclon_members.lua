-- over_cyclon.lua with the setting `members`, to measure what that adds to the start.
require "splay.base"
require("cyclon").start { c = 20, l = 8, period = 1, members = "peers" }
events.run()
