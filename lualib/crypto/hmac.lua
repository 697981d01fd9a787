--- Provides `crypto`'s `hmac` table as a separate module.

return require("crypto").hmac
