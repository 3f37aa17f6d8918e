"""Sends steps to a node."""

from collections.abc import Sequence
from typing import Any, TypeVar

import httpx

from .._step import Step
from .._wire import decode
from ..errors import KvsError
from .transport import AsyncTransport

T = TypeVar("T")

PATH = "/transactions"
STEPS_MAX = 256


async def run_steps(transport: AsyncTransport, steps: Sequence[Step[T]], key: str | None = None) -> list[T]:
    """Runs the steps atomically."""

    def results(reply: dict[str, Any]) -> list[T]:
        return [step.decode(result) for step, result in zip(steps, reply["results"], strict=True)]

    def committed(response: httpx.Response) -> list[T]:
        try:
            return results(decode(response))
        except KvsError as error:
            # A result that can't be decoded must not claim that nothing has changed.
            error.outcome = "unknown"
            raise

    body = {"steps": [{step.operation: step.arguments} for step in steps]}
    # Send the transaction to the owner of the first board that it writes: a board is the likeliest hot key.
    homes = [step for step in steps if step.operation in ("submit", "remove_score")] or steps
    name = homes[0].arguments.get("key") if homes else None
    if all(step.operation in ("get", "check") for step in steps):
        return results(await transport.get(dict[str, Any], PATH, json=body, name=name))
    return await transport.write(list[T], "POST", PATH, key, json=body, parse=committed, name=name)


async def run_step(transport: AsyncTransport, step: Step[T], key: str | None = None) -> T:
    """Runs one step."""
    [result] = await run_steps(transport, [step], key)
    return result
