--- Writes log messages with levels.
return require "splay.lazy" "splay.log_main"
