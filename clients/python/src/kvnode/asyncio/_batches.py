"""Splits lists that are too large for one request."""

from collections.abc import Awaitable, Callable, Iterator, Sequence

from .._errors import KvnodeError, OutcomeUnknownError, PartialWriteError

MAX_BATCH = 10_000  # the entries or keys of one request
MAX_WRITE_BYTES = 48 << 20  # in base64, that is the 64 MiB of the largest request

# A part fits into the memory of the smallest node, beside those of other clients.
_PART_ITEMS = 1000
_PART_BYTES = 2 << 20

_TOO_LARGE_CODES = ("request_too_large", "txn_too_large")


async def _always() -> bool:
    return True


async def send_in_parts(
    sizes: Sequence[int], send: Callable[[int, int], Awaitable[None]], *,
    try_whole: bool, may_split: Callable[[], Awaitable[bool]] = _always, is_keyed: bool = False,
) -> None:
    """Call send(start, end) for all items of these sizes at once or, if they are too many, for each part in order.

    With an idempotency key, only the list decides. A node that refuses it now may have applied it before, and would
    apply the parts again, since they have other keys.
    """
    parts = list(_parts(sizes))
    if try_whole or len(parts) <= 1 or not await may_split():
        try:
            await send(0, len(sizes))
            return
        except KvnodeError as error:
            if is_keyed or error.code not in _TOO_LARGE_CODES or len(parts) <= 1 or not await may_split():
                raise
    for start, end in parts:
        await send(start, end)


def partial_write(cause: KvnodeError, start: int, end: int) -> PartialWriteError:
    """Return the error for a part that has failed after earlier ones were written."""
    uncertain = end - start if isinstance(cause, OutcomeUnknownError) else 0
    message = f"the first {start} pairs were written, and then a part failed: {cause}"
    details = cause.details | {"written": start, "uncertain": uncertain}
    return PartialWriteError(cause.code, message, cause.status, cause.headers, details)


def _parts(sizes: Sequence[int]) -> Iterator[tuple[int, int]]:
    start, total = 0, 0
    for index, size in enumerate(sizes):
        if index > start and (index - start == _PART_ITEMS or total + size > _PART_BYTES):
            yield start, index
            start, total = index, 0
        total += size
    yield start, len(sizes)
