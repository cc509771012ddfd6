"""Appends numbers to a list, and prints those that were acknowledged: writer.py LIBRARY NAME CA PORT..."""

import importlib
import itertools
import os
import sys
import time

key, name, ca, *ports = sys.argv[1:]
library = importlib.import_module(key.removesuffix("-py"))
sentinel = library.Sentinel(
    [("127.0.0.1", int(port)) for port in ports],
    min_other_sentinels=2,
    sentinel_kwargs={"password": os.environ["TOKEN"], "ssl": True, "ssl_ca_certs": ca, "socket_timeout": 5},
)
master = sentinel.master_for(name, socket_timeout=1)
for number in itertools.count():
    try:
        master.rpush(key, number)
        print(number, flush=True)
    except (library.ConnectionError, library.TimeoutError, library.ResponseError) as error:
        print(repr(error), flush=True)
    time.sleep(0.05)
