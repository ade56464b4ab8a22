"""Entries and other results, decoded from the JSON of the HTTP API."""

import json
import os
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal, TypeAlias, cast

from ._encoding import Data, bytes_field
from ._errors import ConflictError, KvnodeError

State: TypeAlias = Literal[
    "single", "resolved", "kept", "failed", "quarantined", "disabled", "unavailable",
    "pending", "by_hand", "settled", "overwritten",  # only in the journal of conflicts
]
"""How the value of a key was determined."""


@dataclass(frozen=True)
class Content:
    """Describes a value of a content table. `type` is the media type that it was written with."""

    hash: str
    size: int
    type: str | None = None


class StoredValue:
    """What an entry and a sibling have in common.

    `exists` is false for an absent key and for a delete. `value` is None then, and if the node left it out.
    `type` is set in a Redis table, `expires` is in RFC 3339, and `raw` has all fields as the node sent them.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        self.exists = not raw.get("absent") and not raw.get("deleted")
        self.value = bytes_field(raw, "value") if self.exists else None
        content = raw.get("content")
        self.content = Content(content["hash"], content["size"], content.get("type")) if content else None
        self.type: Literal["string", "counter", "hash", "set"] | None = raw.get("type")
        self.expires: str | None = raw.get("expires")
        self.ttl_ms: int | None = raw.get("ttl_ms")
        self.raw = raw

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.raw!r})"

    def text(self) -> str | None:
        """Return the value as text, or None if it does not exist. Raise if it was left out or is not UTF-8."""
        require_value(self)
        return None if self.value is None else self.value.decode()

    def json(self) -> Any:
        """Return text(), parsed as JSON."""
        text = self.text()
        return None if text is None else json.loads(text.removeprefix("\ufeff"))


@dataclass(frozen=True)
class Author:
    """Who wrote a version: the node that applied the write, its user, and the ID of the device that pushed it."""

    node: str
    user: str | None = None
    device: str | None = None


class Sibling(StoredValue):
    """One of the concurrent versions of a key. `dot` identifies the write. Only the journal sets `author`."""

    def __init__(self, raw: dict[str, Any]) -> None:
        super().__init__(raw)
        self.dot: str = raw["dot"]
        self.actor: str = raw["actor"]
        author = raw.get("author")
        self.author = Author(author["node"], author.get("user"), author.get("device")) if author else None
        self.time: str = raw["time"]


class Entry(StoredValue):
    """A key as a reader sees it.

    `key` is a string unless it is not UTF-8. A bag has `values` instead of `value`. `context` is the causal
    context, for a write that is based on this read. Several `siblings` are a conflict: `base` is their
    common ancestor if it is known, `state` says how the value was determined, `reason` says why the handler
    has not resolved them, and `conflict` is the ID that `kvnode conflict` takes. `overlaps` lists the places
    where the handler had to choose between changes, as JSON Pointers or line numbers. `num_overlaps` is their
    number, which is greater if the list was cut. `pending` is true if a device shows its own put or delete, which
    the cluster may not have yet. `key_deleted` is true for the result of a save if the key has been deleted meanwhile,
    and stays deleted.

    To store an entry, use `json.dumps(entry.raw)`. `Entry(json.loads(text))` restores it. A read or a save adds a
    `read_id` to `raw`, by which `save` tells two people's forms from a double click.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        if isinstance(raw.get("raw"), dict):
            raise TypeError("this is a whole entry of the JavaScript client: store and pass only its field raw")
        super().__init__(raw)
        self.key: Data = raw.get("key") or bytes_field(raw, "key") or ""
        self.values = [bytes_field(item, "value") or b"" for item in raw.get("values", [])]
        self.context: str = raw.get("context") or ""
        self.state: State | None = raw.get("state")
        self.reason: str | None = raw.get("reason")
        self.conflict: str | None = raw.get("conflict")
        self.overlaps: list[str] = raw.get("overlaps", [])
        self.num_overlaps: int = raw.get("num_overlaps", 0)
        self.pending: bool = raw.get("pending", False)
        self.key_deleted: bool = raw.get("key_deleted", False)
        for item in raw.get("siblings", []):
            if item.pop("same_value", False):
                item.update({name: raw[name] for name in ("value", "value_base64") if name in raw})
        self.siblings = [Sibling(item) for item in raw.get("siblings", [])]
        self.base = Sibling(raw["base"]) if "base" in raw else None


def read_entry(raw: dict[str, Any]) -> Entry:
    """Return the entry of a new read."""
    return Entry(raw | {"read_id": os.urandom(8).hex()})


@dataclass(frozen=True)
class Page:
    """A page of a scan. `next` is the page cursor to pass as `after`, or None on the last page."""

    entries: list[Entry]
    next: str | None


@dataclass(frozen=True)
class Written:
    """The key's new causal context, and the number of nodes that had applied the write.

    `pending` is true if a device has stored the write, and will deliver it to the cluster.
    """

    context: str
    acked: int
    pending: bool = False


@dataclass(frozen=True)
class Deleted(Written):
    """The result of a delete. `entry` is the absent key, for a later `save`."""

    entry: Entry = field(kw_only=True, compare=False, repr=False)


@dataclass(frozen=True)
class TxnResult:
    """Whether the conditions were true, with an entry for each get and incr, and a page for each scan."""

    succeeded: bool
    version: int
    entries: list[Entry]
    pages: list[Page]


@dataclass(frozen=True)
class Change:
    """An event of a watch, with its resume token. After "reset", discard your state: all entries follow."""

    type: Literal["put", "delete", "reset", "synced", "progress"]
    token: str
    entry: Entry | None = None
    previous: Entry | None = None


if TYPE_CHECKING:
    class _EntryChange(Change):
        type: Literal["put", "delete"]
        entry: Entry

    class _Mark(Change):
        type: Literal["reset", "synced", "progress"]
        entry: None

    AnyChange: TypeAlias = _EntryChange | _Mark
    """A Change whose `type` tells a type checker whether it has an entry."""
else:
    AnyChange = Change


def require_value(stored: StoredValue) -> None:
    """Keep a value that was left out from being mistaken for an absent one."""
    if not stored.exists or stored.value is not None:
        return
    if stored.content:
        raise KvnodeError("value_too_large", "the node left the value out: use get_stream")
    raise KvnodeError("unsupported", "there is no single value: it was left out, or the table is a bag")


def is_unresolved(entry: Entry) -> bool:
    """Whether the entry's value is only its newest sibling, and a later read would show the same."""
    return entry.state in ("kept", "failed", "quarantined", "disabled")


def unresolved_error(entry: Entry) -> ConflictError:
    cause = f"{entry.state}: {entry.reason}" if entry.reason else entry.state
    advice = f"choose a value with 'kvnode conflict resolve {entry.conflict}'"
    if entry.state == "quarantined":
        advice = f"activate a corrected plugin, or {advice}"
    elif entry.state == "disabled":
        advice = "enable the table's handler with 'kvnode plugin rollback'"
    message = f"the key is unresolved ({cause}), so nothing was written: {advice}"
    details = {"state": entry.state, "reason": entry.reason, "conflict": entry.conflict}
    return ConflictError("conflict", message, details=details)


def decode_page(raw: dict[str, Any]) -> Page:
    return Page([read_entry(item) for item in raw["entries"]], raw.get("next"))


def decode_written(raw: dict[str, Any]) -> Written:
    return Written(raw["entries"][0]["context"] if raw["entries"] else "", raw["acked"], raw.get("pending", False))


def decode_change(raw: dict[str, Any], token: str) -> AnyChange:
    if "entry" not in raw:
        return cast(AnyChange, Change(raw["type"], token))
    entry = read_entry(raw["entry"] | {"absent": raw["type"] == "delete"})
    previous = read_entry(raw["previous"] | {"key": entry.key}) if "previous" in raw else None
    return cast(AnyChange, Change(raw["type"], token, entry, previous))
