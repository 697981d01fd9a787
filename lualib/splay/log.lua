--- Writes log messages with levels.
return require "splay.boot.lazy" "splay.log.loggers"
