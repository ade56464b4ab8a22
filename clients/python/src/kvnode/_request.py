"""Builds requests from options.

An unknown option is sent too, so that the node refuses a misspelled condition instead of writing without it.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote

from ._encoding import idempotency_header, value_bytes, without_none
from ._times import format_duration, format_time

VALUE_ONCE = {"Prefer": "value-once"}
"""Asks the node not to repeat a value in its only sibling. Entry restores it."""

_WRITE_ENCODINGS: dict[str, Callable[[Any], str]] = {
    "ttl": format_duration, "expires": format_time, "idempotency_key": idempotency_header,
}


@dataclass
class Request:
    """A request that is not yet bound to a node. Parameters and headers that are None are left out."""

    method: str
    path: str
    query: dict[str, Any] = field(default_factory=dict)
    headers: dict[str, str | None] = field(default_factory=dict)
    body: bytes | None = None
    has_own_login: bool = False  # the caller has given the header Authorization
    read_only: bool = False
    is_idempotent: bool = False
    is_canceled: Callable[[], bool] = lambda: False  # asked before each retry
    stream: bool = False  # return before the response's body has arrived
    timeout: float | None = None  # overrides the client's
    is_urgent: bool = False  # send it once, at once, and rely on its timeout instead of health checks
    waits_for_job: bool = False  # it may take long, so it does not count as in flight
    wait_seconds: float = 0  # the node may hold it back for so long; that is added to the timeout, and takes no slot

    def with_json(self, body: object) -> "Request":
        self.body = json.dumps(body, allow_nan=False).encode()
        self.headers["Content-Type"] = "application/json"
        return self


def path_segment(name: str, what: str) -> str:
    if name in ("", ".", ".."):
        raise ValueError(f"{name!r} is not {what}")
    return quote(name, safe="")


def table_path(name: str) -> str:
    return "/v1/tables/" + path_segment(name, "a table name")


def encode_table_options(options: Mapping[str, Any]) -> dict[str, Any]:
    fields = without_none(options)
    fields |= {name: format_duration(fields[name]) for name in ("ttl", "sync", "owned", "history") if name in fields}
    fields |= {name: value_bytes(fields[name]).decode() for name in ("handler_config", "schema") if name in fields}
    return fields


def check_limit(limit: int | None) -> None:
    """Refuse a limit of 0, which a node would take for no limit."""
    if limit is not None and limit <= 0:
        raise ValueError(f"a limit or page size must be positive, not {limit}")


def check_filters(query: Mapping[str, Any]) -> None:
    """Refuse a filter without a value. A missing session ID must not find the first user."""
    for name in ("index", "equal", "prefix", "key", "value", "json_key", "content"):
        if query.get(name, "") is None:
            raise TypeError(f"{name} is None: give it a value, or leave it out if it should not apply")


def read_request(method: str, path: str, options: Mapping[str, Any], **params: Any) -> Request:
    check_filters(options)
    check_limit(options.get("limit"))
    query = {name.removesuffix("_"): value for name, value in options.items()} | params
    if query.get("value") is not None:
        query["value"] = value_bytes(query["value"])
    if query.get("index"):
        query |= {name: json.dumps(query[name], allow_nan=False) for name in ("equal", "from", "to") if name in query}
    return Request(method, path, query, {"Kvnode-Base": "true", **VALUE_ONCE}, read_only=True)


def write_request(method: str, path: str, options: Mapping[str, Any], **params: Any) -> Request:
    query = {**options, **params}
    query |= {name: encode(query[name]) for name, encode in _WRITE_ENCODINGS.items() if query.get(name) is not None}
    headers = {"Kvnode-Context": query.pop("context", None), "Idempotency-Key": query.pop("idempotency_key", None)}
    if query.get("if_unchanged", "") is None:
        raise TypeError("if_unchanged is None: give the context of a read, or if_exists=False to create the key")
    if "if_unchanged" in query and query.get("if_exists") is not None:
        raise TypeError("give if_unchanged or if_exists, not both")
    if "if_unchanged" in query:
        headers["If-Match"] = f'"{query.pop("if_unchanged")}"'
    if query.get("if_exists") is not None:
        headers["If-Match" if query.pop("if_exists") else "If-None-Match"] = "*"
    return Request(method, path, query, headers)
