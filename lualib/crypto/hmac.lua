--- Provides `crypto`'s `hmac` table as a separate module.
---
--- Since: 0.1

return require("crypto").hmac
