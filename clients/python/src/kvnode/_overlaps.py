"""The reports that tell a person of the overlaps of their own edits."""

from dataclasses import dataclass
from typing import Any, Literal

from ._conflicts import key_of
from ._encoding import Data

OVERLAPS_PATH = "/v1/overlaps"


@dataclass(frozen=True)
class OverlapSide:
    """One of the two changes. `user` and `time` are None if it is not known who has made it.

    `value` is what it had at the place, unless it has `removed` that. `moved_to` is where it has moved the element.
    """

    user: str | None
    device: str | None
    time: str | None
    value: Any
    removed: bool
    moved_to: list[Any] | None


@dataclass(frozen=True)
class OverlapReport:
    """Says that somebody else has changed the same `place`, such as ["cards", {"id": "c7"}, "due"].

    With the outcome "merged", the result differs from both sides, and `winner` is the newer. `base` is what both had
    read. `text` says that the key's value is not JSON, and `cut` that the values are left out, because one is binary
    or above 256 KiB. `conflict` is the ID of the journal's entry.
    """

    id: str
    order: int
    table: str
    key: Data
    place: list[Any]
    outcome: Literal["lost", "won", "merged"]
    base: Any
    loser: OverlapSide
    winner: OverlapSide
    text: bool
    cut: bool
    conflict: str
    raw: dict[str, Any]


def decode_report(raw: dict[str, Any]) -> OverlapReport:
    return OverlapReport(
        id=raw["id"], order=raw["order"], table=raw["table"], key=key_of(raw), place=raw["place"],
        outcome=raw["outcome"], base=raw.get("base"), loser=_decode_side(raw["loser"]),
        winner=_decode_side(raw["winner"]), text=raw.get("text", False), cut=raw.get("cut", False),
        conflict=raw["conflict"], raw=raw,
    )


def _decode_side(raw: dict[str, Any]) -> OverlapSide:
    return OverlapSide(
        user=raw.get("user"), device=raw.get("device"), time=raw.get("time"), value=raw.get("value"),
        removed=raw.get("removed", False), moved_to=raw.get("moved_to"),
    )
