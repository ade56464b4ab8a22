"""The connections to one address, and the health of the node there.

Requests share health checks. One runs at a time, a response to any request counts as a passed one for the probe
interval, and a failed one fails all requests that were waiting for the node at that time.
"""

import errno
import math
import ssl
import time
from collections import deque
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPException

from .._addresses import parse_address
from .._errors import KvnodeError, UnavailableError, node_error, proxy_error
from .._request import Request
from ._connection import Connection
from ._limit import Limit
from ._reply import Reply
from ._runtime import Background, Canceled
from ._socket import dial

_PROBE_TIMEOUT_INTERVALS = 5
# An older connection may have been dropped by a firewall, or be about to be closed by the other side.
_MAX_IDLE_SECONDS = 4


class Endpoint:
    """Sends requests to one address. It is safe for concurrent use."""

    def __init__(self, address: str, tls: ssl.SSLContext | None, probe_interval: float, max_idle: int) -> None:
        if probe_interval <= 0:
            raise ValueError("probe_interval must be positive")
        self._url = parse_address(address, "https" if tls else "http")
        self._given_tls = tls
        self._tls = (tls or ssl.create_default_context()) if self._url.scheme == "https" else None
        self._port = self._url.port or (443 if self._tls else 80)
        self._probe_interval = probe_interval
        self._last_response = -math.inf
        self._probing = Limit(1)
        self._failed_probe: tuple[float, KvnodeError] | None = None  # with its end; cleared by any response
        self._was_canceled = False
        self._background_probe: Background | None = None
        self._idle: deque[tuple[Connection, float]] = deque(maxlen=max_idle)
        self.address = self._url.geturl()
        self.should_be_skipped = False  # a health check for which no request waited has found the node frozen

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle only the settings. Sockets, the default TLS context and clock readings belong to one process."""
        return Endpoint, (self.address, self._given_tls, self._probe_interval, self._idle.maxlen)

    @property
    def is_live(self) -> bool:
        """Whether the node has responded within the probe interval, and not failed since."""
        return time.monotonic() - self._last_response < self._probe_interval

    def mark_failed(self) -> None:
        self._last_response = -math.inf
        self.should_be_skipped = False

    async def connect(self, request: Request) -> Connection:
        """Return an idle connection or a new one."""
        with suppress(IndexError):
            while True:
                connection, expiry = self._idle.pop()
                if time.monotonic() < expiry and connection.socket.is_reusable():
                    return connection
                connection.socket.discard()
        timeout = _PROBE_TIMEOUT_INTERVALS * self._probe_interval
        if request.is_urgent:
            timeout = min(timeout, request.timeout or timeout)
        with self.network_errors():
            socket = await dial(self._url.hostname or "", self._port, self._tls, timeout)
        return Connection(socket, self._url.netloc, self._url.path)

    def release(self, connection: Connection) -> None:
        self._idle.append((connection, time.monotonic() + _MAX_IDLE_SECONDS))

    def close(self) -> None:
        if self._background_probe:
            self._background_probe.abandon()
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].socket.discard()

    async def send(self, connection: Connection, request: Request, chunks: AsyncIterator[bytes] | None) -> Reply:
        """Send a request once, and raise unless the response is a success."""
        reply = await self._exchange(connection, request, chunks)
        if reply.status < 300 or reply.status == 304:
            return reply
        await reply.bytes()
        raise await self._error_of(reply)

    async def probe(self, since: float) -> None:
        """Raise unless the node is live or passes a health check. The caller has been waiting since that time."""
        if self.is_live:
            return
        async with self._probing.semaphore:
            self.raise_if_probe_failed(since)
            try:
                if not self.is_live:
                    await self._check_health()
            except KvnodeError as error:
                self._failed_probe = time.monotonic(), error
                raise

    def raise_if_probe_failed(self, since: float) -> None:
        if error := self._probe_error(since):
            raise type(error)(error.code, error.message, error.status) from error.__cause__

    @contextmanager
    def network_errors(self) -> Iterator[None]:
        """Convert the errors of sockets and of HTTP."""
        try:
            yield
        except (OSError, HTTPException) as error:
            self.mark_failed()
            raise UnavailableError("unreachable", f"no response from {self.address}: {error}") from error

    @contextmanager
    def probing_if_canceled(self) -> Iterator[None]:
        """After a canceled call, run a health check beside the next one, where it cannot be canceled.

        Callers that give up sooner than a health check would otherwise stay with a frozen node forever.
        """
        is_probing = self._background_probe and self._background_probe.is_running()
        if self._was_canceled and not self.is_live and not is_probing:
            self._background_probe, self._was_canceled = Background(self._probe_in_background), False
        try:
            yield
        except Canceled:
            self._was_canceled = True
            raise

    async def _probe_in_background(self) -> None:
        self.should_be_skipped = await self._is_frozen(time.monotonic())

    async def _check_health(self) -> None:
        timeout = _PROBE_TIMEOUT_INTERVALS * self._probe_interval
        request = Request("GET", "/healthz", timeout=timeout, is_urgent=True)
        reply = await self._exchange(await self.connect(request), request, None)
        await reply.bytes()
        if reply.status >= 500:
            self.mark_failed()
            raise proxy_error(self.address, reply.status)

    def _probe_error(self, since: float) -> KvnodeError | None:
        failed = self._failed_probe
        return failed[1] if failed and failed[0] > since else None

    async def _exchange(self, connection: Connection, request: Request, chunks: AsyncIterator[bytes] | None) -> Reply:
        timeout = request.timeout or math.inf
        interval = timeout if request.is_urgent else self._probe_interval

        async def on_silence(since: float) -> None:
            if request.is_urgent or time.monotonic() - since >= timeout:
                raise TimeoutError(f"it was silent for {timeout:g} s")
            if await self._is_frozen(since):
                raise TimeoutError("it does not answer a health check")

        try:
            with self.network_errors():
                response = await connection.exchange(request, chunks, interval, on_silence)
        except BaseException:
            connection.socket.close()
            raise
        self._last_response, self._failed_probe, self.should_be_skipped = time.monotonic(), None, False
        return Reply(response, connection, self)

    async def _is_frozen(self, since: float) -> bool:
        if _shows_freeze(self._probe_error(since)):
            return True
        try:
            await self.probe(time.monotonic())
        except KvnodeError as error:
            return _shows_freeze(error)
        return False

    async def _error_of(self, reply: Reply) -> KvnodeError:
        with suppress(KvnodeError):
            details = await reply.json()
            if isinstance(details, dict) and isinstance(details.get("code"), str):
                return node_error(details, reply.status, reply.headers)
        return proxy_error(self.address, reply.status)


def _shows_freeze(error: KvnodeError | None) -> bool:
    """A refused connection does not count, because a node that is shutting down finishes its requests."""
    cause = error.__cause__ if error else None
    return isinstance(cause, TimeoutError) or getattr(cause, "errno", None) in (errno.EHOSTUNREACH, errno.ENETUNREACH)
