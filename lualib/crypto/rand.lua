--- Provides `crypto`'s `rand` table as a separate module.

return require("crypto").rand
