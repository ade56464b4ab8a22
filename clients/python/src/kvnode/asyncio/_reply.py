"""Reads the body of a response."""

import builtins
import json
import threading
from collections import deque
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any

from .._errors import KvnodeError
from .._http import Response
from ._connection import Connection

if TYPE_CHECKING:
    from ._endpoint import Endpoint


class Reply:
    """A node's response. Reading it fails with UnavailableError if the node dies or freezes."""

    def __init__(self, response: Response, connection: Connection, endpoint: "Endpoint") -> None:
        self.status = response.status
        self.headers = response.headers
        self._response = response
        self._connection = connection
        self._endpoint = endpoint
        self._body: builtins.bytes | None = None
        self._finished = threading.Lock()  # taken once, by whoever releases or closes the connection

    async def __aenter__(self) -> "Reply":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    async def chunks(self) -> AsyncIterator[builtins.bytes]:
        """Yield the body as it arrives, and close it afterwards."""
        if self._body is not None:
            yield self._body
            return
        async with self:
            while chunk := await self._read():
                yield chunk

    async def lines(self) -> AsyncIterator[Any]:
        """Yield each line of the body, parsed as JSON. An incomplete last line is dropped."""
        lines = Lines(self)
        async with self:
            while (line := await lines.read()) is not None:
                yield parse(line)

    async def bytes(self) -> builtins.bytes:
        """Return the whole body."""
        self._body = b"".join([chunk async for chunk in self.chunks()])
        return self._body

    async def text(self) -> str:
        """Return the whole body as text."""
        return (await self.bytes()).decode()

    async def json(self) -> Any:
        """Return the whole body, parsed as JSON."""
        return parse(await self.bytes())

    async def close(self) -> None:
        """Discard the rest of the body. This may be called while the body is being read."""
        if self._finished.acquire(blocking=False):
            self._connection.socket.close()

    async def _read(self) -> builtins.bytes:
        with self._endpoint.network_errors():
            chunk = await self._connection.read(self._response)
        if not chunk and not self._response.will_close and self._finished.acquire(blocking=False):
            self._endpoint.release(self._connection)
        return chunk


class Lines:
    """Splits a body into lines. Unlike a generator, it can continue after a canceled read."""

    def __init__(self, reply: Reply) -> None:
        self._reply = reply
        self._complete = deque((reply._body or b"").split(b"\n")[:-1])
        self._partial: list[bytes] = []

    async def read(self) -> bytes | None:
        """Return the next complete line, or None at the end."""
        while not self._complete:
            if not (chunk := await self._reply._read()):
                return None
            *ends, rest = chunk.split(b"\n")
            for end in ends:
                self._complete.append(b"".join([*self._partial, end]))
                self._partial.clear()
            self._partial.append(rest)
        return self._complete.popleft()


def parse(body: bytes) -> Any:
    try:
        return json.loads(body)
    except ValueError as error:
        raise KvnodeError("bad_answer", "the response is not JSON: check the address") from error
