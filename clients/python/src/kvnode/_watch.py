"""Watches that resume."""

import threading
from collections.abc import Callable
from typing import Any

from ._errors import KvnodeError, UnavailableError, node_error
from ._reply import Reply
from ._request import Request
from ._results import Change, decode_change
from ._transport import Transport

_RESUMABLE_CODES = {"compacted", "too_many_requests"}
_RESUME_DELAY_SECONDS = 0.2
# Four default heartbeats. A connection can be lost although its node answers health checks.
_MAX_SILENCE_SECONDS = 60


class Watch:
    """An iterator of changes, from Table.watch. Close it, or use it in a `with` statement.

    When it is interrupted, it resumes from its last token at any address, for as long as that takes.
    """

    def __init__(
        self, transport: Transport, request: Request, since: str, on_retry: Callable[[KvnodeError], object] | None,
    ) -> None:
        request.stream, request.timeout = True, _MAX_SILENCE_SECONDS
        self._transport = transport
        self._request = request
        self._since = since
        self._on_retry = on_retry
        self._closed = threading.Event()
        request.is_canceled = self._closed.is_set
        self._subscribe()
        if since == "now":
            self._since = "start"  # leaves no gap if no token arrives

    def __enter__(self) -> "Watch":
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Change:
        while not self._closed.is_set():
            try:
                if not self._is_subscribed:
                    self._subscribe()
                elif (line := self._read_line())["type"] != "heartbeat":
                    self._since = line.get("token", self._since)
                    return decode_change(line, self._since)
            except KvnodeError as error:
                self._prepare_resume(error)
        self._reply.close()
        raise StopIteration

    def close(self) -> None:
        """End the iteration without an error. Any thread may call this."""
        self._closed.set()
        self._reply.close()

    def _subscribe(self) -> None:
        self._request.query["since"] = self._since
        self._reply: Reply = self._transport.send(self._request)
        self._endpoint = self._transport.current
        self._lines = self._reply.lines()
        self._read_line()  # "ready"
        self._is_subscribed: bool = True

    def _read_line(self) -> Any:
        line = next(self._lines, None)
        if line is None:
            raise UnavailableError("unreachable", f"the watch at {self._endpoint.address} was interrupted")
        if "error" in line:
            raise node_error(line["error"])
        return line

    def _prepare_resume(self, error: KvnodeError) -> None:
        self._reply.close()
        self._is_subscribed = False
        if self._closed.is_set():
            return
        if isinstance(error, UnavailableError):
            self._transport.skip(self._endpoint)
        elif error.code not in _RESUMABLE_CODES:
            raise error
        if self._on_retry:
            self._on_retry(error)
        self._closed.wait(_RESUME_DELAY_SECONDS)
