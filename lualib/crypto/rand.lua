--- Provides `crypto`'s `rand` table as a separate module.
---
--- Since: 0.1

return require("crypto").rand
