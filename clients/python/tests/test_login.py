"""Access tokens from a function. The node is simulated."""

import base64
import json
import socket
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from unittest import mock
from urllib.error import HTTPError, URLError
from urllib.parse import parse_qs, urlsplit

import kvnode.asyncio
from kvnode import AccessError, Client, Grant, UnavailableError, UnconfirmedSaveError

REFUSAL = {"code": "unauthenticated", "message": "the token has expired"}
IDENTITY = {"name": "app:anna", "end_user": True, "grants": [{"role": "read", "table": "t", "prefix": "anna/"}]}


class Node(BaseHTTPRequestHandler):
    """Accepts the token "new", and "old" for the start of a watch."""

    def do_GET(self):
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        since = parse_qs(urlsplit(self.path).query).get("since", [None])[0]
        if token:
            self.server.requests.append((token, since))
        status, lines = 401, [REFUSAL]
        if self.path == "/healthz":
            status, lines = 200, [{}]
        elif token == "new":
            status, lines = 200, [{"type": "ready"}, {"type": "synced", "token": "second"}] if since else [IDENTITY]
        elif since == "now":
            status, lines = 200, [{"type": "ready"}, {"type": "synced", "token": "first"}, {"error": REFUSAL}]
        self.send_response(status)
        self.end_headers()
        self.wfile.write("".join(json.dumps(line) + "\n" for line in lines).encode())

    def do_PUT(self):
        """Leave the first write unanswered."""
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.requests.append(self.headers["Authorization"].removeprefix("Bearer "))
        if len(self.server.requests) > 1:
            self.send_response(200)
            self.end_headers()
            self.wfile.write(b'{"entries": [{"context": "c"}]}')

    def log_message(self, *_):
        pass


class LoginTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), Node))
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        self.addCleanup(server.shutdown)
        self.requests = server.requests = []
        self.address = f"127.0.0.1:{server.server_port}"

    async def test_refused_request_is_repeated_with_the_next_token(self):
        tokens = iter(["old", "new"])

        async def token():
            return next(tokens)

        async with kvnode.asyncio.Client(self.address, token=token) as client:
            identity = await client.whoami()
        self.assertEqual((identity.name, identity.grants), ("app:anna", [Grant("read", "t", "anna/")]))
        self.assertEqual(self.requests, [("old", None), ("new", None)])

    def test_provider_that_is_not_reached_is_not_a_logout(self):
        wrapped = URLError("no route")
        wrapped.__context__ = socket.gaierror("temporary failure in name resolution")
        refusal = HTTPError("https://login.example.com/token", 400, "invalid_grant", None, None)
        for failure, expected in [
            (wrapped, UnavailableError), (TimeoutError(), UnavailableError), (ConnectionResetError(), UnavailableError),
            (refusal, AccessError), (FileNotFoundError(), AccessError),
        ]:
            token = mock.Mock(side_effect=failure)
            with self.subTest(failure=failure), self.assertRaises(expected):
                Client(self.address, token=token).table("t").put("k", "v")
            self.assertEqual((token.call_count, self.requests), (1, []))

    def test_unanswered_save_is_repeated_only_by_its_author(self):
        def jwt(subject, expires):
            claims = json.dumps({"iss": "i", "sub": subject, "exp": expires}).encode()
            return f"e30.{base64.urlsafe_b64encode(claims).decode().rstrip('=')}.x"

        tokens = iter([jwt("anna", 1), jwt("ben", 1), jwt("ben", 1), jwt("anna", 2)])
        table, seen = Client(self.address, token=lambda: next(tokens)).table("t"), {"key": "k", "absent": True}
        with self.assertRaises(UnconfirmedSaveError) as caught:
            table.save(seen, "1")
        with self.assertRaisesRegex(AccessError, "its author has logged in again"):
            table.save(seen, "1", idempotency_key=caught.exception.idempotency_key)
        table.save(seen, "1", idempotency_key=caught.exception.idempotency_key)
        self.assertEqual(self.requests, [jwt("anna", 1), jwt("anna", 2)])

    def test_same_token_is_not_sent_again(self):
        self.assertRaises(AccessError, Client(self.address, token=lambda: "old").whoami)
        self.assertEqual(len(self.requests), 1)

    def test_failure_of_the_function_is_the_cause(self):
        with self.assertRaises(AccessError) as caught:
            Client(self.address, token=lambda: 1 / 0).whoami()
        self.assertIsInstance(caught.exception.__cause__, ZeroDivisionError)

    def test_watch_waits_for_a_new_token(self):
        errors = []
        client = Client(self.address, token=lambda: "old" if len(errors) < 2 else "new")
        with client.table("t").watch(on_retry=errors.append) as watch:
            self.assertEqual([next(watch).token, next(watch).token], ["first", "second"])
        self.assertEqual(self.requests, [("old", "now"), ("old", "first"), ("new", "first")])

    def test_watch_with_a_fixed_token_ends(self):
        with Client(self.address, token="old").table("t").watch() as watch:
            self.assertRaises(AccessError, list, watch)
