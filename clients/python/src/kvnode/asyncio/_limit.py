"""Limits how many callers do something at once."""

from ._runtime import Semaphore, scope


class Limit:
    """A semaphore that can be pickled, and that starts afresh after a fork or in another event loop."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._current: dict[object, Semaphore] = {}

    def __reduce__(self) -> tuple[object, ...]:
        return Limit, (self._size,)

    @property
    def semaphore(self) -> Semaphore:
        key = scope()
        if semaphore := self._current.get(key):
            return semaphore
        for other in self._current.copy().keys() - {key}:
            self._current.pop(other, None)
        return self._current.setdefault(key, Semaphore(self._size))
