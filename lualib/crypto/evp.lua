--- Provides `crypto`'s `evp` table as a separate module.

return require("crypto").evp
