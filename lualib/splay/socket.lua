--- Provides cooperative sockets with the interface of LuaSocket. The module loads
--- `splay.socket_main` at its first use.
return require "splay.lazy" "splay.socket_main"
