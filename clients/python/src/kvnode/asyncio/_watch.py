"""Watches that resume."""

from collections.abc import Callable
from typing import Any

from .._errors import KvnodeError, UnavailableError, node_error
from .._patch import PatchError
from .._remembered import WatchedValues
from .._request import Request
from .._results import AnyChange, decode_change
from ._reply import Lines, Reply, parse
from ._runtime import Event, result_of, wait
from ._transport import Transport

_RESUMABLE_CODES = {"compacted", "too_many_requests"}
_RESUME_DELAY_SECONDS = 0.2
_MAX_LOGIN_DELAY_SECONDS = 5
# Four default heartbeats. A connection can be lost although its node answers health checks.
_MAX_SILENCE_SECONDS = 60


class Watch:
    """An iterator of changes, from Table.watch. Close it, or use it as a context manager.

    When it is interrupted, it resumes from its last token at any address, for as long as that takes. If the
    client has a function for its access token, that includes waiting for one that is accepted.
    """

    def __init__(
        self, transport: Transport, request: Request, since: str, on_retry: Callable[[KvnodeError], object] | None,
        values: WatchedValues,
    ) -> None:
        request.stream, request.timeout = True, _MAX_SILENCE_SECONDS
        self._transport = transport
        self._request = request
        self._since = since
        self._on_retry = on_retry
        self._values = values
        self._endpoint = transport.current
        self._reply: Reply | None = None
        self._login_delay = _RESUME_DELAY_SECONDS  # doubles while the login is refused
        self._closed = Event()
        request.is_canceled = self._closed.is_set

    async def __aenter__(self) -> "Watch":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> AnyChange:
        while not self._closed.is_set():
            try:
                if not self._reply:
                    await self._subscribe()
                elif (line := await self._read_line())["type"] != "heartbeat":
                    self._since = line.get("token", self._since)
                    return decode_change(line, self._since)
            except KvnodeError as error:
                await self._prepare_resume(error)
        await self._disconnect()
        raise StopAsyncIteration

    async def close(self) -> None:
        """End the iteration without an error, even while it waits for a change."""
        self._closed.set()
        if reply := self._reply:
            await reply.close()

    async def _subscribe(self) -> "Watch":
        self._request.query["since"] = self._since
        self._request.headers.pop("Kvnode-Have", None)
        self._request.headers.update(self._values.begin())
        self._reply = await self._transport.send(self._request)
        self._endpoint = self._transport.current
        self._lines = Lines(self._reply)
        try:
            await self._read_line()  # "ready"
        except BaseException:
            await self._disconnect()
            raise
        self._login_delay = _RESUME_DELAY_SECONDS
        if self._since == "now":
            self._since = "start"  # leaves no gap if no token arrives
        return self

    async def _disconnect(self) -> None:
        reply, self._reply = self._reply, None
        if reply:
            await reply.close()

    async def _read_line(self) -> Any:
        with self._endpoint.probing_if_canceled():
            text = await self._lines.read()
        if text is None:
            raise UnavailableError("unreachable", f"the watch at {self._endpoint.address} was interrupted")
        line = parse(text)
        if "error" in line:
            raise node_error(line["error"])
        try:
            if "entry" in line:
                self._values.expand(line["entry"])
        except PatchError as error:
            raise UnavailableError("unreachable", "the watch was interrupted by a patch that does not fit") from error
        return line

    async def _prepare_resume(self, error: KvnodeError) -> None:
        await self._disconnect()
        if self._closed.is_set():
            return
        delay = _RESUME_DELAY_SECONDS
        is_refused = error.code == "unauthenticated" and self._transport.login.is_renewable
        if is_refused or error.details.get("lacks_token"):
            delay = self._login_delay
            self._login_delay = min(2 * delay, _MAX_LOGIN_DELAY_SECONDS)
        elif isinstance(error, UnavailableError):
            self._transport.skip(self._endpoint)
        elif error.code not in _RESUMABLE_CODES:
            raise error
        if self._on_retry:
            await result_of(self._on_retry(error))
        await wait(self._closed, delay)


async def subscribe(
    transport: Transport, request: Request, since: str, on_retry: Callable[[KvnodeError], object] | None,
    values: WatchedValues,
) -> Watch:
    """Return a watch that has subscribed already, instead of at its first iteration."""
    return await Watch(transport, request, since, on_retry, values)._subscribe()
