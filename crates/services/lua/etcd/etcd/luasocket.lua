--- Exposes the `splay.etcd` client under lua-etcd's module name.
---
---
--- ```lua not run: requires a server
--- local Etcd = require "etcd.luasocket"
--- local cli, err = Etcd.new()
--- ```
return require "splay.etcd"
