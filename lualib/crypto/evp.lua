--- Provides `crypto`'s `evp` table as a separate module.
---
--- Since: 0.1

return require("crypto").evp
