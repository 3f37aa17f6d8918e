"""Runs `kvs serve` on loopback."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Self

import httpx

PASSWORD = "a password for tests"
TOKEN_KEY = "0123456789abcdef" * 4


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition never became true"
        time.sleep(0.02)


class Node:
    def __init__(self, directory: Path, *flags: str) -> None:
        command = [os.environ["KVS_BIN"], "serve", "--json", "--log-level=warn", f"--data-dir={directory}"]
        command += [f"--{port}-addr=127.0.0.1:0" for port in ("rpc", "resp", "http")]
        environment = {name: value for name, value in os.environ.items() if not name.startswith("KVS_")}
        self.process = subprocess.Popen([*command, *flags], stdout=subprocess.PIPE, env=environment)
        assert self.process.stdout
        addresses = json.loads(self.process.stdout.readline())
        self.url = f"http://{addresses['http']}"
        self.rpc: str = addresses["rpc"]

    def get(self, path: str) -> httpx.Response:
        return httpx.get(self.url + path, auth=("", PASSWORD), trust_env=False, timeout=60)

    def kill(self) -> None:
        with self.process:
            self.process.kill()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()
