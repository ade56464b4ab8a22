"""Formats HTTP/1.1 requests and parses responses, without doing any I/O."""

import io
import re
from collections.abc import Generator
from http.client import HTTPConnection, HTTPException, HTTPMessage, parse_headers
from typing import Any

from ._encoding import query_string, without_none
from ._request import Request

_MAX_LINE_BYTES = 64 * 1024
_MAX_HEADERS = 100


def format_request(request: Request, host: str, path_prefix: str, is_chunked: bool) -> list[bytes]:
    """Return the head of a request and its body, if any. A chunked body must follow in format_chunk."""
    writer = _Writer(host)
    headers = without_none(request.headers) | ({"Transfer-Encoding": "chunked"} if is_chunked else {})
    writer.request(request.method, path_prefix + request.path + query_string(request.query), request.body, headers)
    return writer.parts


def format_chunk(chunk: bytes) -> bytes:
    """An empty chunk ends the body."""
    return b"%x\r\n%b\r\n" % (len(chunk), chunk)


class _Writer(HTTPConnection):
    """Has http.client validate and format a request, and collects what it would send."""

    def __init__(self, host: str) -> None:
        super().__init__(host)
        self.parts: list[bytes] = []

    def send(self, data: Any) -> None:
        self.parts.append(data)


class Response:
    """Parses one response from the bytes that it is fed. `status` is 0 until the headers are complete."""

    def __init__(self, method: str) -> None:
        self.status = 0
        self.headers = HTTPMessage()
        self.is_complete = False
        self.will_close = False
        self._input = bytearray()
        self._body = bytearray()
        self._ends_with_connection = False
        self._parser = self._parse(method)  # yields whenever it needs more input

    def feed(self, data: bytes) -> None:
        """Parse more input. Empty input means that the connection was closed."""
        if data:
            self._input += data
            next(self._parser, None)
        elif self._ends_with_connection:
            self.is_complete = True
        else:
            raise ConnectionResetError("the connection was closed")

    def take_body(self) -> bytes:
        """Return the part of the body that has arrived since the last call."""
        body = bytes(self._body)
        self._body.clear()
        return body

    def _parse(self, method: str) -> Generator[None, None, None]:
        status = 100
        while status < 200:
            version, code = _match(rb"HTTP/1\.([01]) (\d{3})\b.*", (yield from self._line())).groups()
            status, self.headers = int(code), (yield from self._headers())
        self.status = status
        self.will_close = version == b"0" or "close" in self.headers.get("Connection", "").lower()
        if method != "HEAD" and status not in (204, 304):
            yield from self._parse_body()
        self.is_complete = True
        self.will_close |= bool(self._input)

    def _parse_body(self) -> Generator[None, None, None]:
        if self.headers.get("Transfer-Encoding", "").lower() == "chunked":
            while size := int(_match(rb"([0-9a-fA-F]{1,16})\s*(;.*)?", (yield from self._line()))[1], 16):
                yield from self._copy(size)
                _match(rb"", (yield from self._line()))
            yield from self._headers()
        elif "Content-Length" in self.headers:
            yield from self._copy(int(_match(rb"\d{1,19}\s*", self.headers["Content-Length"].encode())[0]))
        else:
            self._ends_with_connection = self.will_close = True
            while True:
                yield from self._copy(len(self._input))
                yield

    def _headers(self) -> Generator[None, None, HTTPMessage]:
        lines: list[bytes] = []
        while line := (yield from self._line()):
            lines.append(line + b"\r\n")
            if len(lines) > _MAX_HEADERS:
                raise HTTPException("the response has too many headers")
        return parse_headers(io.BytesIO(b"".join(lines)))

    def _line(self) -> Generator[None, None, bytes]:
        while (end := self._input.find(b"\n")) < 0:
            if len(self._input) > _MAX_LINE_BYTES:
                raise HTTPException("the response has too long a line")
            yield
        line = bytes(self._input[:end]).removesuffix(b"\r")
        del self._input[:end + 1]
        return line

    def _copy(self, size: int) -> Generator[None, None, None]:
        while size:
            if not self._input:
                yield
            part = self._input[:size]
            del self._input[:size]
            self._body += part
            size -= len(part)


def _match(pattern: bytes, line: bytes) -> re.Match[bytes]:
    if match := re.fullmatch(pattern, line):
        return match
    raise HTTPException(f"the response is not HTTP: {line[:40]!r}")
