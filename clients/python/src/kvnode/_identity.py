"""A login as a node sees it."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Any


@dataclass(frozen=True)
class Grant:
    """A role on a table, or on all that a pattern matches. It applies to the keys that start with `prefix`."""

    role: str
    table: str
    prefix: str = ""


@dataclass(frozen=True)
class HeldPrefix:
    """A prefix under which an end user can hold records. With `excess`, she holds more than a device copies."""

    table: str
    prefix: str
    records: int | None
    excess: bool


@dataclass(frozen=True)
class Identity:
    """A user and their rights. `name` is None at a node without users, and ISSUER:SUBJECT for an end user."""

    name: str | None
    end_user: bool
    expires: datetime | None
    grants: list[Grant]
    held: list[HeldPrefix] = field(default_factory=list)


def decode_identity(raw: dict[str, Any]) -> Identity:
    expires = datetime.fromisoformat(raw["expires"]) if raw.get("expires") else None
    grants = [Grant(grant["role"], grant["table"], grant.get("prefix", "")) for grant in raw.get("grants") or []]
    held = [HeldPrefix(h["table"], h["prefix"], h.get("records"), h.get("excess", False)) for h in raw.get("held", [])]
    return Identity(raw.get("name"), raw.get("end_user", False), expires, grants, held)
