"""Downloads and uploads that hold one chunk of a value at a time."""

from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing

from .._errors import ConflictError, KvnodeError, UnavailableError
from .._request import Request
from ._reply import Reply
from ._runtime import Source, chunks_of
from ._transport import IsStrong, Transport

_CHUNK_BYTES = 64 * 1024
_REPLACED = "the value was replaced while it was being read: read it again"


class _SourceError(Exception):
    """Keeps an OSError of an upload's source from being taken for a network error."""

    def __init__(self, error: Exception) -> None:
        self.error = error


async def download(transport: Transport, request: Request) -> AsyncGenerator[bytes, None]:
    """Yield a value, and resume it for as long as each response brings some bytes."""
    offset, identity = 0, None
    while True:
        async with await _open_at(transport, request, offset) as reply:
            start, endpoint = offset, transport.current
            identity = identity or _identify(reply)
            if _identify(reply) != identity:
                raise ConflictError("conflict", _REPLACED)
            try:
                async for chunk in _chunks_from(reply, offset):
                    offset += len(chunk)
                    yield chunk
                return
            except UnavailableError:
                if offset == start or not identity:
                    raise
                transport.skip(endpoint)


async def _open_at(transport: Transport, request: Request, offset: int) -> Reply:
    request.stream = True
    request.headers["Range"] = f"bytes={offset}-" if offset else None
    try:
        return await transport.send(request)
    except KvnodeError as error:
        if offset and (error.status == 416 or error.code == "not_found"):
            raise ConflictError("conflict", _REPLACED) from error
        raise


def _identify(reply: Reply) -> str | None:
    """Return a text that changes when the value does."""
    if reply.headers["Content-Type"] != "application/octet-stream":
        raise KvnodeError("unsupported", "the response is not a single value: read a bag with get")
    return reply.headers.get("Kvnode-Content") or reply.headers.get("ETag")


async def _chunks_from(reply: Reply, offset: int) -> AsyncIterator[bytes]:
    """Skip what was read before, since only content tables support Range."""
    skip = 0 if reply.status == 206 else offset
    async for chunk in reply.chunks():
        if skip < len(chunk):
            yield chunk[skip:]
        skip = max(skip - len(chunk), 0)


async def upload(transport: Transport, request: Request, source: Source, is_strong: IsStrong) -> Reply:
    """Send the source as the body. A failure of the source is raised as it is."""
    try:
        async with aclosing(_read_source(source)) as chunks:
            return await transport.send(request, is_strong, chunks)
    except _SourceError as wrapper:
        error = wrapper.error
    raise error


async def _read_source(source: Source) -> AsyncGenerator[bytes, None]:
    try:
        async for chunk in chunks_of(source, _CHUNK_BYTES):
            yield chunk
    except Exception as error:
        raise _SourceError(error) from error
