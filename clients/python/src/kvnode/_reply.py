"""Reads the body of a response."""

import builtins
import json
import threading
from collections.abc import Iterator
from http.client import HTTPResponse
from typing import TYPE_CHECKING, Any

from ._connection import Connection
from ._errors import KvnodeError

if TYPE_CHECKING:
    from ._endpoint import Endpoint

CHUNK_BYTES = 64 * 1024


class Reply:
    """A node's response. Reading it fails with UnavailableError if the node dies or freezes."""

    def __init__(self, response: HTTPResponse, connection: Connection, endpoint: "Endpoint") -> None:
        self.status = response.status
        self.headers = response.headers
        self._response = response
        self._connection = connection
        self._endpoint = endpoint
        self._body: builtins.bytes | None = None
        self._finished = threading.Lock()  # taken once, by whoever releases or closes the connection

    def __enter__(self) -> "Reply":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def chunks(self) -> Iterator[builtins.bytes]:
        """Yield the body as it arrives, and close it afterwards."""
        if self._body is not None:
            yield self._body
            return
        with self, self._endpoint.network_errors():
            while chunk := self._response.read1(CHUNK_BYTES):
                yield chunk
            if not self._response.will_close and self._finished.acquire(blocking=False):
                self._endpoint.release(self._connection)

    def lines(self) -> Iterator[Any]:
        """Yield each line of the body, parsed as JSON. An incomplete last line is dropped."""
        pending: list[builtins.bytes] = []
        for chunk in self.chunks():
            *ends, rest = chunk.split(b"\n")
            for end in ends:
                yield _parse(b"".join([*pending, end]))
                pending.clear()
            pending.append(rest)

    def bytes(self) -> builtins.bytes:
        """Return the whole body."""
        self._body = b"".join(self.chunks())
        return self._body

    def text(self) -> str:
        """Return the whole body as text."""
        return self.bytes().decode()

    def json(self) -> Any:
        """Return the whole body, parsed as JSON."""
        return _parse(self.bytes())

    def close(self) -> None:
        """Discard the rest of the body. Any thread may call this."""
        if self._finished.acquire(blocking=False):
            self._connection.close()


def _parse(body: bytes) -> Any:
    try:
        return json.loads(body)
    except ValueError as error:
        raise KvnodeError("bad_answer", "the response is not JSON: check the address") from error
