"""Celery runs plain, delayed, retried and dependent tasks, with Redis as its broker and its result backend."""

import os
import threading
import traceback

from celery import Celery, Task, chord

url = os.environ["REDIS_URL"]
app = Celery("scores", broker=url, backend=url)
app.conf.update(task_acks_late=True, worker_redirect_stdouts=False)


@app.task
def double(number: int) -> int:
    return 2 * number


@app.task
def total(numbers: list[int]) -> int:
    return sum(numbers)


@app.task(bind=True)
def flaky(self: Task) -> str:
    if self.request.retries == 0:
        raise self.retry(countdown=0)
    return "second attempt"


def produce() -> None:
    try:
        results = [
            double.delay(21),
            double.apply_async((4,), countdown=0.05, priority=3),
            flaky.delay(),
            chord(double.s(number) for number in (1, 2, 3))(total.s()),
        ]
        values = [result.get(disable_sync_subtasks=False) for result in results]
        assert values == [42, 8, "second attempt", 12], values
    except Exception:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


worker = app.Worker(pool="solo", quiet=True, without_mingle=True)
threading.Thread(target=produce, daemon=True).start()
worker.start()
raise SystemExit("the worker has stopped")
