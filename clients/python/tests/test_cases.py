"""Runs the cases that all clients share. `clients/cases/README.md` describes their format."""

import asyncio
import inspect
import json
import math
import ssl
import uuid
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any

import pytest

from kvs_client import AsyncKvs, Kvs, KvsError, errors, issue_token

from .faults import FaultProxy
from .nodes import PASSWORD, TOKEN_KEY

Step = dict[str, Any]

TOPICS = json.loads((Path(__file__).parents[2] / "cases/cases.json").read_bytes())
RUNS = [
    pytest.param(case["steps"], each, id=f"{topic}: {case['title']} #{at}")
    for topic, cases in TOPICS.items()
    for case in cases
    for at, each in enumerate(case.get("each", [None]))
]
CONSTANTS = {"$nan": math.nan, "$infinity": math.inf, "$surrogate": "\ud800"}
NO_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
"""Saves each client the time to load the public CAs."""
KINDS: dict[type[KvsError], str] = {
    errors.NotUniqueError: "not_unique",
    errors.InvalidError: "invalid",
    errors.AuthError: "auth",
    errors.NotFoundError: "not_found",
    errors.ConditionFailedError: "condition_failed",
    errors.ConflictError: "conflict",
    errors.UnavailableError: "unavailable",
    KvsError: "other",
}


def start(kvs: Kvs | AsyncKvs, name: str, step: Step) -> object:
    """Makes a step's call."""
    keyed: Any = {"idempotency_key": step.get("idempotency_key")}
    given: list[Any] = [step.get(it) for it in ("key", "value", "member", "field", "data")]
    key, value, member, field, data = given
    data = bytes(data) if isinstance(data, list) else data
    replace = not step.get("if_absent")
    columns: Any = [{"name": f"c{at}", "type": it} for at, it in enumerate(step.get("columns", ["i64"]))]
    calls: dict[str, Callable[[], object]] = {
        "delete": lambda: kvs.delete(name, **keyed),
        "expire": lambda: kvs.expire(name, step["seconds"], **keyed),
        "string.get": lambda: kvs.string(name).get(),
        "string.set": lambda: kvs.string(name).set(value, replace=replace, **keyed),
        "counter.get": lambda: kvs.counter(name).get(),
        "counter.add": lambda: kvs.counter(name).add(step["amount"], **keyed),
        "hash.get": lambda: kvs.hash(name).get(field),
        "hash.put": lambda: kvs.hash(name).put(field, value, **keyed),
        "feed.add": lambda: kvs.feed(name).add(value, **keyed),
        "feed.put": lambda: kvs.feed(name).put(key, value, **keyed),
        "feed.get": lambda: kvs.feed(name).get(key),
        "board.declare": lambda: kvs.board(name).declare(columns=columns, **keyed),
        "board.submit": lambda: kvs.board(name).submit(
            step["mode"], member, step["score"], data=data, **keyed
        ),
        "board.get": lambda: kvs.board(name).get(member),
        "board.among": lambda: kvs.board(name).among(step["members"]),
        "board.count": lambda: kvs.board(name).count(min=step["min"], max=step["max"]),
        "board.set_data": lambda: kvs.board(name).set_data(member, data, **keyed),
        "board.remove": lambda: kvs.board(name).remove(member, **keyed),
        "boards.submit_many": lambda: kvs.boards().submit_many(
            step["mode"], [{"board": name, "member": member, "score": step["score"]}], **keyed
        ),
        "table.create": lambda: kvs.table(name).create(**step["declaration"], **keyed),
        "table.put": lambda: kvs.table(name).put(
            key, step["record"], condition=None if replace else {"exists": False}, **keyed
        ),
        "table.get": lambda: kvs.table(name).get(key),
        "table.find": lambda: kvs.table(name).find(step["by"], equal=step["equal"]),
        "file.put": lambda: kvs.files(name).put(step["file"], value.encode(), replace=replace, **keyed),
        "file.read": lambda: kvs.files(name).read(step["file"]),
    }
    return calls[step["call"]]()


RESULTS: dict[str, Callable[[Any], object]] = {
    "expire": lambda _: True,
    "feed.add": lambda reply: reply["eid"],
    "feed.put": lambda reply: reply["eid"],
    "feed.get": lambda entry: entry and entry["value"],
    "board.among": lambda page: [it["member"] for it in page["entries"]],
    "boards.submit_many": lambda reply: reply["complete"],
    "table.find": lambda rows: [it["key"] for it in rows],
    "file.read": bytes.decode,
}
"""Converts the replies that have another form in the cases."""


async def call(kvs: Kvs | AsyncKvs, step: Step) -> object:
    reply = start(kvs, step["name"], step)
    if isinstance(reply, AsyncIterator):
        reply = [it async for it in reply]
    elif inspect.isawaitable(reply):
        reply = await reply
    return RESULTS[step["call"]](reply) if step["call"] in RESULTS else reply


def expand(value: Any, variables: dict[str, Any]) -> Any:
    """Replaces the placeholders."""
    if isinstance(value, str):
        return variables.get(value, value.replace("$case", variables["$case"]))
    if isinstance(value, list):
        return [expand(it, variables) for it in value]
    if not isinstance(value, dict):
        return value
    fields = {name: expand(it, variables) for name, it in value.items()}
    if "$numbered" in fields:
        return [f"{fields['$numbered']}{n:04}" for n in range(fields["times"])]
    return fields["$repeat"] * fields["times"] if "$repeat" in fields else fields


def matches(actual: Any, expected: Any) -> bool:
    if isinstance(expected, dict):
        return isinstance(actual, dict) and all(matches(actual.get(it), expected[it]) for it in expected)
    if isinstance(expected, list):
        return (
            isinstance(actual, list) and len(actual) == len(expected) and all(map(matches, actual, expected))
        )
    return bool(actual == expected) and isinstance(actual, bool) == isinstance(expected, bool)


def describe(error: KvsError) -> dict[str, object]:
    kind = next(name for kind, name in KINDS.items() if isinstance(error, kind))
    fields = ("outcome", "retryable", "status", "code", "step", "found")
    return {"kind": kind, "message": str(error)} | {it: getattr(error, it, None) for it in fields}


async def run(flavour: type[Kvs | AsyncKvs], url: str, steps: list[Step], each: object) -> None:
    variables = {"$case": f"c{uuid.uuid4().hex}", **CONSTANTS}
    variables["$each"] = expand(each, variables)
    async with AsyncExitStack() as stack:

        async def connect(node: str, db: int = 0, password: str | None = PASSWORD, token: Any = None) -> Any:
            login: Any = (
                {"token": issue_token(TOKEN_KEY, db=db, **token)} if token else {"password": password}
            )
            kvs = flavour(node, db=db, timeout=120, verify=NO_TLS, **login)
            return stack.enter_context(kvs) if isinstance(kvs, Kvs) else await stack.enter_async_context(kvs)

        usual = await connect(url)
        for template in steps:
            step = expand({"name": "$case", **template}, variables)
            proxy = None
            if "faults" in step or "sends" in step:
                proxy = stack.enter_context(FaultProxy(url, step.get("faults", [])))
            actual: dict[str, object] = {"sends": proxy and proxy.requests}
            try:
                is_usual = not proxy and "client" not in step
                kvs = (
                    usual
                    if is_usual
                    else await connect(proxy.url if proxy else url, **step.get("client", {}))
                )
                actual["returns"] = await call(kvs, step)
            except KvsError as error:
                actual["fails"], variables["$key"] = describe(error), error.idempotency_key
            own = step.get("python", step)
            expected = {it: own[it] for it in ("returns", "sends") if it in own}
            expected["fails"] = own.get("fails") and {
                "outcome": "not_applied",
                "retryable": False,
                **own["fails"],
            }
            assert matches(actual, expected), f"{template}\ngave {actual}"


@pytest.mark.parametrize("flavour", [Kvs, AsyncKvs])
@pytest.mark.parametrize(("steps", "each"), RUNS)
def test_case(urls: list[str], flavour: type[Kvs | AsyncKvs], steps: list[Step], each: object) -> None:
    asyncio.run(run(flavour, urls[0], steps, each))
