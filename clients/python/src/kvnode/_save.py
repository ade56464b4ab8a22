"""What Table.save sends and returns. Its attempts are made by _SaveCall in asyncio/_transport.py."""

import re
import time
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from ._encoding import Data, IdempotencyKey, Value, data_field, idempotency_header, value_bytes, without_none
from ._errors import KvnodeError
from ._results import Entry

ABSENT_CONTEXT = "absent"
"""Stands for the context of an absent key whose read returned none, as at a read replica."""

NO_VERSION_CONTEXT = "no-version"
"""The context of a save that names no version, and counts by its base alone."""

_KEY_AGE_MARGIN_SECONDS = 60  # allows for the clock of another machine


@dataclass(frozen=True)
class SaveKey:
    """The idempotency key of a save.

    The clients of all languages make keys of the form "save.SECONDS.RANDOM", with the Unix time. A repetition can
    then tell the node how far back to look, even days later and in another process.
    """

    text: str
    is_new: bool = False  # this call has made it
    age: float | None = None  # no attempt was sent more than this many seconds ago; None if that is unknown


def save_key(given: IdempotencyKey | None) -> SaveKey:
    """Take the caller's idempotency key, or make one."""
    now, text = time.time(), "" if given is None else idempotency_header(given)
    if not text:
        return SaveKey(f"save.{int(now)}.{uuid.uuid4().hex}", is_new=True)
    made = re.match(r"save\.([0-9]{1,13})\.", text)
    if made and int(made[1]) <= now:
        return SaveKey(text, age=now - int(made[1]) + _KEY_AGE_MARGIN_SECONDS)
    return SaveKey(text)


def seen_entry(given: Entry | Mapping[str, Any]) -> Entry:
    """Restore an entry that was stored, and refuse one that does not say what the person has seen."""
    if isinstance(given, Entry):
        seen = given
    elif isinstance(given, Mapping) and isinstance(given.get("key", given.get("key_base64")), str):
        seen = Entry(dict(given))
    else:
        raise TypeError("expected an entry, as get returns it even for an absent key, or its attribute raw")
    if seen.exists and not seen.context:
        advice = "pass the result of a read with values, or of an earlier save, unchanged"
        raise KvnodeError("bad_context", f"the entry has no context: {advice}")
    if seen.exists and seen.value is None:
        raise KvnodeError("unsupported", "the entry has no single value: save needs a three-way table, so use update")
    return seen


def entry_of_base(key: Data, base: Value | None) -> Entry:
    """Return the entry for a save that names no version."""
    if base is None:
        return Entry(data_field("key", key) | {"absent": True, "context": ABSENT_CONTEXT})
    value = data_field("value", value_bytes(base))
    return Entry(data_field("key", key) | value | {"state": "single", "context": NO_VERSION_CONTEXT})


def saved_entry(seen: Entry, value: bytes, key: SaveKey, response: Mapping[str, Any]) -> Entry:
    """Return the entry from which the next save starts. It has the caller's own value, and not the merged one."""
    written = response["entries"][0]
    merge = {name: written.get(name) for name in ("context", "conflict", "overlaps", "num_overlaps", "key_deleted")}
    own = data_field("key", seen.key) | data_field("value", value) | {"state": "single"}
    # A device drops two saves that cancel each other, and so answers different ones with the same context.
    return Entry(without_none({**own, **merge, "pending": response.get("pending"), "read_id": key.text}))
