--- Provides the module of lua-etcd: the client of `splay.etcd`.
---
---
--- ```lua not run: a server is needed
--- local Etcd = require "etcd.luasocket"
--- local cli, err = Etcd.new()
--- ```
---
--- Since: 0.1
return require "splay.etcd"
