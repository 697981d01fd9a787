--- Provides `mime`'s low-level filters as a separate module: `b64`, `unb64`, `qp`, `unqp`, `wrp`,
--- `qpwrp`, `eol` and `dot`.
return require "splay.mime_core"
