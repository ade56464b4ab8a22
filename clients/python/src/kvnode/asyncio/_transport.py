"""Failover and retries.

A request goes to the address that worked last. A write sent to a frozen node cannot be taken back, so a
node that has not responded recently must pass a health check first.

A request is repeated at the next address if it certainly changed nothing, or if it is idempotent. Once an
attempt may have been applied, only a definitive response settles the outcome: "no_quorum" from a second
node says nothing about what the first one did.

A limited number of attempts are in flight, and the others wait. An attempt chooses its address when its turn
has come, so the failure of a node affects only those that were in flight.

Each attempt asks for the current access token. If a node refuses it, nothing was written, and the attempt is
made once more, provided that the token has changed meanwhile. All attempts at a write are by the same end user.

The writes of Table.modify and Table.save have rules of their own; see _EditCall and _SaveCall.
"""

import math
import random
import time
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import NoReturn, TypeAlias

from .._errors import (
    AMBIGUOUS_CODES, CommittedError, KvnodeError, StaleContextError, UnavailableError, UnconfirmedSaveError,
    outcome_unknown, unconfirmed_save,
)
from .._patch import make_patch
from .._recent_saves import RecentSaves
from .._remembered import Remembered
from .._request import Request
from .._save import SaveKey
from ._connection import Connection
from ._endpoint import Endpoint
from ._limit import Limit
from ._login import Login, require_same_user
from ._reply import Reply
from ._runtime import sleep

IsStrong: TypeAlias = Callable[[], Awaitable[bool]]
"""Asks whether a table is strong, and so applies the attempts of a write with an idempotency key once."""

_DEFINITIVE_CODES = {"conflict", "duplicate", "not_found", "not_number", "refused", "trapped"}
_MAX_UNCONFIRMED_SAVES = 1000


class Transport:
    """Sends each request to one of a client's addresses. It is safe for concurrent use."""

    def __init__(
        self, endpoints: list[Endpoint], login: Login, retry_timeout: float, timeout: float | None,
        max_in_flight: int,
    ) -> None:
        if not endpoints:
            raise ValueError("a client needs an address")
        if timeout is not None and timeout <= 0:
            raise ValueError("timeout must be positive, or None for no limit")
        self._endpoints = endpoints  # starts with the one in use; replaced but never modified
        self.login = login
        self._retry_timeout = retry_timeout
        self._timeout = timeout
        self._in_flight = Limit(max_in_flight)
        self.remembered = Remembered()
        self.saves = RecentSaves()
        # The idempotency keys and authors of the latest unconfirmed saves.
        self._authors: deque[tuple[str, str | None]] = deque(maxlen=_MAX_UNCONFIRMED_SAVES)

    @property
    def current(self) -> Endpoint:
        return self._endpoints[0]

    def skip(self, endpoint: Endpoint) -> None:
        """Move on to the next address, unless another request has done so already."""
        endpoint.mark_failed()
        first, *others = self._endpoints
        if endpoint is first:
            self._endpoints = [*others, first]

    def close(self) -> None:
        for endpoint in self._endpoints:
            endpoint.close()

    async def send(
        self, request: Request, is_strong: IsStrong | None = None, chunks: AsyncIterator[bytes] | None = None,
    ) -> Reply:
        """Send a request. Chunks replace its body, and can be read only once."""
        return await self._run(_Call(self._prepare(request), self._retry_timeout, is_strong, chunks))

    async def send_edit(self, request: Request, base: bytes | None) -> Reply:
        """Send a put or delete with a context and an idempotency key. `base` is the value that was read, if any."""
        return await self._run(_EditCall(self._prepare(request), self._retry_timeout, base))

    async def send_save(self, request: Request, base: bytes | None, key: SaveKey) -> Reply:
        """Send the put of a save. `base` is the value that was read, if any, and `key` is in the request."""
        call = _SaveCall(self._prepare(request), self._retry_timeout, base, key)
        if not key.is_new:
            call.author = dict(self._authors.copy()).get(key.text)
        try:
            return await self._run(call)
        except UnconfirmedSaveError:
            if key.is_new:  # another user may choose the same key as the caller
                self._authors.append((key.text, call.author))
            raise

    def _prepare(self, request: Request) -> Request:
        request.timeout = request.timeout or self._timeout
        if request.timeout:
            request.timeout += request.wait_seconds
        return request

    async def _run(self, call: "_Call") -> Reply:
        while True:
            tried: list[Endpoint] = []
            while len(tried) < len(self._endpoints):
                try:
                    return await self._attempt(call, tried)
                except KvnodeError as error:
                    await call.fail_unless_repeatable(error)
                    last = error
            await call.back_off(last)

    async def _attempt(self, call: "_Call", tried: list[Endpoint]) -> Reply:
        """Try the first address that is not in the list, and add it."""
        since = time.monotonic()
        if not call.is_limited:
            return await self._attempt_now(call, tried, since)
        async with self._in_flight.semaphore:
            call.extend_deadline(time.monotonic() - since)
            return await self._attempt_now(call, tried, since)

    async def _attempt_now(self, call: "_Call", tried: list[Endpoint], since: float) -> Reply:
        if (current := self.current).should_be_skipped:
            self.skip(current)
        endpoint = next(endpoint for endpoint in self._endpoints if endpoint not in tried)
        tried.append(endpoint)
        try:
            if call.is_urgent:
                return await call.attempt_with(self.login, endpoint, since)
            with endpoint.probing_if_canceled():
                return await call.attempt_with(self.login, endpoint, since)
        except KvnodeError as error:
            if call.blames_node(error):
                self.skip(endpoint)
            raise


class _Call:
    """One request, and what is known about its attempts."""

    def __init__(
        self, request: Request, retry_timeout: float,
        is_strong: IsStrong | None = None, chunks: AsyncIterator[bytes] | None = None,
    ) -> None:
        self.is_urgent = request.is_urgent
        may_take_long = request.stream or request.waits_for_job or request.wait_seconds or chunks
        self.is_limited = not (may_take_long or request.is_urgent)
        self.author: str | None = None  # the Authorization header of the first attempt
        self._request = request
        self._retry_timeout = retry_timeout
        self._is_strong = is_strong if request.headers.get("Idempotency-Key") else None
        self._is_known_idempotent = request.is_idempotent
        self._chunks = chunks
        self._deadline = math.inf
        self._rounds = 0
        self._is_body_spent = False
        self._ambiguous: KvnodeError | None = None  # the error of an attempt that may have been applied

    def extend_deadline(self, seconds: float) -> None:
        self._deadline += seconds

    async def attempt_with(self, login: Login, endpoint: Endpoint, since: float) -> Reply:
        """Make an attempt with the current login, and another if that is refused and has changed."""
        await self._update_login(login)
        try:
            return await self.attempt(endpoint, since)
        except KvnodeError as error:
            if error.code != "unauthenticated" or self._is_body_spent or not await self._update_login(login):
                raise
        return await self.attempt(endpoint, since)

    async def _update_login(self, login: Login) -> bool:
        """Set the Authorization header, and report whether it has changed."""
        if self._request.has_own_login:
            return False
        headers = self._request.headers
        previous, current = headers.get("Authorization"), await login.header()
        self.author = self.author or current
        if not self._request.read_only:
            require_same_user(self.author, current)
        headers["Authorization"] = current
        return current != previous

    async def attempt(self, endpoint: Endpoint, since: float) -> Reply:
        """Send the request once. It has been waiting for its turn since that time."""
        request = self._request
        endpoint.raise_if_probe_failed(since)
        if not request.read_only and not request.is_urgent:
            await endpoint.probe(since)
        connection = await endpoint.connect(request)
        self._is_body_spent = self._chunks is not None
        try:
            reply = await self._send(endpoint, connection)
            if not request.stream:
                await reply.bytes()
            return reply
        except KvnodeError as error:
            if not request.read_only and error.code in AMBIGUOUS_CODES:
                self._ambiguous = error
            raise

    def blames_node(self, error: KvnodeError) -> bool:
        """Whether later requests should prefer another address."""
        if error.details.get("lacks_token"):
            return False
        return isinstance(error, UnavailableError) or error.code in AMBIGUOUS_CODES

    async def fail_unless_repeatable(self, error: KvnodeError) -> None:
        self._deadline = min(self._deadline, time.monotonic() + self._retry_timeout)
        if not await self._is_repeatable(error):
            await self._fail(error)

    async def back_off(self, last: KvnodeError) -> None:
        """Wait after all addresses have failed, or raise if no time is left."""
        self._rounds += 1
        retry_after = last.headers.get("Retry-After", "")
        delay = max(int(retry_after) if retry_after.isdecimal() else 0, backoff(self._rounds))
        if time.monotonic() + delay >= self._deadline:
            await self._fail(last)
        await sleep(delay)

    async def _is_repeatable(self, error: KvnodeError) -> bool:
        if error.details.get("lacks_token"):  # another node would not help
            return False
        is_temporary = isinstance(error, UnavailableError) or error.code == "outcome_unknown"
        if not is_temporary or self._is_body_spent or self._request.is_urgent or self._request.is_canceled():
            return False
        return not self._ambiguous or await self._is_idempotent()

    async def _is_idempotent(self) -> bool:
        if is_strong := self._is_strong:
            start, self._is_strong = time.monotonic(), None
            self._is_known_idempotent = await is_strong()
            self.extend_deadline(time.monotonic() - start)  # that request has waited for its turn too
        return self._is_known_idempotent

    async def _send(self, endpoint: Endpoint, connection: Connection) -> Reply:
        return await endpoint.send(connection, self._request, self._chunks)

    async def _fail(self, last: KvnodeError) -> NoReturn:
        if last.code == "not_acknowledged" and await self._is_idempotent():  # so the table is strong
            raise CommittedError(last.code, last.message, last.status, last.headers, last.details) from None
        if self._ambiguous and last.code not in _DEFINITIVE_CODES:
            raise outcome_unknown(self._ambiguous) from last
        raise last


class _EditCall(_Call):
    """A write that must count exactly once.

    A large value is sent as a patch against the base. A node that refuses that has written nothing, and gets the whole.

    After "stale_context" it is sent again with its base. After an attempt that may have been applied, it is
    repeated with Kvnode-Retry, which a node refuses unless it can tell whether it has that attempt. No refusal
    then shows that nothing was written, so none is passed on: the caller would read again, and edit twice.
    """

    def __init__(self, request: Request, retry_timeout: float, base: bytes | None) -> None:
        super().__init__(request, retry_timeout)
        self._base, self._value = base, request.body
        if base and request.body and (patch := make_patch(base, request.body)):
            request.query["patch"], request.body = True, patch
        self._stale: StaleContextError | None = None  # the error after which the base was added
        self._first_sent: tuple[float, float] | None = None

    async def attempt(self, endpoint: Endpoint, since: float) -> Reply:
        try:
            return await self._attempt_or_send_whole(endpoint, since)
        except StaleContextError as error:
            if self._stale or self._base is None:
                raise
            self._stale = error
            self._request.headers["Kvnode-Base-Length"] = str(len(self._base))
            self._replace_body(self._base + (self._value or b""))
        return await super().attempt(endpoint, since)

    async def _attempt_or_send_whole(self, endpoint: Endpoint, since: float) -> Reply:
        try:
            return await super().attempt(endpoint, since)
        except KvnodeError as error:
            if "patch" not in self._request.query or error.code != "bad_patch":
                raise
            self._replace_body(self._value)
        return await super().attempt(endpoint, since)

    def _replace_body(self, body: bytes | None) -> None:
        self._request.query.pop("patch", None)
        self._request.body = body

    async def _is_repeatable(self, error: KvnodeError) -> bool:
        return error.code != "conflict" if self._ambiguous else await super()._is_repeatable(error)

    async def _send(self, endpoint: Endpoint, connection: Connection) -> Reply:
        self._mark_attempt()
        return await super()._send(endpoint, connection)

    def _mark_attempt(self) -> None:
        """Set the headers that tell the node about earlier attempts."""
        self._first_sent = self._first_sent or _read_clocks()
        if self._ambiguous:
            self._request.headers["Kvnode-Retry"] = str(_seconds_since(self._first_sent))

    async def _fail(self, last: KvnodeError) -> NoReturn:
        if self._ambiguous:
            raise outcome_unknown(self._ambiguous, "not_acknowledged") from last
        raise self._stale or last


class _SaveCall(_EditCall):
    """An edit of a read of any age. It follows kv.Save in Go.

    Its caller cannot read again, so it moves on to the next address if a node lacks the version that was read.
    While its idempotency key is new and no attempt is in doubt, it is marked as the first attempt, which a node
    applies even if it has forgotten the keys of earlier writes.
    """

    def __init__(self, request: Request, retry_timeout: float, base: bytes | None, key: SaveKey) -> None:
        super().__init__(request, retry_timeout, base)
        self._key = key
        self._first_sent = None if key.age is None else _read_clocks(key.age)
        self._refusal: KvnodeError | None = None  # the error that says most about why nothing was written

    def blames_node(self, error: KvnodeError) -> bool:
        return super().blames_node(error) or error.code == "stale_context"

    async def fail_unless_repeatable(self, error: KvnodeError) -> None:
        # Any response says more than none.
        if not self._refusal or self._refusal.code == "unreachable" or error.code != "unreachable":
            self._refusal = error
        await super().fail_unless_repeatable(error)

    async def _is_repeatable(self, error: KvnodeError) -> bool:
        return self.blames_node(error)

    async def _send(self, endpoint: Endpoint, connection: Connection) -> Reply:
        reply = await super()._send(endpoint, connection)
        await reply.json()  # without the new context, the save has to be repeated
        return reply

    def _mark_attempt(self) -> None:
        is_first = self._key.is_new and not self._ambiguous
        self._request.headers["Kvnode-Save"] = "first" if is_first else "true"
        if is_first:
            self._first_sent = _read_clocks()
        elif self._first_sent:
            self._request.headers["Kvnode-Retry"] = str(_seconds_since(self._first_sent))

    async def _fail(self, last: KvnodeError) -> NoReturn:
        if self._ambiguous:
            raise unconfirmed_save(self._key.text, self._ambiguous, last) from last
        raise self._refusal or last


def _read_clocks(seconds_ago: float = 0) -> tuple[float, float]:
    """Read both clocks: the monotonic one may stop while the machine sleeps, and the wall clock may be set back."""
    return time.monotonic() - seconds_ago, time.time() - seconds_ago


def _seconds_since(start: tuple[float, float]) -> int:
    return math.ceil(max(now - then for now, then in zip(_read_clocks(), start)))


def backoff(attempt: int) -> float:
    """Return a random delay in seconds, whose bound doubles with each attempt up to a second."""
    return random.uniform(0, min(10 << attempt, 1000) / 1000)
