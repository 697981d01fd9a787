--- Writes log messages with levels. The module loads `splay.log_main` at its first use.
return require "splay.lazy" "splay.log_main"
