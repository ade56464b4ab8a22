"""The login of a client."""

import base64
import errno
import json
import re
import socket
from collections.abc import Callable

from .._encoding import to_base64
from .._errors import AccessError, UnavailableError
from ._runtime import MaybeAwaitable, result_of

_NO_ROUTE = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTUNREACH)
_MAX_CAUSES = 8  # a chain of causes may be a cycle


class Login:
    """Gives the Authorization header of a client's requests."""

    def __init__(
        self, token: str | Callable[[], MaybeAwaitable[str]] | None, user: str | None, password: str | None,
    ) -> None:
        if (token and (user or password)) or (password and not user):
            raise ValueError("give a token, or a user and a password")
        self._source = token if callable(token) else None
        self._fixed = "Basic " + to_base64(f"{user}:{password or ''}") if user else None
        if token and not callable(token):
            self._fixed = _bearer(token)

    @property
    def is_renewable(self) -> bool:
        """Whether the header comes from a function, so that a login that was refused may succeed later."""
        return self._source is not None

    async def header(self) -> str | None:
        """Return the current header, if there is a login. Raise a KvnodeError if the function gives no token."""
        if not self._source:
            return self._fixed
        try:
            return _bearer(await result_of(self._source()))
        except Exception as error:
            message = f"the function that gives the access token failed: {error}"
            if _is_network_failure(error):
                raise UnavailableError("unreachable", message, details={"lacks_token": True}) from error
            raise AccessError("unauthenticated", message) from error


def _is_network_failure(error: BaseException) -> bool:
    """Whether a provider was not reached. Each HTTP library has its own errors, but raises them from the socket's."""
    cause: BaseException | None = error
    for _ in range(_MAX_CAUSES):
        if cause is None:
            break
        has_no_route = isinstance(cause, OSError) and cause.errno in _NO_ROUTE
        if has_no_route or isinstance(cause, (ConnectionError, TimeoutError, socket.gaierror)):
            return True
        cause = cause.__cause__ or cause.__context__
    return False


def require_same_user(first: str | None, current: str | None) -> None:
    """Refuse to continue a write whose Authorization header is now that of another end user.

    A node keeps the idempotency keys of end users apart, so the write would count twice, and as theirs.
    """
    if first != current and _user_of(first or "") != _user_of(current or ""):
        advice = "repeat the write when its author has logged in again"
        raise AccessError("unauthenticated", f"the access token is now another user's: {advice}")


def _user_of(header: str) -> tuple[str, str] | None:
    """Return the issuer and subject of a JWT, or None for any other login."""
    try:
        claims = json.loads(base64.urlsafe_b64decode(header.split(".")[1] + "=="))
        return str(claims["iss"]), str(claims["sub"])
    except (LookupError, TypeError, ValueError):
        return None


def _bearer(token: object) -> str:
    # The error of http.client would quote the token.
    if not isinstance(token, str) or not re.fullmatch(r"[!-~]+", token.strip()):
        raise ValueError("an access token is one word of ASCII characters")
    return f"Bearer {token.strip()}"
