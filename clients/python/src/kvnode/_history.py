"""The history and the trash of a table, decoded from the JSON of the HTTP API."""

from dataclasses import dataclass
from typing import Any, Literal

from ._encoding import Data, bytes_field
from ._results import StoredValue


@dataclass(frozen=True)
class Difference:
    """One change, shortened for people. `place` is a JSON Pointer or a line number. An addition has no `before`."""

    place: str
    before: str | None
    after: str | None


@dataclass(frozen=True)
class EditGroup:
    """One person's stretch of edits.

    `after` is the page cursor that lists them, apart from the newest. `interleaved` says that others have edited in
    between, so that the first and the newest edit also differ by their changes. `changes` has the first 100
    that these edits have made, if they were asked for.
    """

    count: int
    first_id: str
    first_time: str
    after: str
    interleaved: bool = False
    changes: tuple[Difference, ...] = ()


class Edit:
    """One write of a key.

    `time` is when it was made, in RFC 3339. `places` has JSON Pointers to its first 16 changes. `undoes` and
    `undone_by` are the IDs of other edits. `group` is set if the edit is the newest of several that are listed as one.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        self.key: Data = raw.get("key") or bytes_field(raw, "key") or ""
        self.id: str = raw["id"]
        self.kind: Literal["create", "edit", "delete"] = raw["kind"]
        self.time: str = raw["time"]
        self.user: str | None = raw.get("user")
        self.device: str | None = raw.get("device")
        self.places: list[str] = raw.get("places") or []
        self.undoes: str | None = raw.get("undoes")
        self.undone_by: str | None = raw.get("undone_by")
        self.group: EditGroup | None = None
        if group := raw.get("group"):
            self.group = EditGroup(
                group["count"], group["first_id"], group["first_time"], group["after"], group.get("interleaved", False),
                tuple(_differences(group)),
            )

    def __repr__(self) -> str:
        return f"{type(self).__name__}({vars(self)!r})"


class Revision(Edit):
    """An edit with what its author saw and saved, without any concurrent edits.

    `before` does not exist for a creation or if no node knew it, and `after` does not exist for a delete.
    `changes` has their first 100 differences. `version` is the key with this edit and all that are listed below it, or
    None if that was not asked for.
    """

    def __init__(self, raw: dict[str, Any], has_version: bool = False) -> None:
        super().__init__(raw)
        self.before = _stored_value(raw, "base")
        self.after = _stored_value(raw, "value")
        self.changes = _differences(raw)
        self.version = _stored_value(raw, "version") if has_version else None


@dataclass(frozen=True)
class EditPage:
    """A page of a history or of the trash.

    `next` is the page cursor to pass as `after`, or None on the last page. `missing` names the members that did not
    answer, which may have further edits. `as_of` is for `go_back`.
    """

    edits: list[Edit]
    next: str | None
    missing: list[str]
    as_of: str | None = None


class FeedEdit(Revision):
    """An edit in a page of Table.edits.

    `ahead` says that it has not reached the node's table within five seconds, so a read there may lack it.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        super().__init__(raw)
        self.ahead: bool = raw.get("ahead", False)


@dataclass(frozen=True)
class EditFeedPage:
    """A page of Table.edits.

    `next` is the cursor to pass as `after`. `more` says that the node has further edits already. `gap` says that edits
    may have been missed, so go through the table's keys.
    """

    edits: list[FeedEdit]
    next: str
    more: bool
    gap: bool


@dataclass(frozen=True)
class Undone:
    """The ID of an undo, and the number of nodes that had applied it."""

    id: str
    acked: int


class UndoneKey:
    """What undoing many edits has done to a key, or would do.

    `edits` is their number. `error` says why the key stays as it is. Otherwise `id`, `kind` and `places` describe the
    new edit, and `overlaps` has the places that do not go back, because others have changed them too. If `unchanged`
    is set, the new edit only records that the others are undone.
    """

    def __init__(self, raw: dict[str, Any]) -> None:
        self.key: Data = raw.get("key") or bytes_field(raw, "key") or ""
        self.edits: int = raw["edits"]
        self.error: str | None = raw.get("error")
        self.id: str | None = raw.get("id")
        self.kind: Literal["create", "edit", "delete"] | None = raw.get("kind")
        self.places: list[str] = raw.get("places", [])
        self.overlaps: list[str] = raw.get("overlaps", [])
        self.unchanged: bool = raw.get("unchanged", False)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({vars(self)!r})"


@dataclass(frozen=True)
class UndoReport:
    """The keys that have changed or cannot be undone, and the members that did not answer."""

    keys: list[UndoneKey]
    missing: list[str]


def _differences(raw: dict[str, Any]) -> list[Difference]:
    return [Difference(one["place"], one.get("before"), one.get("after")) for one in raw.get("changes", [])]


def _stored_value(raw: dict[str, Any], name: str) -> StoredValue:
    fields = {"value" + suffix: raw[name + suffix] for suffix in ("", "_base64") if name + suffix in raw}
    return StoredValue(fields or {"absent": True})
