#!/usr/sbin/nbdkit lua
-- A module of a script in `nbd_test.lua`.
return { sector = function(offset) return offset >> 9 end }
