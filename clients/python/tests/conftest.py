import os
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvs_client import Board, Kvs

from .nodes import PASSWORD, TOKEN_KEY, Node, wait_until
from .proxy import Proxy

os.environ["no_proxy"] = "*"


def run_cluster(directory: Path) -> Iterator[list[Node]]:
    (directory / "password").write_text(PASSWORD)
    (directory / "key").write_text(TOKEN_KEY)
    flags = [f"--password-file={directory}/password", f"--token-key-file={directory}/key"]
    with ExitStack() as stack:
        nodes: list[Node] = []
        for name in "abc":
            ring = [f"--join={nodes[0].rpc}"] if nodes else ["--quorum=3,2,2", "--buckets=16"]
            nodes.append(stack.enter_context(Node(directory / name, f"--node-name={name}", *flags, *ring)))
        wait_until(lambda: all(node.get("/readyz").is_success for node in nodes))
        wait_until(lambda: all(node.get("/v1/ring").json().get("safe_to_stop") for node in nodes))
        yield nodes


@pytest.fixture(scope="session")
def urls(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[str]]:
    for nodes in run_cluster(tmp_path_factory.mktemp("cluster")):
        yield [node.url for node in nodes]


@pytest.fixture
def own_cluster(tmp_path: Path) -> Iterator[list[Node]]:
    yield from run_cluster(tmp_path)


@pytest.fixture(scope="session")
def kvs(urls: list[str]) -> Iterator[Kvs]:
    # A password file usually ends with a line break. An unoptimized node is slow on 10,000 boards.
    with Kvs(urls, password=f"{PASSWORD}\n", timeout=120) as client:
        yield client


@pytest.fixture
def name(request: pytest.FixtureRequest) -> str:
    return str(request.node.name)


@pytest.fixture
def board(kvs: Kvs, name: str) -> Board:
    board = kvs.board(f"{name}/board")
    assert board.declare(columns=[{"name": "points", "type": "i64"}], periods=["season", "all"])
    return board


@pytest.fixture
def proxy(urls: list[str]) -> Iterator[Proxy]:
    with Proxy(urls[0]) as proxy:
        yield proxy
        proxy.shutdown()
