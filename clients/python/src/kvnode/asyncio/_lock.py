"""Locks, with the protocol of the Go package internal/features/lock, so that all clients exclude each other.

A lock is one key of a strong table, with a time to live. Its value is a record with a random ID, the holder's
name and the fencing token.

A contender first writes a claim, which is a record without a token, if the key is absent. The version of that
write is its token. It then adds the token to the record, on condition that the key still has that version.
Waiters watch the key. When it is deleted, each claims it after a random delay, unless it sees another's claim.

The holder renews the lock by writing the same value again, and releases it by deleting the key, both on
condition that the key has that value. The key outlives the sending of a successful renewal by its time to live.
The holder gives up a fifth of that time earlier, by a monotonic clock and regardless of any response.

Every write is conditional, and a contender recognizes its own record by the ID. Each can therefore be repeated,
or be applied late, without harm.
"""

import dataclasses
import secrets
import threading
import time
from contextlib import suppress

from .._errors import KvnodeError, LockHeldError, LockLostError, UnavailableError
from .._lock_record import Record
from .._options import Condition
from ._lock_key import MAX_REQUEST_SECONDS, Backoff, LockKey, Records, is_temporary, retry
from ._runtime import Background, Event, Semaphore, run_to_end, wait

_MIN_TTL_SECONDS = 5  # outlasts the election of a Raft leader, and is the time to live of a claim
_MAX_TTL_SECONDS = 100 * 365 * 86400
_MAX_NAME_BYTES = 1024
_MAX_RENEW_SECONDS = 5  # a holder with a long time to live still notices soon that its key was deleted
_POLL_SECONDS = 2 * _MAX_RENEW_SECONDS  # how long a waiter relies on a silent watch
_CLEANUP_SECONDS = 1  # limits a request that removes a record which would otherwise have to expire
_REMOVED = "its key was deleted or overwritten, or has expired"


class Lock:
    """A lock that is renewed in the background, from Table.lock. Release it, or use it as a context manager.

    A process can be paused at any point, and then act on a lock that has passed to another. To make that
    harmless, guard each write with `token` or `condition`.

    Attributes:
        token: The fencing token, which is greater than that of every earlier holder.
        condition: A condition for a transaction, which is true only while the cluster records this holder.
        lost: An event that is set when the lock is lost. If it cannot be renewed, that is when a fifth of its
            time to live is left, and the holder must stop its work within that time.
    """

    def __init__(self, key: LockKey, record: Record, ttl: float, sent: float) -> None:
        self.token = record.token
        self.condition: Condition = key.has(record)
        self.lost = Event()
        self._key = key
        self._record = record
        self._ttl = ttl
        self._ended = Event()  # lost or released
        self._releasing = Semaphore(1)  # guards the next two
        self._is_released = False
        self._release_error: KvnodeError | None = None
        self._state = threading.RLock()  # guards the rest, and is never held while waiting
        self._renewed = sent  # when the latest successful renewal was sent
        self._failure: KvnodeError | None = None  # of a renewal since then
        self._loss: str | None = None
        self._workers = [Background(self._keep_alive), Background(self._signal_expiry)]

    async def __aenter__(self) -> "Lock":
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """Release the lock, or leave it to expire. Only its loss fails a block whose work is done."""
        try:
            await self.release()
        except KvnodeError as failure:
            if error is None and isinstance(failure, LockLostError):
                raise

    @property
    def held(self) -> bool:
        """Whether the lock is neither lost nor released. It reads the clock, so it is right even after a pause."""
        with self._state:
            if self._time_left() <= 0:
                cause = self._failure or "this process was paused or busy, or no node responded"
                self._lose(f"it was not renewed for {time.monotonic() - self._renewed:.1f} s: {cause}")
            return not self._ended.is_set()

    def check(self) -> None:
        """Raise LockLostError unless the lock is held."""
        if not self.held:
            raise _lost_error(self._loss or "it was released")

    async def release(self) -> None:
        """Stop renewing the lock, and free it. Further calls have the same result.

        Raise LockLostError if it was lost, and never free another holder's lock. After any other error the lock
        expires by itself.
        """
        with self._state:
            if self.held:
                self._ended.set()
        for worker in self._workers:
            worker.abandon()
        await run_to_end(self._free_once)
        if self._release_error:
            raise self._release_error

    async def _free_once(self) -> None:
        async with self._releasing:
            if not self._is_released:
                try:
                    await self._free()
                except KvnodeError as error:
                    self._release_error = error
                self._is_released = True

    async def _free(self) -> None:
        if self._loss:
            with suppress(KvnodeError):  # a renewal may have been applied after all
                await self._key.remove(self._record, _CLEANUP_SECONDS)
            raise _lost_error(self._loss)
        tries = 0

        async def remove() -> bool:
            nonlocal tries
            tries += 1
            try:
                removed = await self._key.remove(self._record, _request_time(self._ttl))
            except KvnodeError as error:
                if error.code != "no_table":
                    raise
                return False
            return removed or tries > 1  # an earlier try may have removed it

        if not await retry(remove):
            self.lost.set()
            raise _lost_error(_REMOVED)

    def _time_left(self) -> float:
        return self._renewed + self._ttl * 4 / 5 - time.monotonic()

    def _lose(self, reason: str) -> None:
        with self._state:
            if not self._ended.is_set():
                self._loss = reason
                self._ended.set()
                self.lost.set()

    async def _signal_expiry(self) -> None:
        """Set `lost` in time, even if a renewal never returns."""
        while self.held:
            await wait(self._ended, self._time_left())

    async def _keep_alive(self) -> None:
        interval, backoff = min(self._ttl / 5, _MAX_RENEW_SECONDS), Backoff()
        due = self._renewed + interval
        while not await wait(self._ended, due - time.monotonic()) and self.held:
            try:
                await self._renew()
                due, backoff = self._renewed + interval, Backoff()
            except KvnodeError as error:
                if error.code in ("no_table", "unsupported"):
                    self._lose(str(error))
                with self._state:
                    self._failure = error
                due = time.monotonic() + min(backoff.delay(), interval / 4)
                backoff.grow()

    async def _renew(self) -> None:
        sent = time.monotonic()
        if not await self._key.renew(self._record, self._ttl, _request_time(self._ttl)):
            self._lose(_REMOVED)
        with self._state:
            if self.held:  # a lock that already counts as lost stays lost
                self._renewed, self._failure = sent, None


async def acquire(key: LockKey, ttl: float, wait_seconds: float, name: str) -> Lock:
    if not _MIN_TTL_SECONDS <= ttl <= _MAX_TTL_SECONDS:
        raise ValueError("the ttl of a lock must be from 5 seconds, which outlasts an election, to 100 years")
    if not wait_seconds >= 0:
        raise ValueError("the time to wait for a lock must not be negative")
    if not isinstance(name, str) or len(name.encode()) > _MAX_NAME_BYTES:
        raise ValueError(f"the name of a lock's holder must be a text of at most {_MAX_NAME_BYTES} bytes")
    contender = _Contender(key, ttl, time.monotonic() + wait_seconds, name)
    try:
        return await contender.run()
    except BaseException:
        await run_to_end(contender.withdraw)
        raise


class _Contender:
    """One acquisition."""

    def __init__(self, key: LockKey, ttl: float, deadline: float, name: str) -> None:
        self._key = key
        self._ttl = ttl
        self._deadline = deadline
        self._claim = Record(secrets.token_hex(16), name)
        self._confirmed: Record | None = None  # the claim with its token, once that may have been written
        self._may_have_written = False
        self._backoff = Backoff()
        self._observed = Event()  # the watch has set one of the next two
        self._is_free = False
        self._watch_error: KvnodeError | None = None

    async def run(self) -> Lock:
        records, watcher = self._key.follow(), None
        try:
            while True:
                try:
                    return await retry(self._try)
                except KvnodeError as error:
                    is_held = isinstance(error, LockHeldError)
                    if not (is_held or is_temporary(error)) or time.monotonic() >= self._deadline:
                        raise
                watcher = watcher or Background(lambda: self._watch(records))
                await self._wait_for_turn(is_held)
                self._backoff.grow()
        finally:
            await records.watch.close()
            if watcher:
                watcher.abandon()

    async def withdraw(self) -> None:
        """Remove what may have been written. The claim goes first, so that a delayed confirmation cannot follow."""
        with suppress(KvnodeError):
            if self._may_have_written and not await self._key.remove(self._claim, _CLEANUP_SECONDS) and self._confirmed:
                await self._key.remove(self._confirmed, _CLEANUP_SECONDS)

    async def _try(self) -> Lock:
        """Claim the key and confirm the claim. If an earlier try has done either, continue from there."""
        timeout = _request_time(self._ttl)
        try:
            found, version = await self._key.claim(self._claim, _MIN_TTL_SECONDS, timeout)
        except BaseException as error:
            self._may_have_written |= not isinstance(error, KvnodeError) or is_temporary(error)
            raise
        if found.id != self._claim.id:
            holder = repr(found.name[:128]) if found.name else "another client"
            raise LockHeldError("lock_held", f"the lock is held by {holder}: wait longer, or try again later")
        self._may_have_written = True
        self._confirmed = record = dataclasses.replace(found, token=found.token or int(version))
        sent = time.monotonic()
        if not await self._key.confirm(record, version, self._ttl, timeout) or time.monotonic() - sent >= self._ttl / 2:
            raise UnavailableError("deadline_exceeded", "the lock ran out while it was being acquired: try again")
        return Lock(self._key, record, self._ttl, sent)

    async def _watch(self, records: Records) -> None:
        try:
            while record := await records.read():
                self._is_free = record.id in ("", self._claim.id)
                self._observed.set()
        except KvnodeError as error:
            self._watch_error = error
            self._observed.set()

    async def _wait_for_turn(self, is_held: bool) -> None:
        while (left := self._deadline - time.monotonic()) > 0:
            if not await wait(self._observed, min(self._backoff.delay() + (_POLL_SECONDS if is_held else 0), left)):
                return
            self._observed.clear()
            if self._watch_error:
                raise self._watch_error
            is_held = not self._is_free


def _request_time(ttl: float) -> float:
    """Limit one request, so that another node is tried in time."""
    return min(ttl / 4, MAX_REQUEST_SECONDS)


def _lost_error(reason: str) -> LockLostError:
    return LockLostError("lock_lost", f"the lock was lost: {reason}")
