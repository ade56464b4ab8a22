"""An HTTP connection that can keep waiting after a timeout, which cannot tell a frozen node from a slow request."""

import ssl
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from typing import TypeAlias, TypeVar

from .._http import Response, format_chunk, format_request
from .._request import Request
from ._socket import Socket

_T = TypeVar("_T")

OnSilence: TypeAlias = Callable[[float], Awaitable[None]]
"""Gets the time since which the node is silent. It raises to give up."""


class Connection:
    """Carries one request at a time."""

    def __init__(self, socket: Socket, host: str, path_prefix: str) -> None:
        self.socket = socket
        self._host = host
        self._path_prefix = path_prefix
        self._silence: tuple[float, float] | None = None  # its start, and when to report it; outlasts a canceled read

    def __del__(self) -> None:
        self.socket.discard()

    async def exchange(
        self, request: Request, chunks: AsyncIterator[bytes] | None, interval: float, on_silence: OnSilence,
    ) -> Response:
        """Send a request, with any chunks as its body, and return when the response's headers have arrived.

        Now and while the body is read, on_silence is called after each interval without progress.
        """
        self._interval, self._on_silence = interval, on_silence
        # A node that refuses a body early closes the connection, but its response says why.
        with suppress(ConnectionError, ssl.SSLError):
            for part in format_request(request, self._host, self._path_prefix, chunks is not None):
                await self._send(part)
            if chunks is not None:
                await self._send_chunks(chunks)
        response = Response(request.method)
        while not response.status:
            response.feed(await self._wait(self.socket.receive))
        return response

    async def read(self, response: Response) -> bytes:
        """Return the next part of the body, or nothing at its end."""
        while not (part := response.take_body()) and not response.is_complete:
            response.feed(await self._wait(self.socket.receive))
        return part

    async def _send_chunks(self, chunks: AsyncIterator[bytes]) -> None:
        async for chunk in chunks:
            if chunk:
                await self._send(format_chunk(chunk))
        await self._send(format_chunk(b""))

    async def _send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[await self._wait(lambda timeout: self.socket.send(rest, timeout)):]

    async def _wait(self, operation: Callable[[float], Awaitable[_T]]) -> _T:
        while True:
            now = time.monotonic()
            start, deadline = self._silence = self._silence or (now, now + self._interval)
            with suppress(TimeoutError):
                result = await operation(deadline - now)
                self._silence = None
                return result
            await self._on_silence(start)
            self._silence = start, time.monotonic() + self._interval
