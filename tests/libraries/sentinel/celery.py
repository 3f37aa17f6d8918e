"""One Celery worker runs tasks before and after a failover. The broker and the result backend both use Sentinel."""

import os
import threading
import time
import traceback
from contextlib import suppress

from celery import Celery
from redis import RedisError

url = ";".join(f"sentinel://app:pw@{address}/1" for address in os.environ["SENTINELS"].split(","))
options = {"master_name": "jobs", "sentinel_kwargs": {"username": "discovery", "password": "pw"}}
app = Celery("scores", broker=url, backend=url)
app.conf.update(
    broker_transport_options=options,
    result_backend_transport_options=options,
    broker_channel_error_retry=True,
    result_backend_always_retry=True,
    worker_redirect_stdouts=False,
)


@app.task
def double(number: int) -> int:
    return 2 * number


def run_tasks() -> None:
    results = [double.delay(number) for number in range(5)]
    assert [result.get(disable_sync_subtasks=False) for result in results] == [0, 2, 4, 6, 8]


def is_killed() -> bool:
    with suppress(RedisError):
        return bool(app.backend.client.exists("killed"))
    return False


def produce() -> None:
    try:
        run_tasks()
        print("ready", flush=True)
        while not is_killed():
            time.sleep(0.1)
        run_tasks()
    except Exception:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


worker = app.Worker(pool="solo", quiet=True, without_mingle=True)
threading.Thread(target=produce, daemon=True).start()
worker.start()
raise SystemExit("the worker has stopped")
