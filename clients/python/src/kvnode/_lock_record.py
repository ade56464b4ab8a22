"""The value of a lock's key, which all clients of kvnode share."""

import json
from dataclasses import dataclass

from ._encoding import value_bytes
from ._errors import KvnodeError
from ._results import Entry


@dataclass(frozen=True)
class LockHolder:
    """Who holds a lock: the name that it gave, and its fencing token."""

    name: str
    token: int


@dataclass(frozen=True)
class Record:
    """Without a token it is a claim, and without an ID it stands for an absent key."""

    id: str = ""
    name: str = ""
    token: int = 0

    @property
    def holder(self) -> LockHolder | None:
        """A claim has none, because it may never become a lock."""
        return LockHolder(self.name, self.token) if self.token else None

    def encode(self) -> bytes:
        token = {"token": str(self.token)} if self.token else {}
        return value_bytes({"kvnode_lock": self.id, "name": self.name} | token)


def record_of(entry: Entry) -> Record:
    if entry.values:
        raise wrong_table_error()
    if not entry.exists:
        return Record()
    try:
        fields = json.loads(entry.value or b"")
    except (ValueError, RecursionError):
        fields = None
    match {"name": "", "token": "0"} | fields if isinstance(fields, dict) else None:
        case {"kvnode_lock": str(lock_id), "name": str(name), "token": str(token)} if lock_id and token.isdecimal():
            return Record(lock_id, name, int(token))
    raise KvnodeError("bad_lock", "the key holds other data than a lock, which was left as it is: use another key")


def wrong_table_error() -> KvnodeError:
    return KvnodeError("unsupported", 'a lock needs a table that is not a bag, and has consistency="strong"')
