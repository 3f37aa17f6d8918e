"""What the tests of `deploy` share."""

import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

import redis

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
TIMEOUT_S = 120
T = TypeVar("T")


def until(what: str, condition: Callable[[], T]) -> T:
    deadline, error = time.monotonic() + TIMEOUT_S, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (OSError, redis.RedisError) as caught:
            error = caught
        time.sleep(0.1)
    raise TimeoutError(f"{what}: {error}")


def run(*command: str | Path, **options: Any) -> str:
    """Returns the output of a command that must succeed."""
    return str(subprocess.check_output(command, text=True, **options)).strip()


def refusal(*command: str | Path, **options: Any) -> str:
    """Returns the error message of a command that must fail."""
    done = subprocess.run(command, text=True, capture_output=True, **options)
    assert done.returncode != 0, command
    return str(done.stderr)


@contextmanager
def running(command: list[str], env: dict[str, str], **options: Any) -> Iterator["subprocess.Popen[bytes]"]:
    # Few buckets keep joins quick.
    with subprocess.Popen(command, env=env | {"KVS_BUCKETS": "16"}, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def version_of(kvs: str | Path) -> str:
    """Returns a binary's version without its commit."""
    return run(kvs, "--version").removeprefix("kvs ").partition("+")[0]
