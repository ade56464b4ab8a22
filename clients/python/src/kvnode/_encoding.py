"""Lossless encodings of bytes in URLs and JSON."""

import base64
from collections.abc import Mapping
from typing import Any, TypeAlias
from urllib.parse import urlencode

Data: TypeAlias = str | bytes
"""A key or value. A string stands for its UTF-8 bytes."""


def to_bytes(data: Data) -> bytes:
    if isinstance(data, str):
        return data.encode()
    if isinstance(data, (bytes, bytearray, memoryview)):
        return bytes(data)
    raise TypeError(f"expected str or bytes, got {type(data).__name__}")


def to_base64(data: Data) -> str:
    return base64.b64encode(to_bytes(data)).decode()


def bytes_field(fields: Mapping[str, Any], name: str) -> bytes | None:
    """Return the bytes of the field NAME or NAME_base64, or None if there is neither."""
    if name in fields:
        return to_bytes(fields[name])
    encoded = fields.get(f"{name}_base64")
    return None if encoded is None else base64.b64decode(encoded)


def without_none(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def query_string(params: Mapping[str, Any]) -> str:
    pairs = [(name, str(v).lower() if isinstance(v, bool) else v) for name, v in without_none(params).items()]
    return "?" + urlencode(pairs) if pairs else ""
