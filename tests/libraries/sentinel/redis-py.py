"""redis-py writes throughout a failover, in both protocol versions, and loses no acknowledged write."""

import os
import time

from redis import RedisError
from redis.sentinel import Sentinel

addresses = [(host, int(port)) for host, port in (it.split(":") for it in os.environ["SENTINELS"].split(","))]
sentinels = [
    Sentinel(
        addresses,
        min_other_sentinels=2,
        sentinel_kwargs={"username": "discovery", "password": "pw", "protocol": protocol},
        username="app",
        password="pw",
        db=1,
        protocol=protocol,
    )
    for protocol in (2, 3)
]
clients = [sentinel.master_for("jobs") for sentinel in sentinels]
for client in clients:
    client.sadd("redis-py", 0)
print("ready", flush=True)

written, is_done = 1, False
while not is_done:
    try:
        is_done = all(it.pipeline().sadd("redis-py", written).exists("killed").execute()[1] for it in clients)
        written += 1
    except RedisError:
        pass
    time.sleep(0.1)

assert clients[0].scard("redis-py") == written
assert all(sentinel.slave_for("jobs").sismember("redis-py", 0) for sentinel in sentinels)
