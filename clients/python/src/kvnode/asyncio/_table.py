"""The operations on one table."""

import logging
import sys
import time
import uuid
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, TypeVar, Unpack, cast

from .._conflicts import OpenConflict, Settlement, decode_open_conflict
from .._digits import edited_bytes
from .._encoding import (
    Data, IdempotencyKey, Value, bytes_field, data_field, encode_keys, idempotency_header, key_list, prefix_glob,
    to_base64, to_bytes, value_bytes,
)
from .._errors import ConflictError, KvnodeError, NotFoundError, UnavailableError
from .._history import Edit, EditFeedPage, EditPage, FeedEdit, Revision, Undone, UndoneKey, UndoReport
from .._lock_record import LockHolder
from .._management import Handler, Index, Job
from .._options import Ack, HandlerConfig, MergeMode, Pattern, Query, ReadOptions, TableOptions, WriteOptions
from .._overlaps import OverlapReport
from .._patch import MIN_BYTES, PatchError
from .._recent_saves import name_of_save
from .._remembered import PREFER_PATCHES, WatchedValues, expand_patches
from .._request import Request, check_limit, encode_table_options, path_segment, read_request, table_path, write_request
from .._results import (
    Deleted, Entry, Page, Written, decode_page, decode_written, is_unresolved, read_entry, require_value,
    unresolved_error,
)
from .._save import ABSENT_CONTEXT, NO_VERSION_CONTEXT, SaveKey, entry_of_base, save_key, saved_entry, seen_entry
from .._times import TTL, time_until, to_seconds
from ._batches import MAX_BATCH, MAX_WRITE_BYTES, partial_write, send_in_parts
from ._lock import Lock, acquire
from ._lock_key import LockKey, LockWatch, retry
from ._runtime import MaybeAwaitable, Opening, Source, opening, result_of, sleep
from ._streams import download, upload
from ._transport import Transport, backoff
from ._watch import Watch, subscribe

_Value = TypeVar("_Value", bound=Value | None)

_READ_AGAIN_CODES = ("conflict", "stale_context", "erased")
_HANDLER_WAIT_SECONDS = 5  # how long modify waits for a handler that cannot run yet


class Table:
    """Reads and writes one table of any kind. Get one from Client.table."""

    def __init__(self, transport: Transport, name: str) -> None:
        self.name = name
        self._transport = transport
        self._path = table_path(name)

    async def create(self, **options: Unpack[TableOptions]) -> "Table":
        """Create the table, unless an equal one exists, and return it. With if_not_exists=True, any table will do.

        Without documents=True or storage="disk" it may be in memory, and then loses its keys when all nodes stop.
        """
        await self._send_options("PUT", options)
        return self

    async def alter(self, **options: Unpack[TableOptions]) -> dict[str, Any]:
        """Change these options and keep the others. Return what `info` would."""
        return await self._send_options("PATCH", options)

    async def info(self) -> dict[str, Any]:
        """Return the table's options and sizes, as in the HTTP API."""
        return await self._send(Request("GET", self._path, read_only=True))

    async def drop(self) -> None:
        """Delete the table with all its keys."""
        await self._transport.send(Request("DELETE", self._path))

    async def get(self, key: Data, **options: Unpack[ReadOptions]) -> Entry:
        """Read a key with its siblings. An absent key has an entry too, whose `exists` is false."""
        request = read_request("GET", self._path + "/keys", options, key=to_bytes(key), siblings=True)
        try:
            return await self._read_entry(to_bytes(key), request)
        except NotFoundError as error:
            if error.code != "not_found":
                raise
            context, pending = error.headers["Kvnode-Context"], "Kvnode-Pending" in error.headers
            entry = read_entry({**data_field("key", key), "absent": True, "context": context, "pending": pending})
            entry.key = key
            return entry

    async def get_many(self, keys: Iterable[Data], **options: Unpack[ReadOptions]) -> list[Entry]:
        """Return one entry for each key, in order. A long list is read in parts, which are not one snapshot."""
        items = key_list(keys)
        entries: list[Entry] = []

        async def read(start: int, end: int) -> None:
            request = read_request("POST", self._path + "/entries/get", options, siblings=True)
            request.with_json({"keys": encode_keys(items[start:end])})
            entries.extend(decode_page(await self._send(request)).entries)

        await send_in_parts([len(key) for key in items], read, try_whole=len(items) <= MAX_BATCH)
        return entries

    def get_stream(
        self, key: Data, *, sibling: str | None = None, **options: Unpack[ReadOptions],
    ) -> AsyncGenerator[bytes, None]:
        """Yield a value of any size in chunks, and resume after an interruption.

        Raise NotFoundError for an absent key, and ConflictError if the value was replaced before it could be resumed.
        In a content table, `sibling` is the dot of the version to read.
        """
        request = read_request("GET", self._path + "/keys", options, key=to_bytes(key), sibling=sibling)
        return download(self._transport, request)

    async def put(self, key: Data, value: Value, **options: Unpack[WriteOptions]) -> Written:
        """Write a key, or add a value to a key of a bag. A value other than a string or bytes is stored as JSON."""
        return decode_written(await self._send(self._put_request(key, value, options)))

    async def put_many(
        self, pairs: Iterable[tuple[Data, Value]] | Mapping[str, Value], *,
        atomic: bool | None = None, **options: Unpack[WriteOptions],
    ) -> None:
        """Write pairs of key and value as one batch or, if they are too many for that, in parts.

        A list is split if no request can hold it or, without an idempotency key, if the node refuses it as too large.
        If a later part fails, raise PartialWriteError. With `atomic`, a list is never split, and may fail as too
        large. That is the default in a strong table without shards, where a batch is a transaction.
        """
        items = [_pair_bytes(pair) for pair in (pairs.items() if isinstance(pairs, Mapping) else pairs)]
        sizes = [len(key) + len(value) for key, value in items]
        given_key = options.get("idempotency_key")
        idempotency_key = None if given_key is None else idempotency_header(given_key)

        async def write(start: int, end: int) -> None:
            own: dict[str, Any] = dict(options)
            if idempotency_key and end - start < len(items):
                own["idempotency_key"] = f"{idempotency_key}/{start}"
            entries = [{"key_base64": to_base64(k), "value_base64": to_base64(v)} for k, v in items[start:end]]
            try:
                await self._send(self._write_request("POST", "/entries", own).with_json({"entries": entries}))
            except KvnodeError as error:
                if start == 0:
                    raise
                raise partial_write(error, start, end) from error

        async def may_split() -> bool:
            nonlocal atomic
            if atomic is None:
                atomic = await self._has_atomic_batches()
            return not atomic

        try_whole = len(items) <= MAX_BATCH and sum(sizes) <= MAX_WRITE_BYTES
        await send_in_parts(sizes, write, try_whole=try_whole, may_split=may_split, is_keyed=bool(idempotency_key))

    async def put_stream(self, key: Data, source: Data | Source, **options: Unpack[WriteOptions]) -> Written:
        """Write a value of any size from a file, from chunks, or as it is given."""
        if isinstance(source, (str, bytes, bytearray, memoryview)):
            source = [source]
        request = self._write_request("PUT", "/keys", options, key=to_bytes(key))
        reply = await upload(self._transport, request, source, self._is_strong)
        return decode_written(await reply.json())

    async def delete(self, key: Data, **options: Unpack[WriteOptions]) -> Deleted:
        """Delete a key. An absent key is not an error.

        To take the delete back, pass the result's `entry` and the deleted value to `save`. Unlike a new creation,
        that is never added to a copy that somebody else has edited meanwhile.
        """
        done = decode_written(await self._send(self._write_request("DELETE", "/keys", options, key=to_bytes(key))))
        entry = Entry({**data_field("key", key), "absent": True, "context": done.context, "pending": done.pending})
        return Deleted(done.context, done.acked, done.pending, entry=entry)

    async def erase(self, key: Data, **options: Unpack[WriteOptions]) -> Written:
        """Delete a key permanently. It can be created again.

        No node keeps its old values, and any later edit of them fails with the code "erased".
        """
        request = self._write_request("POST", "/entries/erase", options)
        request.with_json({"keys": encode_keys([to_bytes(key)])})
        return decode_written(await self._send(request))

    async def erase_prefix(self, prefix: Data, **options: Unpack[WriteOptions]) -> int:
        """Erase all keys with a prefix, including those that are already deleted. Return how many it has deleted."""
        request = self._write_request("POST", "/entries/erase-prefix", options, prefix=to_bytes(prefix))
        return int((await self._send(request))["count"])

    async def remove(self, key: Data, value: Value, **options: Unpack[WriteOptions]) -> bool:
        """Remove one value from a key of a bag or other strong table, and report whether it was there."""
        request = self._write_request("POST", "/remove", options, key=to_bytes(key))
        request.body = value_bytes(value)
        return bool((await self._send(request)).get("removed"))

    async def incr(self, key: Data, by: int = 1, **options: Unpack[WriteOptions]) -> int:
        """Add to the integer at a key, and return the sum."""
        result = await self._send(self._write_request("POST", "/incr", options, key=to_bytes(key), by=str(by)))
        return int(result["number"])

    async def expire(
        self, key: Data, ttl: TTL | datetime, *, ack: Ack | None = None, idempotency_key: IdempotencyKey | None = None,
    ) -> Written:
        """Set a key's time to live, or its expiry time by this machine's clock."""
        left = time_until(ttl) if isinstance(ttl, datetime) else ttl
        options = {"ttl": left, "ack": ack, "idempotency_key": idempotency_key}
        return decode_written(await self._send(self._write_request("POST", "/expire", options, key=to_bytes(key))))

    async def persist(self, key: Data, **options: Unpack[WriteOptions]) -> Written:
        """Remove a key's time to live."""
        return decode_written(await self._send(self._write_request("POST", "/persist", options, key=to_bytes(key))))

    async def save(
        self, seen: Entry | Mapping[str, Any], value: Value, *,
        ttl: TTL | None = None, ack: Ack | None = None, idempotency_key: IdempotencyKey | None = None,
    ) -> Entry:
        """Write a value as an edit of the entry `seen`, however old that is.

        It is for a person's edit, such as a form that was open for an hour. It never reads again. The table must be
        three-way.

        If this client saves the same value from the same entry again within ten minutes, as on a double click, that
        counts once. Each read gives another entry, so read once for each person.

        `seen` comes from a read, even of an absent key, or from an earlier save. It may also be the entry's `raw`,
        which can be stored as JSON. If that comes back from a browser, check its key. Of an unresolved key, only
        the sibling that `seen` shows is replaced. The key keeps its expiry time unless `ttl` is given. Without
        that, an unchanged value writes nothing.

        Return an entry with the caller's own value, to pass to the editor's next save. Its `overlaps` and
        `conflict` describe the merge with other edits, as far as the node knows them.

        Raise UnconfirmedSaveError if the edit may count. To repeat the save, pass the same entry and value with
        the error's `idempotency_key`. A call that is canceled or interrupted can be repeated only if it was given
        a key. Raise StaleContextError if no node that was tried has the version that was read, as on the other
        side of a network split.
        """
        entry = seen_entry(seen)
        body = edited_bytes(value, entry.value)
        if body == entry.value and ttl is None:
            return entry
        key = save_key(idempotency_key)
        is_of_no_read = entry.context in (ABSENT_CONTEXT, NO_VERSION_CONTEXT)  # see apply
        if not key.is_new or is_of_no_read:
            return await self._save(entry, body, key, ttl, ack)
        saves, name = self._transport.saves, name_of_save(self.name, entry, body, ttl)
        # All reads of an absent key may have the same context, also if it was created and deleted in between.
        creation = None if entry.exists else saves.confirmed(name)
        if creation and await self._is_absent(entry.key):
            saves.forget(name, creation)
        with saves.saving(name) as key:
            return await self._save(entry, body, key, ttl, ack)

    async def apply(
        self, key: Data, base: Value | None, value: Value, *,
        ttl: TTL | None = None, ack: Ack | None = None, idempotency_key: IdempotencyKey | None = None,
    ) -> Entry:
        """Merge the change from `base` to `value` into a key, as when the office accepts an edit that was refused.

        It is a `save` that names no version, with the same options and errors. None as `base` makes it a creation.
        Each call counts, unless it repeats the `idempotency_key` of a recent one.
        """
        return await self.save(entry_of_base(key, base), value, ttl=ttl, ack=ack, idempotency_key=idempotency_key)

    async def _save(self, seen: Entry, body: bytes, key: SaveKey, ttl: TTL | None, ack: Ack | None) -> Entry:
        options = WriteOptions(context=seen.context or ABSENT_CONTEXT, idempotency_key=key.text, ttl=ttl, ack=ack)
        reply = await self._transport.send_save(self._put_request(seen.key, body, options), seen.value, key)
        saved = saved_entry(seen, body, key, await reply.json())
        self._transport.remembered.put(self.name, to_bytes(seen.key), saved.context, body)
        return saved

    async def _is_absent(self, key: Data) -> bool:
        try:
            return not (await self.get(key)).exists
        except KvnodeError:
            return False  # the save reports it, if it lasts

    async def modify(
        self, key: Data, change: Callable[[Entry], MaybeAwaitable[_Value]], *,
        attempts: int = 50, ttl: TTL | None = None, ack: Ack | None = None,
    ) -> _Value:
        """Read a key, write the result of `change` as an edit of what was read, and return that result.

        The table's handler merges concurrent edits, so this works on both sides of a network split. None deletes
        the key. If the write is refused, `change` runs again on a new read, up to `attempts` times in all. The key
        keeps its expiry time unless `ttl` is given. For what a person has edited, use `save`.

        Raise ConflictError for a key that the handler has not resolved. After OutcomeUnknownError the edit may
        have been applied, so calling this again could apply it twice.
        """
        attempt = 1
        while True:
            entry = await self._get_to_change(key, _HANDLER_WAIT_SECONDS)
            if is_unresolved(entry):
                raise unresolved_error(entry)
            value = await result_of(change(entry))
            request = self._replacement(entry, value, ttl, WriteOptions(context=entry.context, ack=ack))
            try:
                await self._send_edit(entry, request)
                return value
            except ConflictError as error:
                if error.code not in _READ_AGAIN_CODES or attempt >= attempts:
                    raise
            await sleep(backoff(attempt))
            attempt += 1

    async def update(
        self, key: Data, change: Callable[[Entry], MaybeAwaitable[_Value]], *,
        attempts: int = 50, ttl: TTL | None = None, ack: Ack | None = None, allow_unresolved: bool = False,
    ) -> _Value:
        """Replace a key and all its siblings with the result of `change`, and return that result.

        None deletes the key. If the key changes meanwhile, `change` runs again, up to `attempts` times in all.
        The key keeps its expiry time unless `ttl` is given.

        In a three-way or json-merge table, raise ConflictError for a key that the handler has not resolved,
        because its value is only one of the siblings. Set `allow_unresolved` if `change` merges them.
        """
        attempt = 1
        while True:
            entry = await self._get_to_change(key, 0)
            if is_unresolved(entry) and not allow_unresolved and await self._merges_edits():
                raise unresolved_error(entry)
            value = await result_of(change(entry))
            try:
                options = WriteOptions(if_unchanged=entry.context, ack=ack)
                await self._send(self._replacement(entry, value, ttl, options))
                return value
            except ConflictError as error:
                if error.code not in _READ_AGAIN_CODES or attempt >= attempts:
                    raise
            await sleep(backoff(attempt))
            attempt += 1

    async def page(self, **query: Unpack[Query]) -> Page:
        """Read one page in key order, of 100 entries by default."""
        if query.get("limit") is None:
            query["limit"] = 100
        return decode_page(await self._send(read_request("GET", self._path + "/scan", query)))

    async def scan(self, *, page_size: int = 1000, **query: Unpack[Query]) -> AsyncIterator[Entry]:
        """Yield entries in key order, holding one page at a time. The pages are not one snapshot."""
        limit = query.get("limit")
        left = sys.maxsize if limit is None else limit
        while left != 0:
            query["limit"] = min(page_size, left)
            page = await self.page(**query)
            for entry in page.entries:
                yield entry
            left -= len(page.entries)
            if not page.next:
                return
            query["after"] = page.next

    async def count(self, **query: Unpack[Query]) -> int:
        """Count the entries that a scan would yield."""
        if query.get("limit") == 0:
            return 0
        result = await self._send(read_request("GET", self._path + "/count", query))
        return int(result["count"])

    def watch(
        self, *, since: str = "now", on_retry: Callable[[KvnodeError], object] | None = None,
        prefix: Data = "", **pattern: Unpack[Pattern],
    ) -> Opening[Watch]:
        """Subscribe to changes. Every write that starts after this returns is seen.

        `since` is a resume token, "now", or "start" to get all entries first.
        `prefix` selects the keys that start with it, and cannot be combined with `key`.
        """
        if to_bytes(prefix):
            if "key" in pattern:
                raise ValueError("give prefix or key, not both")
            pattern["key"] = prefix_glob(prefix)
        request = read_request("GET", self._path + "/watch", pattern)
        glob = pattern.get("key")  # if it is one key, that may have just been read
        values = WatchedValues(self._transport.remembered.get(self.name, to_bytes(glob)) if glob else None)
        return opening(subscribe(self._transport, request, since or "now", on_retry, values))

    async def call(
        self, plugin: str, keys: Iterable[Data], arg: Value = b"", *,
        if_exists: bool = False, ack: Ack | None = None, idempotency_key: IdempotencyKey | None = None,
    ) -> bytes:
        """Run a plugin's command, and return its reply."""
        body = {"plugin": plugin, "keys": encode_keys(keys), "arg_base64": to_base64(value_bytes(arg))}
        request = self._write_request("POST", "/call", {"ack": ack, "idempotency_key": idempotency_key})
        return bytes_field(await self._send(request.with_json(body | {"if_exists": if_exists})), "reply") or b""

    async def query(self, plugin: str, keys: Iterable[Data], arg: Value = b"", **options: Unpack[ReadOptions]) -> bytes:
        """Run a plugin's query, and return its reply."""
        body = {"plugin": plugin, "keys": encode_keys(keys), "arg_base64": to_base64(value_bytes(arg))}
        request = Request("POST", self._path + "/query", dict(options), read_only=True)
        return bytes_field(await self._send(request.with_json(body)), "reply") or b""

    def lock(
        self, key: Data, *, ttl: str | float | timedelta = 15, wait: str | float | timedelta = 0, name: str = "",
    ) -> Opening[Lock]:
        """Acquire the lock at a key of a strong table, and renew it until it is released or lost.

        `ttl` is how long it outlasts a holder that has crashed: at least 5 seconds. Raise LockHeldError if another
        still holds it after `wait`, which may be math.inf. Locks are not reentrant, and waiters are not served in
        order. To elect a leader, let all candidates wait for one lock, with their address as `name`.
        """
        return opening(acquire(LockKey(self._transport, self.name, key), to_seconds(ttl), to_seconds(wait), name))

    async def lock_holder(self, key: Data) -> LockHolder | None:
        """Return who holds a lock, if anyone does."""
        record = await retry(LockKey(self._transport, self.name, key).read)
        return record.holder

    def watch_lock(self, key: Data) -> LockWatch:
        """Iterate over the current holder of a lock and then each change, with None while nobody holds it."""
        return LockWatch(LockKey(self._transport, self.name, key))

    async def history(
        self, key: Data, *, group: bool = False, changes: bool = False, limit: int = 100, after: str | None = None,
    ) -> EditPage:
        """List the edits of a key, newest first. The table needs the option `history`.

        `group` lists a person's consecutive edits as one, and `changes` adds what each group has changed.
        """
        check_limit(limit)
        query = {"key": to_bytes(key), "group": group, "changes": changes or None, "limit": limit, "after": after}
        page = await self._send(Request("GET", self._path + "/history", query, read_only=True))
        edits = [Edit(item | {"key": key}) for item in page["edits"]]
        return EditPage(edits, page["next"] or None, page["missing"], page.get("as_of"))

    async def revision(self, key: Data, edit_id: str, *, version: bool = False) -> Revision:
        """Return one edit with its values.

        `version` adds what the key was, or raises ConflictError if edits are missing.
        """
        query = {"key": to_bytes(key), "version": version or None}
        request = Request("GET", self._edit_path(edit_id), query, read_only=True)
        return Revision(await self._send(request) | {"key": key}, version)

    async def go_back(self, key: Data, edit_id: str, *, before: bool = False, as_of: str | None = None) -> bool:
        """Save the version of an edit as a new edit, and return whether the key has changed.

        `before` leaves that edit out of the version. With the `as_of` of the first page of a list, the edits that have
        arrived since then stay. Raise ConflictError if they cannot.
        """
        query = {"key": to_bytes(key), "before": before, "as_of": as_of}
        request = Request("POST", self._edit_path(edit_id) + "/go-back", query)
        return bool((await self._send(request))["changed"])

    async def restore_edit(self, report: OverlapReport) -> bool:
        """Bring back the lost edit of an overlap report with what was removed, and return whether the key has changed.

        It needs no history, and is safe to repeat. Raise ConflictError if that would replace a later change, or might
        count the edit twice.
        """
        request = Request("POST", self._path + "/restore-edit").with_json(report.raw)
        return bool((await self._send(request))["changed"])

    async def undo(self, key: Data, edit_id: str) -> Undone:
        """Take one edit back, and keep the later ones. To redo it, undo the undo.

        Raise ConflictError if the undo would discard a later edit or change nothing, or if the edit is already undone.
        """
        result = await self._send(Request("POST", self._edit_path(edit_id) + "/undo", {"key": to_bytes(key)}))
        return Undone(result["id"], result["acked"])

    async def undo_group(self, key: Data, edit_id: str, *, preview: bool = False) -> UndoReport:
        """Take back a whole group of `history(key, group=True)`. It is otherwise like `undo_user`."""
        return await self._undo_all({"key": to_bytes(key), "group": edit_id, "preview": preview})

    async def undo_user(
        self, user: str, *, since: datetime | str, prefix: Data = "", preview: bool = False,
    ) -> UndoReport:
        """Take back all that a user has done under a prefix since a time. Everyone else's edits stay.

        A key that cannot be undone is listed with an `error`. `preview` writes nothing. It is safe to repeat.
        """
        if isinstance(since, datetime):
            since = since.astimezone().isoformat()
        query = {"user": user, "since": since, "prefix": to_bytes(prefix) or None, "preview": preview}
        return await self._undo_all(query)

    async def _undo_all(self, query: dict[str, Any]) -> UndoReport:
        keys: list[UndoneKey] = []
        missing: set[str] = set()
        while True:
            page = await self._send(Request("POST", self._path + "/undo", query))
            keys += map(UndoneKey, page["keys"])
            missing.update(page["missing"])
            if not page["next"]:
                return UndoReport(keys, sorted(missing))
            query["after"] = page["next"]

    async def trash(self, *, prefix: Data = "", limit: int = 100, after: str | None = None) -> EditPage:
        """List the deleted keys in order, each as the delete to undo. An end user must give one of their prefixes."""
        check_limit(limit)
        query = {"prefix": to_bytes(prefix) or None, "limit": limit, "after": after}
        page = await self._send(Request("GET", self._path + "/trash", query, read_only=True))
        return EditPage([Edit(item) for item in page["keys"]], page["next"] or None, page["missing"])

    async def edits(
        self, *, after: str | None = None, wait: str | float | timedelta = 0, limit: int = 100,
    ) -> EditFeedPage:
        """Return the next edits of a table with a history.

        Each is delivered at least once, in no promised order, and is identified by its key and ID. It may have lost a
        merge, so read its key before acting on it.

        `after` is `next` of the previous page, from any node: save that after acting on the page. Without it the feed
        starts at the oldest edit, and "now" skips to the end. `wait` is how long to wait for an edit, in seconds or as
        a duration of up to "2m".
        """
        check_limit(limit)
        seconds = to_seconds(wait)
        query = {"after": after, "wait": f"{seconds:.3f}", "limit": limit}
        page = await self._send(Request("GET", self._path + "/edits", query, read_only=True, wait_seconds=seconds))
        return EditFeedPage([FeedEdit(item) for item in page["edits"]], page["next"], page["more"], page["gap"])

    async def scan_conflicts(self, *, page_size: int = 1000) -> AsyncIterator[OpenConflict]:
        """Yield all keys that have several siblings, including those that are not in the node's journal."""
        check_limit(page_size)
        query: dict[str, Any] = {"limit": page_size}
        while True:
            page = await self._send(Request("GET", self._path + "/conflicts", query, read_only=True))
            for item in page["conflicts"]:
                yield decode_open_conflict(item)
            if not page.get("next"):
                return
            query["after"] = page["next"]

    async def settle(self, keys: Iterable[Data]) -> Settlement:
        """End the conflicts of these keys by writing back the values that readers see. Unresolved keys are left."""
        return await self._settle({"keys": encode_keys(keys)})

    async def settle_all(self) -> Settlement:
        """Settle every key that has a conflict."""
        return await self._settle({"all": True})

    async def set_handler(
        self, plugin: str, *, merge: MergeMode | None = None, handler_config: HandlerConfig | None = None,
    ) -> Handler:
        """Let an installed or built-in plugin resolve the table's conflicts."""
        body = encode_table_options({"plugin": plugin, "merge": merge, "handler_config": handler_config})
        return cast(Handler, await self._send(Request("PUT", self._path + "/handler").with_json(body)))

    async def indexes(self) -> list[Index]:
        """Describe the table's indexes, oldest first."""
        result = await self._send(Request("GET", self._path + "/indexes", read_only=True))
        return list(result["indexes"])

    async def add_index(self, field: str, *, unique: bool = False, each: bool = False, wait: bool = True) -> Job:
        """Index a field of JSON values, such as "address.city", unless an equal index exists.

        `unique` needs a strong table, and `each` indexes the elements of an array. With `wait`, this returns when
        the index can be read with scan(index=field, equal=...).
        """
        request = Request("PUT", self._index_path(field), {"wait": wait}, waits_for_job=wait)
        return cast(Job, await self._send(request.with_json({"unique": unique} | ({"each": True} if each else {}))))

    async def drop_index(self, field: str) -> None:
        """Delete an index, or cancel its build."""
        await self._transport.send(Request("DELETE", self._index_path(field)))

    async def _settle(self, body: object) -> Settlement:
        return cast(Settlement, await self._send(Request("POST", self._path + "/settle").with_json(body)))

    async def _read_entry(self, key: bytes, request: Request) -> Entry:
        """Send a get that accepts patches, and again without them if one does not fit."""
        held, headers = self._transport.remembered.get(self.name, key), request.headers
        request.headers = headers | (held.headers() if held else PREFER_PATCHES)
        try:
            entry = read_entry(expand_patches(await self._send(request), held))
        except PatchError:
            request.headers = headers
            entry = read_entry(await self._send(request))
        self._transport.remembered.put(self.name, key, entry.context, entry.value)
        return entry

    async def _send_edit(self, entry: Entry, request: Request) -> None:
        value = request.body
        reply = await self._transport.send_edit(request, entry.value)
        if value and len(value) >= MIN_BYTES:
            with suppress(KvnodeError):  # the edit counts even if a proxy has damaged the response
                written = decode_written(await reply.json())
                self._transport.remembered.put(self.name, to_bytes(entry.key), written.context, value)

    async def _get_to_change(self, key: Data, wait: float) -> Entry:
        """Read a key, and again for `wait` seconds while its handler cannot run."""
        deadline, attempt = time.monotonic() + wait, 1
        while (entry := await self.get(key)).state == "unavailable" and time.monotonic() < deadline:
            await sleep(backoff(attempt))
            attempt += 1
        require_value(entry)
        if entry.state == "unavailable":
            raise UnavailableError("not_ready", "the table's handler cannot run yet")
        return entry

    def _replacement(self, entry: Entry, value: Value | None, ttl: TTL | None, options: WriteOptions) -> Request:
        """Return the put or delete that follows a read, with a new idempotency key."""
        options["idempotency_key"] = uuid.uuid4().hex
        if value is None:
            return self._write_request("DELETE", "/keys", options, key=to_bytes(entry.key))
        if entry.type in ("hash", "set"):
            raise KvnodeError("unsupported", f"a {entry.type} would become a string: change it with a Redis client")
        if ttl is not None or not entry.exists:
            options["ttl"] = ttl
        elif entry.raw.get("persistent"):
            options["ttl"] = "none"
        else:
            options["expires"] = entry.expires
        options["content_type"] = entry.content.type if entry.content else None
        return self._put_request(entry.key, edited_bytes(value, entry.value), options)

    def _put_request(self, key: Data, value: Value, options: WriteOptions) -> Request:
        request = self._write_request("PUT", "/keys", options, key=to_bytes(key))
        request.body = value_bytes(value)
        return request

    def _write_request(self, method: str, route: str, options: Mapping[str, Any], **params: Any) -> Request:
        return write_request(method, self._path + route, options, **params)

    def _edit_path(self, edit_id: str) -> str:
        return f"{self._path}/history/{path_segment(edit_id, 'the ID of an edit')}"

    def _index_path(self, field: str) -> str:
        return f"{self._path}/indexes/{path_segment(field, 'a field')}"

    async def _merges_edits(self) -> bool:
        """Whether programs rely on the table to merge. In other tables, they may merge siblings in `update`."""
        info = await self.info()
        handler = info.get("active") or {"plugin": info["options"].get("handler")}
        return handler["plugin"] == "json-merge" or handler.get("merge") == "three-way"

    async def _has_atomic_batches(self) -> bool:
        """A user who may not describe the table can write it only by a key prefix, so only if it is eventual."""
        try:
            options = (await self.info())["options"]
        except KvnodeError as error:
            if error.code != "forbidden":
                raise
            return False
        return options.get("consistency") == "strong" and not options.get("shards")

    async def _is_strong(self) -> bool:
        try:
            return bool((await self.info())["options"].get("consistency") == "strong")
        except KvnodeError:
            return False

    async def _send_options(self, method: str, options: Mapping[str, Any]) -> dict[str, Any]:
        info = await self._send(Request(method, self._path).with_json(encode_table_options(options)))
        if warning := info.get("schema_warning"):
            logging.getLogger("kvnode").warning("table %s: %s", self.name, warning)
        return info

    async def _send(self, request: Request) -> dict[str, Any]:
        reply = await self._transport.send(request, self._is_strong)  # an eventual table needs the rules of send_edit
        return dict(await reply.json())


def _pair_bytes(pair: tuple[Data, Value]) -> tuple[bytes, bytes]:
    if isinstance(pair, str) or len(pair) != 2:
        raise TypeError("expected pairs of key and value")
    return to_bytes(pair[0]), value_bytes(pair[1])
