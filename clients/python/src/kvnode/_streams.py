"""Downloads and uploads that hold one chunk of a value at a time."""

from collections.abc import Generator, Iterable, Iterator
from typing import Protocol, runtime_checkable

from ._encoding import Data, to_bytes
from ._errors import ConflictError, KvnodeError, UnavailableError
from ._reply import CHUNK_BYTES, Reply
from ._request import Request
from ._transport import Transport

_REPLACED = "the value was replaced while it was being read: read it again"


@runtime_checkable
class Readable(Protocol):
    """A file that is open for reading in binary mode."""

    def read(self, size: int, /) -> bytes:
        """Return up to size bytes, and none at the end."""


class _SourceError(Exception):
    """Keeps an OSError of an upload's source from being taken for a network error."""

    def __init__(self, error: Exception) -> None:
        self.error = error


def download(transport: Transport, request: Request) -> Generator[bytes, None, None]:
    """Yield a value, and resume it for as long as each response brings some bytes."""
    offset, identity = 0, None
    while True:
        with _open_at(transport, request, offset) as reply:
            start, endpoint = offset, transport.current
            identity = identity or _identify(reply)
            if _identify(reply) != identity:
                raise ConflictError("conflict", _REPLACED)
            try:
                for chunk in _chunks_from(reply, offset):
                    offset += len(chunk)
                    yield chunk
                return
            except UnavailableError:
                if offset == start or not identity:
                    raise
                transport.skip(endpoint)


def _open_at(transport: Transport, request: Request, offset: int) -> Reply:
    request.stream = True
    request.headers["Range"] = f"bytes={offset}-" if offset else None
    try:
        return transport.send(request)
    except KvnodeError as error:
        if offset and (error.status == 416 or error.code == "not_found"):
            raise ConflictError("conflict", _REPLACED) from error
        raise


def _identify(reply: Reply) -> str | None:
    """Return a text that changes when the value does."""
    if reply.headers["Content-Type"] != "application/octet-stream":
        raise KvnodeError("unsupported", "the response is not a single value: read a bag with get")
    return reply.headers.get("Kvnode-Content") or reply.headers.get("ETag")


def _chunks_from(reply: Reply, offset: int) -> Iterator[bytes]:
    """Skip what was read before, since only content tables support Range."""
    skip = 0 if reply.status == 206 else offset
    for chunk in reply.chunks():
        if skip < len(chunk):
            yield chunk[skip:]
        skip = max(skip - len(chunk), 0)


def upload(transport: Transport, request: Request, source: Readable | Iterable[Data]) -> Reply:
    """Send the source as the body. A failure of the source is raised as it is."""
    request.body = _read_source(source)
    try:
        return transport.send(request)
    except _SourceError as wrapper:
        error = wrapper.error
    raise error


def _read_source(source: Readable | Iterable[Data]) -> Iterator[bytes]:
    try:
        if isinstance(source, Readable):
            while chunk := to_bytes(source.read(CHUNK_BYTES)):
                yield chunk
        else:
            yield from map(to_bytes, source)
    except Exception as error:
        raise _SourceError(error) from error
