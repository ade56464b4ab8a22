"""The entry point of the package."""

import re
import ssl
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal, cast

from .._addresses import to_urls
from .._conflicts import Conflict, encode_resolution
from .._encoding import Data, IdempotencyKey, Value, to_bytes
from .._identity import Identity, decode_identity
from .._management import PluginInfo
from .._options import Txn
from .._overlaps import OVERLAPS_PATH, OverlapReport, decode_report
from .._request import Request, check_limit, path_segment
from .._results import TxnResult, Written, decode_written
from .._sharing import ErasedUser
from .._sites import Site
from .._txn import decode_txn_result, txn_request
from ._endpoint import Endpoint
from ._login import Login
from ._reply import Reply
from ._runtime import MaybeAwaitable
from ._spaces import Spaces
from ._table import Table
from ._transport import Transport


class Client:
    """Talks to a cluster, and fails over between its addresses. It is safe for concurrent use.

    A forked process opens its own connections. A client can be pickled, with its login, unless it has `ssl_context`.

    Args:
        addresses: Each is host:port or a URL. A string may list several, with commas.
        token: An access token, or a function that gives the current one. That is called before each request, so it
            should cache the token, and again after a node has refused it. Alternatively, give `user` and `password`.
        ssl_context: For a private CA or a client certificate. It implies HTTPS.
        probe_interval: The seconds that a node may be silent before it gets a health check. It counts as
            frozen if that takes five times as long.
        retry_timeout: The seconds to retry after the first failure. With 0, each address is tried once.
        timeout: The seconds of silence after which an attempt fails even if the node is alive, rounded up
            to probe intervals. By default there is no limit. Watches ignore it.
        max_in_flight: How many requests are sent at once. The others wait, which uses none of their timeouts.
            Watches, streams, locks and the wait for an index do not count.
    """

    def __init__(
        self, addresses: str | Iterable[str] = "127.0.0.1:7070", *,
        token: str | Callable[[], MaybeAwaitable[str]] | None = None,
        user: str | None = None, password: str | None = None,
        ssl_context: ssl.SSLContext | None = None,
        probe_interval: float = 1, retry_timeout: float = 10, timeout: float | None = None, max_in_flight: int = 64,
    ) -> None:
        if max_in_flight < 1:
            raise ValueError("max_in_flight must be positive")
        urls = to_urls(addresses, ssl_context)
        endpoints = [Endpoint(url, ssl_context, probe_interval, max_in_flight) for url in urls]
        self._transport = Transport(endpoints, Login(token, user, password), retry_timeout, timeout, max_in_flight)

    async def __aenter__(self) -> "Client":
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    @property
    def address(self) -> str:
        """The URL of the node in use."""
        return self._transport.current.address

    @property
    def spaces(self) -> Spaces:
        """The key prefixes that end users share, with their members and invitations."""
        return Spaces(self._transport)

    async def close(self) -> None:
        """Close idle connections. The client remains usable, and its locks and watches continue."""
        self._transport.close()

    def table(self, name: str) -> Table:
        """Return a handle for a table, without contacting a node."""
        return Table(self._transport, name)

    async def tables(self) -> list[dict[str, Any]]:
        """Describe all tables, as in the HTTP API."""
        return list((await self._get("/v1/tables"))["tables"])

    async def whoami(self) -> Identity:
        """Return the user as whom a node accepts the client, and that user's rights."""
        return decode_identity(await self._get("/v1/whoami"))

    async def erase_user(self, user: str) -> ErasedUser:
        """End a user's memberships, and permanently erase their private keys and the spaces with no other member.

        `user` is an end user such as "app:anna", or "me". Raise ConflictError if a space first needs another owner.
        """
        request = Request("POST", f"/v1/users/{path_segment(user, 'a user')}/erase", is_idempotent=True)
        reply = await self._transport.send(request)
        return cast(ErasedUser, await reply.json())

    async def sites(self) -> list[Site]:
        """Describe the cluster's sites, and whether each is safe to lose."""
        return list((await self._get("/v1/cluster/sites"))["sites"])

    async def txn(self, txn: Txn, *, idempotency_key: IdempotencyKey | None = None) -> TxnResult:
        """Run a transaction on strong tables.

        It is retried under one idempotency key, which is random unless given, so it is applied at most once.
        """
        reply = await self._transport.send(txn_request(txn, idempotency_key))
        return decode_txn_result(await reply.json())

    async def conflicts(
        self, *, table: str = "", key: Data = "", open: bool = False, overlaps: bool = False,
        brief: bool = False, before: str | None = None, limit: int | None = None,
    ) -> list[Conflict]:
        """List the journal of conflicts of the node in use, newest first. See also Table.scan_conflicts.

        `open` selects those whose key still has these siblings, and `overlaps` those in which the handler had to
        choose between changes. `brief` leaves out all values. `before` is the ID after which to continue.
        """
        check_limit(limit)
        query = {
            "table": to_bytes(table) or None, "key": to_bytes(key) or None,
            "open": open, "overlaps": overlaps, "brief": brief, "before": before, "limit": limit,
        }
        return [Conflict(item) for item in (await self._get("/v1/conflicts", query))["conflicts"]]

    async def overlaps(self, *, user: str | None = None) -> list[OverlapReport]:
        """List the overlaps of the user's own edits that are not dismissed, oldest first.

        An administrator can name another `user`.
        """
        return [decode_report(item) for item in (await self._get(OVERLAPS_PATH, {"user": user}))["overlaps"]]

    async def dismiss(self, reports: Iterable[OverlapReport], *, user: str | None = None) -> None:
        """Remove reports from the list of `overlaps`, on all of the user's devices."""
        body = {"overlaps": [{"id": report.id, "order": report.order} for report in reports]}
        await self.request("POST", OVERLAPS_PATH + "/dismiss", query={"user": user}, json=body)

    async def conflict(self, conflict_id: str) -> Conflict:
        """Return one conflict. Its ID is in a listing, or in `conflict` of an entry."""
        return Conflict(await self._get(_conflict_path(conflict_id)))

    async def resolve(
        self, conflict_id: str, *, value: Value | None = None, pick: int | None = None, delete: bool = False,
    ) -> Written:
        """End a conflict with a value, with the version that `pick` numbers from 1, or by deleting the key.

        Raise ConflictError, and write nothing, if the key's siblings have changed since.
        """
        body = encode_resolution(value, pick, delete)
        reply = await self.request("POST", _conflict_path(conflict_id) + "/resolve", json=body)
        return decode_written(await reply.json())

    async def plugins(self) -> list[PluginInfo]:
        """Describe the installed plugins."""
        return list((await self._get("/v1/plugins"))["plugins"])

    async def install_plugin(
        self, name: str, module: bytes, *,
        memory_bytes: int | None = None, memory_per_byte: int | None = None,
        fuel: int | None = None, fuel_per_byte: int | None = None,
        output_bytes: int | None = None, reset: Literal["strict", "none"] | None = None,
    ) -> PluginInfo:
        """Install a WebAssembly module on all nodes, with the limits of the HTTP API. See also Table.set_handler."""
        if isinstance(module, str):
            raise TypeError("expected the bytes of a module, got a string: read the file first")
        limits = {
            "memory_bytes": memory_bytes, "memory_per_byte": memory_per_byte, "fuel": fuel,
            "fuel_per_byte": fuel_per_byte, "output_bytes": output_bytes, "reset": reset,
        }
        reply = await self.request("PUT", _plugin_path(name), query=limits, body=to_bytes(module))
        return cast(PluginInfo, await reply.json())

    async def remove_plugin(self, name: str) -> None:
        """Remove a module that is not a table's handler, given as NAME, as NAME@NUMBER or by its SHA-256."""
        await self.request("DELETE", _plugin_path(name))

    async def request(
        self, method: str, path: str, *,
        query: Mapping[str, object] | None = None, headers: Mapping[str, str] | None = None,
        body: Data | None = None, json: object = None, read_only: bool = False, stream: bool = False,
    ) -> Reply:
        """Send any request of the HTTP API, with the client's login, failover and errors.

        `path` is percent-encoded. `read_only` lets the client repeat a request other than GET or HEAD.
        With `stream`, this returns before the body has arrived, and the caller must read or close it.
        """
        if not re.fullmatch(r"/[!-~]*", path):
            raise ValueError("a path starts with a slash, and is percent-encoded")
        request = Request(method, path, dict(query or {}), stream=stream)
        request.headers = {name.title(): value for name, value in (headers or {}).items()}
        request.has_own_login = "Authorization" in request.headers
        request.body = None if body is None else to_bytes(body)
        request.read_only = read_only or method in ("GET", "HEAD")
        return await self._transport.send(request if json is None else request.with_json(json))

    async def _get(self, path: str, query: Mapping[str, object] | None = None) -> Any:
        reply = await self.request("GET", path, query=query)
        return await reply.json()


def _conflict_path(conflict_id: str) -> str:
    return "/v1/conflicts/" + path_segment(conflict_id, "the ID of a conflict")


def _plugin_path(name: str) -> str:
    return "/v1/plugins/" + path_segment(name, "a plugin name")
