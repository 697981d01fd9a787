-- The shipped Cyclon as a layer, with nothing above it.
require "splay.base"
require("cyclon").start { c = 20, l = 8, period = 1 }
events.run()
