--- Provides the cooperative sockets of `splay.socket` under LuaSocket's module name. Requiring
--- it also sets the global `socket`.
---
--- Since: 0.1
return require "splay.socket"
