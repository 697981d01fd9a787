--- Provides the cooperative sockets of `splay.socket` under LuaSocket's module name.
---
--- Since: 0.1
return require "splay.socket"
