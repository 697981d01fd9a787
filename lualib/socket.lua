--- Provides the cooperative sockets of `splay.socket` under LuaSocket's module name. Requiring
--- it also sets the global `socket`.
return require "splay.socket"
