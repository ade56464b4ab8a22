"""A blocking socket. The asyncio client has a module with the same interface."""

import os
import socket
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

_BUFFER_BYTES = 64 * 1024
_MIN_TIMEOUT = 0.001  # 0 would make the socket non-blocking


def dial(host: str, port: int, tls: ssl.SSLContext | None, timeout: float) -> "Socket":
    sock = socket.create_connection((host, port), timeout)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return Socket(tls.wrap_socket(sock, server_hostname=host) if tls else sock)


class Socket:
    """A call that raises TimeoutError can be repeated. Only close may be called from another thread.

    A forked child shares the socket with its parent, so it must not read, write or shut it down. Nor may it
    take the lock, whose holder may be a thread that exists only in the parent.
    """

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self._pid = os.getpid()
        self._lock = threading.RLock()  # keeps close from freeing a descriptor that is in use

    def send(self, data: memoryview, timeout: float) -> int:
        """Send the start of the data, and return its size."""
        with self._using(timeout):
            return self._socket.send(data)

    def receive(self, timeout: float) -> bytes:
        """Return some bytes, or none at the end."""
        with self._using(timeout):
            return self._socket.recv(_BUFFER_BYTES)

    def is_reusable(self) -> bool:
        """Report whether an idle socket is still open, and has nothing to read."""
        if self._is_inherited():
            return False
        try:
            self._socket.settimeout(0)
            self._socket.recv(1)
        except OSError as error:
            return isinstance(error, (BlockingIOError, ssl.SSLWantReadError))
        return False

    def close(self) -> None:
        """Close the socket, and end a call that waits for it."""
        if self._is_inherited():
            self.discard()
            return
        with suppress(OSError):
            socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # wakes a reader, and leaves TLS in place
        with self._lock:
            self._socket.close()

    def discard(self) -> None:
        """Close a socket that no thread of this process uses, without disturbing other processes."""
        self._socket.close()

    def _is_inherited(self) -> bool:
        return self._pid != os.getpid()

    @contextmanager
    def _using(self, timeout: float) -> Iterator[None]:
        if self._is_inherited():
            raise ConnectionAbortedError("the connection belongs to the parent process")
        with self._lock:
            self._socket.settimeout(max(timeout, _MIN_TIMEOUT))
            yield
