"""What differs between asyncio and threads. Generating the synchronous client drops the prefix `Async`."""

import asyncio
import socket
import threading
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine, Iterable
from contextlib import suppress
from typing import IO, Any, TypeAlias, TypeVar

import httpx

T = TypeVar("T")

AsyncItems: TypeAlias = Iterable[T] | AsyncIterable[T]
Items: TypeAlias = Iterable[T]
AsyncCondition = asyncio.Condition
Condition = threading.Condition
AsyncSignal = asyncio.Event
Signal = threading.Event
AsyncTokenSource = Callable[[], Awaitable[str]]
TokenSource = Callable[[], str]


class AsyncWorker:
    """A background task, and the blocking operations of any task."""

    sleep = staticmethod(asyncio.sleep)

    def __init__(self, run: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self._task = asyncio.create_task(run())

    async def stop(self) -> None:
        """Cancels the task, and waits for it."""
        # httpx can swallow a cancellation that arrives while it connects.
        while self._task.cancel():
            await asyncio.wait([self._task], timeout=0.1)

    @staticmethod
    def reading(response: httpx.Response) -> None:
        """Does nothing, because cancelling a task interrupts its read."""

    @staticmethod
    async def read_file(file: IO[bytes], size: int) -> bytes:
        """Reads without blocking the event loop."""
        return await asyncio.to_thread(file.read, size)

    @staticmethod
    async def iterate(items: AsyncItems[T]) -> AsyncIterator[T]:
        """Iterates over either kind of iterable, and lets other tasks run after every 1,000 items."""
        if isinstance(items, AsyncIterable):
            async for item in items:
                yield item
        else:
            for count, item in enumerate(items, 1):
                yield item
                if count % 1000 == 0:
                    await asyncio.sleep(0)


class Cancelled(BaseException):
    """Unwinds the thread of a stopped worker."""


class Worker(threading.Thread):
    """A background thread, and the blocking operations of any thread."""

    def __init__(self, run: Callable[[], None]) -> None:
        super().__init__(target=run, name="kvs-live", daemon=True)
        self._cancelled = threading.Event()
        self._socket: socket.socket | None = None
        self.start()

    def run(self) -> None:
        """Runs until the work is done or stopped."""
        with suppress(Cancelled):
            super().run()

    def stop(self) -> None:
        """Interrupts the thread's stream or pause. Any other request first runs to its timeout."""
        self._cancelled.set()
        if self._socket:
            with suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)

    @staticmethod
    def reading(response: httpx.Response) -> None:
        """Registers the stream that the current thread is about to read, so that `stop` can interrupt it."""
        if isinstance(worker := threading.current_thread(), Worker):
            worker._socket = response.extensions["network_stream"].get_extra_info("socket")
            Worker.sleep(0)

    @staticmethod
    def sleep(seconds: float) -> None:
        """Pauses the current thread, and unwinds it if it is a stopped worker."""
        worker = threading.current_thread()
        if (worker._cancelled if isinstance(worker, Worker) else threading.Event()).wait(seconds):
            raise Cancelled

    @staticmethod
    def read_file(file: IO[bytes], size: int) -> bytes:
        """Reads from a file."""
        return file.read(size)

    @staticmethod
    def iterate(items: Items[T]) -> Iterable[T]:
        """Returns the items."""
        return items
