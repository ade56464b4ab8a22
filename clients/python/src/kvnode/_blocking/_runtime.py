"""Waiting and concurrency with threads. The asyncio client has a module with the same names."""

import os
import threading
import time
from collections.abc import Callable, Generator, Iterable
from typing import Protocol, TypeAlias, TypeVar, runtime_checkable

from .._encoding import Data, to_bytes

_T = TypeVar("_T")

Event = threading.Event
Semaphore = threading.Semaphore
sleep = time.sleep


class Canceled(BaseException):
    """Never raised, because a thread cannot be canceled."""


def scope() -> object:
    """Return what a semaphore belongs to. A forked child lacks the threads that would release those of its parent."""
    return os.getpid()


def wait(event: Event, seconds: float) -> bool:
    """Wait for an event, and report whether it is set."""
    return event.wait(min(seconds, threading.TIMEOUT_MAX))


class Background:
    """Runs a function in a thread, which does not keep the process from exiting."""

    def __init__(self, function: Callable[[], object]) -> None:
        self._thread = threading.Thread(target=function, name="kvnode", daemon=True)
        self._thread.start()

    def is_running(self) -> bool:
        return self._thread.is_alive()

    def abandon(self) -> None:
        """Say that the function's work is no longer needed. A thread has to end by itself."""


def run_to_end(cleanup: Callable[[], None]) -> None:
    cleanup()


def result_of(result: _T) -> _T:
    return result


def opening(opened: _T) -> _T:
    return opened


@runtime_checkable
class Readable(Protocol):
    """A file that is open for reading in binary mode."""

    def read(self, size: int, /) -> bytes:
        """Return up to size bytes, and none at the end."""


Source: TypeAlias = Readable | Iterable[Data]


def chunks_of(source: Source, size: int) -> Generator[bytes, None, None]:
    if isinstance(source, Readable):
        while chunk := to_bytes(source.read(size)):
            yield chunk
    else:
        yield from map(to_bytes, source)
