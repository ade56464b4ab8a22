"""What a client remembers of its recent saves, so that a double click counts once.

The same save is sent again as a repetition with the first one's idempotency key, as in package recentsaves in Go.
"""

import hashlib
import os
import threading
import time
from collections import OrderedDict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

from ._errors import KvnodeError, UnconfirmedSaveError
from ._results import Entry
from ._save import SaveKey, save_key

_MAX_AGE_SECONDS = 600  # within this time, every node recognizes a repetition
_MAX_BYTES = 2 << 20
_SAVE_BYTES = 512  # whatever the size of its key and value


class SaveName(NamedTuple):
    """The hashes of what makes two saves the same."""

    entry: bytes
    edit: bytes


def name_of_save(table: str, seen: Entry, value: bytes, ttl: object) -> SaveName:
    entry = hashlib.sha256(repr((table, seen.key, seen.context, seen.raw.get("read_id"))).encode())
    edit = hashlib.sha256(repr((ttl,)).encode())
    edit.update(value)
    return SaveName(entry.digest(), edit.digest())


@dataclass(slots=True)
class _Save:
    key: str
    edit: bytes
    sent: float = field(default_factory=time.time)
    sent_monotonic: float = field(default_factory=time.monotonic)
    is_repeated: bool = False
    is_confirmed: bool = False

    def age(self) -> float:
        """The monotonic clock stands still while a laptop sleeps, and the other one can be set back."""
        return max(time.time() - self.sent, time.monotonic() - self.sent_monotonic)


class RecentSaves:
    """Has the last save of each entry, and drops the oldest first. It is safe for concurrent use.

    Earlier saves do not count, since a person who saves red, blue and red again means red.
    """

    def __init__(self) -> None:
        self._reset()

    def __reduce__(self) -> tuple[object, ...]:
        return RecentSaves, ()

    def confirmed(self, name: SaveName) -> _Save | None:
        """Return a save if it has succeeded."""
        save = self._saves.get(name.entry)
        return save if save and save.is_confirmed else None

    def forget(self, name: SaveName, save: _Save) -> None:
        """Forget a save, unless a later one has taken its name."""
        with self._locked():
            if self._saves.get(name.entry) is save:
                del self._saves[name.entry]

    @contextmanager
    def saving(self, name: SaveName) -> Iterator[SaveKey]:
        """Yield the idempotency key with which to send a save, and note its outcome."""
        save, key = self._begin(name)
        try:
            yield key
        except KvnodeError as error:
            # Nothing was written, so the next call is a first attempt again, which no node refuses as undecidable.
            if not isinstance(error, UnconfirmedSaveError) and not save.is_repeated:
                self.forget(name, save)
            raise
        save.is_confirmed = True

    def _begin(self, name: SaveName) -> tuple[_Save, SaveKey]:
        with self._locked():
            save = self._saves.get(name.entry)
            if save and save.edit == name.edit and save.age() <= _MAX_AGE_SECONDS:
                save.is_repeated = True
                return save, SaveKey(save.key, age=save.age())
            key = save_key(None)
            self._saves[name.entry] = save = _Save(key.text, name.edit)
            self._saves.move_to_end(name.entry)
            if len(self._saves) * _SAVE_BYTES > _MAX_BYTES:
                self._saves.popitem(last=False)
            return save, key

    def _locked(self) -> threading.Lock:
        if self._process != os.getpid():  # another thread may have held the lock at the fork
            self._reset()
        return self._lock

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._saves: OrderedDict[bytes, _Save] = OrderedDict()
        self._process = os.getpid()
