"""An HTTP connection that can keep waiting after a socket timeout.

A timeout cannot tell a frozen node from a slow request, and http.client cannot continue after one. So
http.client only formats and parses here, and Connection does the waiting.
"""

import io
import os
import socket
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from http.client import HTTPConnection, HTTPResponse
from typing import Any, cast

from ._encoding import query_string, without_none
from ._request import Request


class Connection:
    """Carries one request at a time. Only close may be called from another thread.

    A forked child shares the socket with its parent, so it must not read, write or shut it down. Nor may it
    take the lock, whose holder may be a thread that exists only in the parent.
    """

    def __init__(self, sock: socket.socket, host: str, path_prefix: str) -> None:
        self._socket = sock
        self._pid = os.getpid()
        self._host = host
        self._path_prefix = path_prefix
        self._lock = threading.RLock()  # keeps close from freeing a descriptor that is in use
        self._on_silence: Callable[[float], None] = lambda seconds: None
        self._expects_eof = False

    def __del__(self) -> None:
        self.discard()

    def exchange(self, request: Request, on_silence: Callable[[float], None]) -> HTTPResponse:
        """Send a request. At each socket timeout, on_silence gets the seconds waited, and raises to give up."""
        self._on_silence = on_silence
        target = self._path_prefix + request.path + query_string(request.query)
        # A node that refuses a body early closes the connection, but its response says why.
        with suppress(ConnectionError, ssl.SSLError):
            writer = _Writer(self._host, self._send)
            writer.request(request.method, target, request.body, without_none(request.headers))
        response = HTTPResponse(cast(socket.socket, _Reader(self._receive)), method=request.method)
        response.begin()
        self._expects_eof = response.length is None and not response.chunked
        return response

    def is_reusable(self) -> bool:
        """Report whether an idle connection is still open, and has nothing to read."""
        if self._is_inherited():
            return False
        timeout = self._socket.gettimeout()
        self._socket.settimeout(0)
        try:
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        finally:
            self._socket.settimeout(timeout)
        return False

    def discard(self) -> None:
        """Close a connection that no thread of this process uses, without disturbing other processes."""
        self._socket.close()

    def close(self) -> None:
        if self._is_inherited():
            self.discard()
            return
        with suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # wakes a reader, and leaves TLS in place
        with self._lock:
            self._socket.close()

    def _is_inherited(self) -> bool:
        return self._pid != os.getpid()

    def _send(self, data: bytes) -> None:
        rest = memoryview(data)
        while rest:
            rest = rest[self._wait(self._socket.send, rest):]

    def _receive(self, buffer: memoryview) -> int:
        size = self._wait(self._socket.recv_into, buffer)
        if size == 0 and not self._expects_eof:  # http.client would accept some truncated responses
            raise ConnectionResetError("the connection was closed")
        return size

    def _wait(self, operation: Callable[[memoryview], int], buffer: memoryview) -> int:
        if self._is_inherited():
            raise ConnectionAbortedError("the connection belongs to the parent process")
        start = time.monotonic()
        while True:
            with suppress(TimeoutError), self._lock:
                return operation(buffer)
            self._on_silence(time.monotonic() - start)


class _Writer(HTTPConnection):
    """Formats a request for a function that sends it."""

    def __init__(self, host: str, send: Callable[[bytes], None]) -> None:
        super().__init__(host)
        self._write = send

    def send(self, data: Any) -> None:
        self._write(data)


class _Reader(io.RawIOBase):
    """The part of a socket that HTTPResponse uses."""

    def __init__(self, receive: Callable[[memoryview], int]) -> None:
        self._receive = receive

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        return self._receive(buffer)
