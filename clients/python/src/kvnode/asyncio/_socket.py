"""A socket of the event loop. The blocking client has a module with the same interface."""

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import cast

_BUFFER_BYTES = 64 * 1024


async def dial(host: str, port: int, tls: ssl.SSLContext | None, timeout: float) -> "Socket":
    try:
        async with asyncio.timeout(timeout):
            _, connected = await asyncio.get_running_loop().create_connection(Socket, host, port, ssl=tls)
    except TimeoutError:
        raise TimeoutError("timed out") from None
    return connected


class Socket(asyncio.Protocol):
    """A call that is canceled, or raises TimeoutError, has sent or taken nothing.

    Unlike asyncio's streams, it keeps what it has received after a write fails. That may be a node's refusal.
    """

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._received = bytearray()
        self._is_writable = True
        self._is_closed = False
        self._error: Exception | None = None
        self._waiter: asyncio.Future[None] | None = None

    async def send(self, data: memoryview, timeout: float) -> int:
        """Send the start of the data, and return its size."""
        await self._wait(lambda: self._is_writable, timeout)
        if self._is_closed or self._transport.is_closing():
            raise BrokenPipeError("the connection was closed")
        part = bytes(data[:_BUFFER_BYTES])
        self._transport.write(part)
        return len(part)

    async def receive(self, timeout: float) -> bytes:
        """Return some bytes, or none at the end."""
        await self._wait(lambda: bool(self._received), timeout)
        if self._error and not self._received:
            raise self._error
        data = bytes(self._received)
        self._received.clear()
        if not self._is_closed:
            self._transport.resume_reading()
        return data

    def is_reusable(self) -> bool:
        """Report whether an idle socket is still open, and has nothing to read."""
        if self._is_closed or self._received or self._loop is not asyncio.get_running_loop():
            return False
        try:  # the loop may not have polled the socket since the node closed it
            with self._transport.get_extra_info("socket").dup() as duplicate:
                duplicate.setblocking(False)
                duplicate.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    def close(self) -> None:
        """Close the socket, and end a call that waits for it."""
        if not self._is_closed:
            self.connection_lost(ConnectionAbortedError("the connection was closed"))
            self._transport.abort()

    def discard(self) -> None:
        """Close a socket that nothing uses, from any thread."""
        if not self._is_closed:
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self.close)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)

    def data_received(self, data: bytes) -> None:
        self._received += data
        if len(self._received) >= _BUFFER_BYTES:
            self._transport.pause_reading()
        self._wake()

    def connection_lost(self, error: Exception | None) -> None:
        self._is_closed, self._error = True, self._error or error
        self._wake()

    def pause_writing(self) -> None:
        self._is_writable = False

    def resume_writing(self) -> None:
        self._is_writable = True
        self._wake()

    def _wake(self) -> None:
        if self._waiter and not self._waiter.done():
            self._waiter.set_result(None)

    async def _wait(self, is_ready: Callable[[], bool], timeout: float) -> None:
        """Look again after the timeout, so that a busy loop does not make the node seem silent."""
        if self._waiter:
            raise RuntimeError("another task is already reading this response")
        deadline = self._loop.time() + timeout
        has_waited = False
        while not is_ready() and not self._is_closed:
            if has_waited and self._loop.time() >= deadline:
                raise TimeoutError("timed out")
            timer = self._loop.call_at(deadline, self._wake)
            self._waiter, has_waited = self._loop.create_future(), True
            try:
                await self._waiter
            finally:
                self._waiter = None
                timer.cancel()
