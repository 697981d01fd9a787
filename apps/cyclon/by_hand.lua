-- Makes the job of `splay lua apps/cyclon.lua POSITION TOTAL`.
job = require("splay.utils").generate_job(arg[1], arg[2], 20001)
