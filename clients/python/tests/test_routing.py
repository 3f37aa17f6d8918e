import json
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest

from kvs_client import Kvs, Step, tx
from kvs_client._routing import Hint, Routing

from .nodes import PASSWORD, wait_until

LETTERS = "abcdefghijk" * 22
# The buckets of the first letters, among 65,536, from the reference implementation of XXH3.
BUCKETS = {1: 59078, 3: 30895, 4: 25751, 8: 28485, 9: 57565, 16: 62644, 17: 55299, 33: 45127, 97: 39182}
BUCKETS |= {128: 23495, 129: 26105, 144: 37086, 240: 40281}
HASHING: dict[str, object] = {"hash_length": 32, "buckets": 65536, "hash_tags": True}
HASHING |= {"cluster": "a", "home": 0, "owned": [], "databases": []}


class Mock(ThreadingHTTPServer):
    """A node that has `hint`, and answers any other request with `status` and its own name."""

    def __init__(self, name: str, hint: object) -> None:
        self.status, self.hints_sent, self.calls = 200, 0, 0
        mock = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                is_hint = self.path == "/v1/ring/owned"
                mock.hints_sent += is_hint
                mock.calls += not is_hint
                self.send_response(mock.status)
                self.end_headers()
                self.wfile.write((json.dumps(hint) if is_hint else name).encode())

            def do_POST(self) -> None:
                steps = json.loads(self.rfile.read(int(self.headers["content-length"])))["steps"]
                self.send_response(200)
                self.end_headers()
                self.wfile.write(json.dumps({"results": [{"sum": name, "count": 0} for _ in steps]}).encode())

            def log_message(self, *_: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()


@pytest.fixture
def mocks() -> Iterator[list[Mock]]:
    claim = HASHING | {"owned": [BUCKETS[3]]}
    hints = {
        "first": HASHING,
        "stranger": "<html>",
        "former primary": claim | {"cluster": "b"},
        "owner": claim,
    }
    with ExitStack() as stack:
        mocks = [stack.enter_context(Mock(name, hint)) for name, hint in hints.items()]
        yield mocks
        for mock in mocks:
            mock.shutdown()


def test_keys_have_the_buckets_that_the_nodes_give_them() -> None:
    hint = Hint(HASHING)
    assert {length: hint.bucket(LETTERS[:length]) for length in BUCKETS} == BUCKETS
    others = {"Zoë": 17633, "x{abc}{d}": BUCKETS[3], "a{}{b}": 57602, "a}b{c": 50466, LETTERS: None}
    assert {key: hint.bucket(key) for key in others} == others
    assert Hint(HASHING | {"hash_tags": False}).bucket("{abc}") != BUCKETS[3]


def test_a_failed_owner_sends_the_call_to_the_usual_node(mocks: list[Mock]) -> None:
    with Kvs([mock.url for mock in mocks]) as kvs:
        wait_until(lambda: kvs.hash("{abc}/x").get("field") == "owner")
        assert kvs.hash("other").get("field") == "first"
        mocks[-1].status, mocks[-1].calls = 503, 0
        assert {kvs.hash(name).get("field") for name in ("abc", "abc", "abc", "other")} == {"first"}
        assert mocks[-1].calls <= 1
    assert [mock.calls for mock in mocks[1:-1]] == [0, 0]


def test_a_transaction_goes_to_the_first_board_that_it_writes(mocks: list[Mock]) -> None:
    def server(key: str, *more: Step[object]) -> object:
        return kvs.transact(tx.counter(key).add(), *more)[0]

    with Kvs([mock.url for mock in mocks]) as kvs:
        wait_until(lambda: server("abc", tx.board("other").check("ann", at_least=1)) == "owner")
        assert server("other", tx.board("abc").add("ann", 1), tx.board("other").add("ann", 1)) == "owner"
        assert server("other", tx.board("abc").remove("ann")) == "owner"


def test_a_users_home_database_decides_the_owner() -> None:
    routing = Routing(2)
    routing.hints = [Hint(HASHING | {"home": 3, "databases": [db], "owned": [BUCKETS[3]]}) for db in (4, 3)]
    assert [routing.owner("abc", db, 0) for db in (0, 4, 5)] == [1, 0, None]


def test_a_client_that_cannot_or_must_not_route_asks_for_no_hints(mocks: list[Mock]) -> None:
    urls = [mock.url for mock in mocks]
    for kvs in (Kvs(urls[:1]), Kvs(urls, routing=False), Kvs(urls, token="token")):
        with kvs:
            assert {kvs.hash("abc").get("field") for _ in range(150)} == {"first"}
    assert [mock.hints_sent for mock in mocks] == [0, 0, 0, 0]


@pytest.mark.parametrize("db", [0, 7])
def test_the_nodes_stop_forwarding_the_calls_of_a_busy_client(urls: list[str], name: str, db: int) -> None:
    def forwarded() -> int:
        pages = (httpx.get(f"{url}/metrics", auth=("", PASSWORD), timeout=60).text for url in urls)
        return sum(int(re.findall(r"^kvs_entity_forwarded_total (\d+)", page, re.M)[0]) for page in pages)

    def is_routed(call: Callable[[str], object]) -> bool:
        before, start = forwarded(), time.monotonic()
        for n in range(120):
            call(f"{name}/{n} é")
        after = forwarded()
        # The nodes also forward their own polls, so count those for as long.
        time.sleep(time.monotonic() - start)
        polls = forwarded() - after
        return after - before - polls < 20

    with Kvs(urls, password=PASSWORD, timeout=120, db=db) as kvs:
        wait_until(lambda: is_routed(lambda key: kvs.feed(f"feed/{key}").add("goal")))
        wait_until(lambda: is_routed(lambda key: kvs.counter(key).add()))
