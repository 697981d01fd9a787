--- Provides cooperative sockets with the interface of LuaSocket.
return require "splay.boot.lazy" "splay.socket.api"
