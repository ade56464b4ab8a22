"""HTTPS and logins."""

import subprocess
import tempfile
from functools import partial

from kvnode import AccessError, UnavailableError
from nodes import Node, command
from scenario import Scenario

PASSWORD = "correct: hörse battery"


class Security(Scenario):
    @classmethod
    def setUpClass(cls):
        home = cls.enterClassContext(tempfile.TemporaryDirectory())
        run, users = partial(command, cwd=home, stderr=subprocess.PIPE), f"--users={home}/users.yaml"
        run("cert", "create-ca")
        run("cert", "create-node", "a", "127.0.0.1")
        cls.token = run("user", "add", "root", "--admin=*", "--token", users)
        run("user", "add", "anna", "--read=*", "--password-file=-", users, input=PASSWORD)
        node = Node("a", users, f"--tls-cert={home}/certs/node-a.crt", f"--tls-key={home}/certs/node-a.key")
        cls.address = cls.enterClassContext(node).address
        cls.connect = staticmethod(cls.connector(f"{home}/certs/ca.crt"))
        cls.client = cls.connect(cls.address, token=cls.token)

    def test_reader_cannot_write(self):
        table = self.new_table()
        readable = self.connect(self.address, user="anna", password=PASSWORD).table(table.name)
        changes = self.changes(readable)
        table.put_stream("k", ["v"])
        self.assertEqual(next(changes).entry.text(), "v")
        with self.fails(AccessError, "forbidden"):
            readable.put("k", "w")

    def test_login_is_required(self):
        with self.fails(AccessError, "unauthenticated"):
            self.connect(self.address).table("t").put("k", "v")

    def test_unknown_ca_is_refused(self):
        with self.assertRaisesRegex(UnavailableError, "certificate"):
            self.connector()(self.address, token=self.token, retry_timeout=0).table("t").put("k", "v")

    def test_address_without_a_scheme_uses_https_if_another_does(self):
        self.assertEqual(self.connector()([self.address.removeprefix("https://"), self.address]).address, self.address)

    def test_malformed_token_is_not_quoted(self):
        with self.assertRaises((TypeError, ValueError)) as caught:
            self.connect(self.address, token=f"{self.token}\nsecond line").tables()
        self.assertNotIn(self.token, str(caught.exception))

    def test_header_replaces_the_login(self):
        client = self.connect(self.address, user="anna", password=PASSWORD)
        for name in ("Authorization", "authorization"):
            client.request("PUT", "/v1/tables/header", json={}, headers={name: f"Bearer {self.token}"})
