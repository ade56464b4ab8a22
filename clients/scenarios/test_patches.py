"""An edit of a large value costs what it changes, and any doubt about a patch falls back to the whole value."""

import json
import re
from http.client import HTTPResponse

from nodes import Node
from proxy import Proxy, forward, lose_response, refuse
from scenario import KINDS, Scenario

SUM = {"handler": "json-merge", "handler_config": '{"/n":"sum"}'}
MAX_BYTES = 1500

NO_SOURCE = refuse(409, "bad_patch")


def document(size=100_000):
    shapes = {f"shape {i}": {"x": i * 37 % 2000, "color": "grün", "fill": "transparent"} for i in range(size // 62)}
    return {"n": 0, "shapes": shapes, "last": 0}


def edited(entry, last=0):
    value = entry.json()
    return value | {"n": value["n"] + 1, "last": value["last"] + last}


def head_bytes(headers):
    return sum(len(f"{name}: {value}\r\n") for name, value in headers.items())


def first_lines(count):
    return lambda response: b"".join(response.readline() for _ in range(count))


def damaged(read=HTTPResponse.read):
    def serve(handler):
        status, headers, body = handler.forward(read)
        handler.respond(status, headers, re.sub(rb'"value_patch":"[^"]*"', b'"value_patch":"AQ=="', body))
    return serve


class PatchTest(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node("a"))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address)

    def opened(self, value, **options):
        """Return a table with this value at the key "k", the same table behind a proxy, and a read from there."""
        table = self.new_table(**options)
        table.put("k", value)
        self.proxy = self.enterContext(Proxy(self.node, []))
        proxied = self.connect(self.proxy.address).table(table.name)
        return table, proxied, proxied.get("k")

    def metered(self, read=HTTPResponse.read):
        """Return a fault that only adds the sizes of a request and its response to self.sizes."""
        def serve(handler):
            status, headers, body = handler.forward(read)
            self.sizes.append(len(handler.requestline) + head_bytes(handler.headers) + len(handler.body))
            self.sizes.append(head_bytes(headers) + len(body))
            handler.respond(status, headers, body)
        return serve

    def setUp(self):
        self.sizes = []

    def patched_puts(self):
        return ["patch=true" in request.path for request in self.proxy.requests if request.command == "PUT"]

    def test_saves_and_gets_are_small_also_with_siblings(self):
        for size in 100_000, 1 << 20:
            table, proxied, seen = self.opened(document(size), **SUM)
            self.proxy.faults = [self.metered()] * 6
            own = proxied.save(seen, edited(seen, last=1))
            proxied.save(own, edited(own))
            table.save(own, edited(own, last=1))
            merged, want = proxied.get("k"), table.get("k")
            self.assertEqual(merged.json(), document(size) | {"n": 3, "last": 2})
            self.assertEqual(len(merged.siblings), 2)
            self.assertTrue(merged.raw | {"read_id": want.raw["read_id"]} == want.raw)
            self.assertNotIn("value_patch", json.dumps(merged.raw))
            proxied.save(json.loads(json.dumps(merged.raw)), edited(merged))
            self.assertEqual(proxied.get("k").json()["n"], 4)
            self.assertLess(max(self.sizes), MAX_BYTES, self.sizes)

    def test_modify_in_a_loop_is_small(self):
        for options in SUM, KINDS["eventual"], KINDS["strong"]:
            table, proxied, _ = self.opened(document(), **options)
            self.proxy.faults = [self.metered()] * 9
            for _ in range(3):
                proxied.modify("k", lambda entry: edited(entry, last=1))
            self.assertEqual(table.get("k").json(), document() | {"n": 3, "last": 3})
            self.assertLess(max(self.sizes), MAX_BYTES, self.sizes)

    def test_bytes_that_are_not_text(self):
        for options in KINDS.values():
            table, proxied, seen = self.opened(bytes(range(256)) * 8, **options)
            proxied.modify("k", lambda entry: entry.value + b"\xff")
            self.assertEqual([table.get("k").value, proxied.get("k").value], [seen.value + b"\xff"] * 2)

    def test_a_refused_patch_is_sent_whole_and_counts_once(self):
        stale = refuse(409, "stale_context")
        for faults, patched in [
            ([NO_SOURCE], [True, False]), ([stale], [True, False]),
            ([NO_SOURCE, stale], [True, False, False]), ([lose_response], [True, True]),
            ([lose_response, NO_SOURCE], [True, True, False]), ([NO_SOURCE, lose_response], [True, False, False]),
        ]:
            table, proxied, seen = self.opened(document(2000), **SUM)
            self.proxy.faults = list(faults)
            proxied.save(seen, edited(seen))
            self.proxy.faults = [forward, *faults]
            proxied.modify("k", edited)
            self.assertEqual(table.get("k").json(), document(2000) | {"n": 2})
            self.assertEqual(self.patched_puts(), 2 * patched)

    def test_a_get_reads_again_after_a_damaged_patch(self):
        _, proxied, seen = self.opened(document(2000), **SUM)
        self.proxy.faults = [damaged()]
        self.assertEqual(proxied.get("k").value, seen.value)
        self.assertEqual(len(self.proxy.requests), 3)

    def test_a_watch_of_many_keys_shows_their_values(self):
        table, _, _ = self.opened(document(2000), **SUM)
        changes = self.changes(table)
        for i in range(600):  # with more keys than either end remembers
            key, value = f"k{i % 2 if i % 3 else i}", document(2000) | {"n": i}
            table.put(key, value)
            self.assertEqual(next(changes).entry.json(), value)
        for i in range(3, 600, 30):
            table.modify(f"k{i}", edited)
            self.assertEqual(next(changes).entry.json()["n"], i + 1)

    def test_a_watch_names_the_value_that_it_has_and_resumes_after_a_damaged_patch(self):
        table, proxied, seen = self.opened(document(), **SUM)
        with_token = table.watch()
        self.addCleanup(with_token.close)
        since = next(iter(with_token)).token
        table.save(seen, edited(seen))
        self.proxy.faults = [self.metered(first_lines(3)), damaged(first_lines(3)), self.metered(first_lines(3))]
        changes = self.changes(proxied, key="k", since=since)
        self.assertEqual(next(changes).entry.json(), document() | {"n": 1})
        self.assertLess(max(self.sizes), MAX_BYTES)
        table.modify("k", edited)
        self.assertEqual(next(changes).entry.json(), document() | {"n": 2})
        self.assertEqual([bool(r.headers["Kvnode-Have"]) for r in self.proxy.requests[1:4]], [True, True, False])
