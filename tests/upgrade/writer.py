"""Writes until the file STOP exists, and checks that each write has counted once. No call may fail.

Usage: writer.py CLIENT_SOURCE STOP HTTP_ADDRESS...
"""

import sys
from pathlib import Path

source, stop, *nodes = sys.argv[1:]
sys.path.insert(0, source)
from kvs_client import Kvs

with Kvs(nodes) as kvs:
    orders = 0
    while not Path(stop).exists():
        orders += 1
        assert kvs.counter("orders").add(1) == orders
        assert kvs.board("buyers").add("ann", 1)["score"] == [orders]
