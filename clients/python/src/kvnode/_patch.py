"""Encodes a value as its difference from another one, the source. The format is that of package patch in Go.

    patch    1, length of the source, length of the result, 8 bytes of the result's SHA-256, steps
    step     number of new bytes, those bytes, number of bytes to copy, their offset in the source

The numbers are unsigned varints. The steps end where the result is complete, so the last one may have no copy.
"""

import hashlib

from ._match import find_copies

MIN_BYTES = 512
"""The size of the smallest value that is worth a patch."""

_SHA256 = b"\x01"
_CHECKSUM_BYTES = 8
_MAX_RESULT_BYTES = 8 << 20


class PatchError(Exception):
    """A patch is damaged, or was made from another value."""


def checksum(value: bytes) -> bytes:
    return hashlib.sha256(value).digest()[:_CHECKSUM_BYTES]


def make_patch(source: bytes, result: bytes) -> bytes | None:
    """Return a patch that turns the source into the result, or None unless both are large and it saves half."""
    if min(len(source), len(result)) < MIN_BYTES:
        return None
    steps, done = bytearray(), 0
    for to, offset, size in find_copies(source, result):
        steps += _varint(to - done) + result[done:to] + _varint(size) + _varint(offset)
        done = to + size
    if done < len(result):
        steps += _varint(len(result) - done) + result[done:]
    head = _SHA256 + _varint(len(source)) + _varint(len(result))
    if len(head) + _CHECKSUM_BYTES + len(steps) > len(result) // 2:
        return None
    return head + checksum(result) + steps


def apply_patch(source: bytes, patch: bytes) -> bytes:
    """Return the result of a patch, or raise PatchError."""
    reader = _Reader(patch)
    if reader.take(1) != _SHA256 or reader.number(len(source)) != len(source):
        raise PatchError
    length, expected = reader.number(_MAX_RESULT_BYTES), reader.take(_CHECKSUM_BYTES)
    result, view = bytearray(), memoryview(source)
    while len(result) < length:
        result += reader.take(reader.number(length - len(result)))
        if len(result) < length:
            size = reader.number(length - len(result))
            offset = reader.number(len(source) - size)
            result += view[offset:offset + size]
    value = bytes(result)
    if reader.at < len(patch) or checksum(value) != expected:
        raise PatchError
    return value


def _varint(number: int) -> bytes:
    encoded = bytearray()
    while number >= 0x80:
        encoded.append(number & 0x7f | 0x80)
        number >>= 7
    encoded.append(number)
    return bytes(encoded)


class _Reader:
    def __init__(self, patch: bytes) -> None:
        self._patch = patch
        self.at = 0

    def take(self, size: int) -> bytes:
        self.at += size
        if self.at > len(self._patch):
            raise PatchError
        return self._patch[self.at - size:self.at]

    def number(self, most: int) -> int:
        number = 0
        for shift in range(0, 35, 7):
            byte = self.take(1)[0]
            number |= (byte & 0x7f) << shift
            if byte < 0x80 and number <= most:
                return number
            if number > most:
                break
        raise PatchError
