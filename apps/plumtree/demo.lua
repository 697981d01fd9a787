-- Runs Plumtree over HyParView: the program of `hyparview/demo.lua`.
--
-- Run:    splay run apps/plumtree.lua -n 50        (with the parameters of hyparview)
-- Proves: The property of hyparview: messages of random nodes reach every live node.
return function(plumtree) return require "hyparview.demo"(require "hyparview", plumtree) end
