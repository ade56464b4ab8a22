"""Waiting and concurrency with asyncio. The blocking client has a module with the same names, which uses threads."""

import asyncio
import inspect
from collections.abc import AsyncGenerator, AsyncIterable, Awaitable, Callable, Coroutine, Generator, Iterable
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, Protocol, TypeAlias, TypeVar, cast, runtime_checkable

from .._encoding import Data, to_bytes

_T = TypeVar("_T")
_cleanups: set[asyncio.Task[None]] = set()  # an event loop refers to its tasks only weakly

Canceled = asyncio.CancelledError
Event = asyncio.Event
Semaphore = asyncio.Semaphore
sleep = asyncio.sleep

MaybeAwaitable: TypeAlias = Awaitable[_T] | _T


def scope() -> object:
    """Return what a semaphore belongs to. A client needs new ones when that changes."""
    return asyncio.get_running_loop()


async def wait(event: Event, seconds: float) -> bool:
    """Wait for an event, and report whether it is set."""
    with suppress(TimeoutError):
        async with asyncio.timeout(seconds):
            await event.wait()
    return event.is_set()


class Background:
    """Runs a function in a task."""

    def __init__(self, function: Callable[[], Coroutine[Any, Any, object]]) -> None:
        self._task = asyncio.create_task(function())

    def is_running(self) -> bool:
        return not self._task.done() and self._task.get_loop().is_running()

    def abandon(self) -> None:
        """Say that the function's work is no longer needed."""
        if self.is_running():
            self._task.cancel()


async def run_to_end(cleanup: Callable[[], Coroutine[Any, Any, None]]) -> None:
    """Call a function that continues in the background if the caller is canceled."""
    task = asyncio.create_task(cleanup())
    _cleanups.add(task)
    task.add_done_callback(_cleanups.discard)
    await asyncio.shield(task)


async def result_of(result: MaybeAwaitable[_T]) -> _T:
    """Return the result of a user's function, which may be asynchronous."""
    return cast(_T, await result if inspect.isawaitable(result) else result)


class Opening(Coroutine[Any, Any, _T]):
    """A call that returns a context manager. Await it, or use it in `async with`."""

    def __init__(self, call: Coroutine[Any, Any, _T]) -> None:
        self._call = call

    async def __aenter__(self) -> _T:
        self._opened = cast(AbstractAsyncContextManager[_T], await self._call)
        return await self._opened.__aenter__()

    async def __aexit__(self, *exception: Any) -> None:
        await self._opened.__aexit__(*exception)

    def __await__(self) -> Generator[Any, None, _T]:
        return self._call.__await__()

    def send(self, value: Any) -> Any:
        return self._call.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._call.throw(*exception)

    def close(self) -> None:
        self._call.close()


def opening(call: Coroutine[Any, Any, _T]) -> Opening[_T]:
    return Opening(call)


@runtime_checkable
class Readable(Protocol):
    """A file that is open for reading in binary mode, or an asynchronous stream."""

    def read(self, size: int, /) -> bytes | Awaitable[bytes]:
        """Return up to size bytes, and none at the end."""


Source: TypeAlias = Readable | Iterable[Data] | AsyncIterable[Data]


async def chunks_of(source: Source, size: int) -> AsyncGenerator[bytes, None]:
    """Yield the chunks of a source. Other tasks run in between, even if it never waits."""
    if isinstance(source, Readable):
        while chunk := to_bytes(await result_of(source.read(size))):
            yield chunk
            await sleep(0)
    elif isinstance(source, AsyncIterable):
        async for item in source:
            yield to_bytes(item)
    else:
        for item in source:
            yield to_bytes(item)
            await sleep(0)
