-- Runs Plumtree over HyParView, using the program in `hyparview/demo.lua`.
--
-- Run:    splay run apps/plumtree.lua -n 50        (takes the same parameters as hyparview)
-- Proves: As with hyparview, messages sent by random nodes reach every live node.
return function(plumtree) return require "hyparview.demo"(require "hyparview", plumtree) end
