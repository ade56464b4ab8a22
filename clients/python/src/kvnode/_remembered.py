"""The large values that a client keeps as the sources of patches, and the patches in a node's entries.

A remembered value is never read instead of a node. The bound is the one that a node assumes for a watch; see
internal/base/http/recent in Go.
"""

import base64
import os
import threading
from typing import Any, NamedTuple

from ._encoding import bytes_field, data_field
from ._patch import MIN_BYTES, apply_patch, checksum

_MAX_BYTES = 16 << 20
_MIN_COUNTED_BYTES = 64 << 10

PREFER_PATCHES = {"Prefer": "patches"}
"""Implies value-once."""


class Held(NamedTuple):
    """A value with the causal context of its read or write."""

    context: str
    value: bytes

    def headers(self) -> dict[str, str]:
        """Return the headers that offer the value as a source."""
        return {**PREFER_PATCHES, "Kvnode-Have": f"{checksum(self.value).hex()} {self.context}".strip()}


class Remembered:
    """Maps a table and key to its last large value, and drops the oldest first. It is safe for concurrent use."""

    def __init__(self) -> None:
        self._reset()

    def __reduce__(self) -> tuple[object, ...]:
        return Remembered, ()

    def get(self, table: str, key: bytes) -> Held | None:
        return self._values.get((table, key))

    def put(self, table: str, key: bytes, context: str, value: bytes | None) -> None:
        """Replace what is remembered of a key."""
        if self._process != os.getpid():  # another thread may have held the lock at the fork
            self._reset()
        with self._lock:
            self._remove((table, key))
            if value is None or len(value) < MIN_BYTES:
                return
            self._values[table, key] = Held(context, value)
            self._bytes += max(len(value), _MIN_COUNTED_BYTES)
            while self._bytes > _MAX_BYTES:
                self._remove(next(iter(self._values)))

    def _remove(self, name: tuple[str, bytes]) -> None:
        if held := self._values.pop(name, None):
            self._bytes -= max(len(held.value), _MIN_COUNTED_BYTES)

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._values: dict[tuple[str, bytes], Held] = {}
        self._bytes = 0
        self._process = os.getpid()


class WatchedValues:
    """The values that the node of a watch may use as sources."""

    def __init__(self, newest: Held | None) -> None:
        self._newest = newest
        self._by_key = Remembered()

    def begin(self) -> dict[str, str]:
        """Return the headers of a new subscription. Its first event may be a patch against the value that they name."""
        self._by_key = Remembered()
        return self._newest.headers() if self._newest else PREFER_PATCHES

    def expand(self, raw: dict[str, Any]) -> None:
        """Expand the entry of an event, and remember its value. After PatchError, the next subscription names none."""
        key = bytes_field(raw, "key") or b""
        source, self._newest = self._by_key.get("", key) or self._newest, None
        expand_patches(raw, source)
        self._by_key.put("", key, raw.get("context", ""), bytes_field(raw, "value"))
        self._newest = self._by_key.get("", key)


def expand_patches(raw: dict[str, Any], held: Held | None) -> dict[str, Any]:
    """Replace the patches in an entry with their values, and return it. Raise PatchError if one does not fit.

    The entry's own value is a patch against the held one, and each other against the first that is not empty.
    """
    items = [raw, *raw.get("siblings", []), *([raw["base"]] if "base" in raw else [])]
    if not any("value_patch" in item for item in items):
        return raw
    first = b""
    for item in items:
        if "value_patch" in item:
            source = held.value if held and item is raw else first
            item.update(data_field("value", apply_patch(source, base64.b64decode(item.pop("value_patch")))))
        first = first or bytes_field(item, "value") or b""
    return raw
