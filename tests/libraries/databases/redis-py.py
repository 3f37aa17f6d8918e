"""redis-py's locks, consumer groups and subscriptions, in both protocol versions."""

import os

from redis import Redis

for protocol in (2, 3):
    redis = Redis.from_url(os.environ["REDIS_URL"], protocol=protocol, decode_responses=True)

    with redis.lock("table", timeout=600) as lock:
        assert not redis.lock("table").acquire(blocking=False)
        lock.extend(600)
        assert redis.ttl("table") > 600
    assert not redis.exists("table")

    redis.xgroup_create("goals", "scorers", id="0", mkstream=True)
    ids = [redis.xadd("goals", {"minute": minute}) for minute in (12, 45, 88)]
    redis.xreadgroup("scorers", "ann", {"goals": ">"}, count=2)
    assert redis.xack("goals", "scorers", ids[0]) == 1
    assert redis.xautoclaim("goals", "scorers", "bob", 0, justid=True) == [ids[1]]
    assert redis.delete("goals") == 1

    with redis.pubsub() as subscriber:
        subscriber.psubscribe(f"match/{protocol}/*")
        messages = subscriber.listen()
        assert next(messages)["type"] == "psubscribe"
        redis.pipeline().set("score", "1-0").publish(f"match/{protocol}/7", "goal").execute()
        assert next(messages)["data"] == "goal" and redis.get("score") == "1-0"
