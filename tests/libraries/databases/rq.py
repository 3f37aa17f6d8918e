"""RQ runs a job, a job that depends on it, and a job that fails."""

import os

from redis import Redis
from rq import Queue, SimpleWorker

redis = Redis.from_url(os.environ["REDIS_URL"])
queue = Queue("reports", connection=redis)
first = queue.enqueue("math.factorial", 5)
second = queue.enqueue("math.gcd", 12, 18, depends_on=first)
failing = queue.enqueue("math.sqrt", -1)
assert queue.count == 2

SimpleWorker([queue], connection=redis).work(burst=True)
assert [first.return_value(), second.return_value()] == [120, 6]
assert queue.failed_job_registry.get_job_ids() == [failing.id] and queue.count == 0
