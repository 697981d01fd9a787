"""Sends seeded random requests to an NBD server, and prints each result: requests.py URI SEED."""

import hashlib
import importlib
import random
import sys

# Only the distribution's interpreter has libnbd.
nbd = importlib.import_module("nbd")

# These regions collide if an offset is cut to 32 bits or rounded to 14 digits.
REGIONS = [0, 2**31 - 2048, 2**32 - 2048, 2**32, 2**41, 10**14, 2**50 - 8192]

disk = nbd.NBD()
disk.connect_uri(sys.argv[1])
draw = random.Random(int(sys.argv[2]))
for _ in range(200):
    kind = draw.choice(["read", "read", "write", "write", "zero"])
    offset, count = draw.choice(REGIONS) + draw.randrange(4096), draw.randint(1, 1500)
    result = "done"
    try:
        if kind == "read":
            result = hashlib.sha256(disk.pread(count, offset)).hexdigest()
        elif kind == "write":
            disk.pwrite(draw.randbytes(count), offset)
        else:
            disk.zero(count, offset)
    except nbd.Error as error:
        result = error.errno
    print(kind, offset, count, result)
disk.shutdown()
