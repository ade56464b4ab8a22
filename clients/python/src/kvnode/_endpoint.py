"""The connections to one address, and the health of the node there."""

import errno
import math
import socket
import ssl
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http.client import HTTPException
from urllib.parse import SplitResult, urlsplit

from ._connection import Connection
from ._errors import KvnodeError, UnavailableError, node_error, proxy_error
from ._reply import Reply
from ._request import Request

_PROBE_TIMEOUT_INTERVALS = 5
_MAX_IDLE_CONNECTIONS = 16
# An older connection may have been dropped by a firewall, or be about to be closed by the other side.
_MAX_IDLE_SECONDS = 4


class Endpoint:
    """Sends requests to one address. It is safe for concurrent use."""

    def __init__(self, address: str, tls: ssl.SSLContext | None, probe_interval: float) -> None:
        if probe_interval <= 0:
            raise ValueError("probe_interval must be positive")
        self._url = _parse_address(address, "https" if tls else "http")
        self._given_tls = tls
        self._tls = (tls or ssl.create_default_context()) if self._url.scheme == "https" else None
        self._port = self._url.port or (443 if self._tls else 80)
        self._probe_interval = probe_interval
        self._last_response = -math.inf
        self._idle: deque[tuple[Connection, float]] = deque(maxlen=_MAX_IDLE_CONNECTIONS)
        self.address = self._url.geturl()

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle only the settings. Sockets, the default TLS context and clock readings belong to one process."""
        return Endpoint, (self.address, self._given_tls, self._probe_interval)

    @property
    def is_live(self) -> bool:
        """Whether the node has responded within the probe interval, and not failed since."""
        return time.monotonic() - self._last_response < self._probe_interval

    def mark_failed(self) -> None:
        self._last_response = -math.inf

    def connect(self) -> Connection:
        """Return an idle connection or a new one. A forked process does not use those of its parent."""
        with suppress(IndexError):
            while True:
                connection, expiry = self._idle.pop()
                if time.monotonic() < expiry and connection.is_reusable():
                    return connection
                connection.discard()
        with self.network_errors():
            return Connection(self._dial(), self._url.netloc, self._url.path)

    def release(self, connection: Connection) -> None:
        self._idle.append((connection, time.monotonic() + _MAX_IDLE_SECONDS))

    def close(self) -> None:
        with suppress(IndexError):
            while True:
                self._idle.pop()[0].discard()

    def send(self, connection: Connection, request: Request) -> Reply:
        """Send a request once, and raise unless the response is a success."""
        reply = self._exchange(connection, request)
        if reply.status < 300 or reply.status == 304:
            return reply
        reply.bytes()
        raise self._error_of(reply)

    def probe(self) -> None:
        """Raise unless the node answers a health check."""
        request = Request("GET", "/healthz", timeout=_PROBE_TIMEOUT_INTERVALS * self._probe_interval)
        reply = self._exchange(self.connect(), request, is_probe=True)
        reply.bytes()
        if reply.status >= 500:
            raise proxy_error(self.address, reply.status)

    @contextmanager
    def network_errors(self) -> Iterator[None]:
        """Convert the errors of sockets and of http.client."""
        try:
            yield
        except (OSError, HTTPException) as error:
            self.mark_failed()
            raise UnavailableError("unreachable", f"no response from {self.address}: {error}") from error

    def _dial(self) -> socket.socket:
        host = self._url.hostname
        sock = socket.create_connection((host, self._port), _PROBE_TIMEOUT_INTERVALS * self._probe_interval)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._tls:
            sock = self._tls.wrap_socket(sock, server_hostname=host)
        sock.settimeout(self._probe_interval)
        return sock

    def _exchange(self, connection: Connection, request: Request, is_probe: bool = False) -> Reply:
        timeout = request.timeout or math.inf

        def on_silence(seconds: float) -> None:
            if seconds >= timeout:
                raise TimeoutError(f"it was silent for {timeout:g} s")
            if not is_probe and self._is_frozen():
                raise TimeoutError("it does not answer a health check")

        try:
            with self.network_errors():
                response = connection.exchange(request, on_silence)
        except BaseException:
            connection.close()
            raise
        self._last_response = time.monotonic()
        return Reply(response, connection, self)

    def _is_frozen(self) -> bool:
        """A refused connection does not count, because a node that is shutting down finishes its requests."""
        try:
            if not self.is_live:
                self.probe()
        except KvnodeError as error:
            is_unroutable = getattr(error.__cause__, "errno", None) in (errno.EHOSTUNREACH, errno.ENETUNREACH)
            return is_unroutable or isinstance(error.__cause__, TimeoutError)
        return False

    def _error_of(self, reply: Reply) -> KvnodeError:
        with suppress(KvnodeError):
            details = reply.json()
            if isinstance(details, dict) and isinstance(details.get("code"), str):
                return node_error(details, reply.status, reply.headers)
        return proxy_error(self.address, reply.status)


def _parse_address(address: str, scheme: str) -> SplitResult:
    url = urlsplit(address.rstrip("/"))
    if url.scheme not in ("https", scheme):
        raise ValueError("the scheme of an address must be https, or http if there is no ssl_context")
    if not url.hostname or "@" in url.netloc or url.query or url.fragment:
        raise ValueError("an address is host:port, or a URL without a login or query")
    return url
