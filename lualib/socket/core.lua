--- Returns the same table as `socket`. In LuaSocket, this module is the native part of the library.
return require "splay.socket"
