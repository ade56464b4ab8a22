"""Conflicts, and the requests that end them."""

from dataclasses import dataclass
from typing import Any, Literal, TypedDict

from ._encoding import Data, Value, bytes_field, to_base64, value_bytes
from ._results import Sibling, State, StoredValue

Verdict = Literal["value", "delete", "keep", "error", "trap", "policy"]


class Conflict(StoredValue):
    """A conflict in a node's journal. Its value is what readers see or saw.

    `versions` are the siblings, and `base` is their common ancestor if it is known. `open` says whether the key
    still has exactly these siblings. The other attributes are like those of Entry.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        super().__init__(raw | {"deleted": raw.get("verdict") == "delete"})
        self.raw = raw
        self.id: str = raw["id"]
        self.table: str = raw["table"]
        self.key = key_of(raw)
        self.state: State = raw["state"]
        self.verdict: Verdict | None = raw.get("verdict") or None
        self.reason: str | None = raw.get("reason")
        self.open: bool = raw["open"]
        self.time: str = raw["time"]
        self.versions = [Sibling(item) for item in raw.get("versions") or []]
        self.base = Sibling(raw["base"]) if "base" in raw else None
        self.overlaps: list[str] = raw.get("overlaps", [])
        self.num_overlaps: int = raw.get("num_overlaps", 0)


@dataclass(frozen=True)
class OpenConflict:
    """A key that has several siblings. `time` is when the newest was written."""

    id: str
    key: Data
    state: State
    time: str


class Settlement(TypedDict):
    """The number of keys that were settled, and of those that were left, by their state."""

    settled: int
    kept: int
    failed: int
    quarantined: int
    disabled: int
    unavailable: int
    single: int  # had no conflict
    changed: int  # were written meanwhile


def decode_open_conflict(raw: dict[str, Any]) -> OpenConflict:
    return OpenConflict(raw["id"], key_of(raw), raw["state"], raw["time"])


def encode_resolution(value: Value | None, pick: int | None, delete: bool) -> dict[str, object]:
    if (value is not None) + (pick is not None) + bool(delete) != 1:
        raise TypeError("give exactly one of value, pick and delete")
    if value is not None:
        return {"value_base64": to_base64(value_bytes(value))}
    return {"delete": True} if delete else {"pick": pick}


def key_of(raw: dict[str, Any]) -> Data:
    return raw.get("key") or bytes_field(raw, "key") or ""
