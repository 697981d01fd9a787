--- Provides cooperative sockets with the interface of LuaSocket.
return require "splay.lazy" "splay.socket_main"
