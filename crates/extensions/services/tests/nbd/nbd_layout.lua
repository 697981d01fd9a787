-- A module of a script in `nbd_test.lua`.
return { sector = function(offset) return offset >> 9 end } -- splay: allow(bit-operator)
