"""The values, times and idempotency keys that the clients accept."""

import math
import uuid
from datetime import UTC, datetime, timedelta, timezone

from kvnode import KvnodeError
from nodes import Node, command
from proxy import Proxy, lose_response
from scenario import CONTENT, STRONG, Scenario, on_each_kind

HOUR_MS = 3_600_000

FILTERS = ("index", "prefix", "key", "value", "json_key", "content")


class Values(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node("a"))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address)

    def assert_hours_left(self, table, hours):
        self.assertAlmostEqual(table.get("k").ttl_ms, hours * HOUR_MS, delta=HOUR_MS / 4)

    @on_each_kind
    def test_objects_are_stored_as_compact_json(self, table):
        for value, text in (
            ({"z_z": 1, "é": [True, None, "\n"]}, '{"z_z":1,"é":[true,null,"\\n"]}'),
            ([], "[]"), (0, "0"), (1.5, "1.5"), (False, "false"),
        ):
            table.put("k", value)
            self.assertEqual((table.get("k").text(), table.get("k").json()), (text, value))

    def test_what_json_cannot_hold_is_refused(self):
        table = self.new_table()
        for value in (None, math.nan, {"n": math.inf}, {"data": b"x"}, {1, 2}):
            self.assertRaises(TypeError, table.put, "k", value)
        self.assertRaises(TypeError, table.put, {"id": 1}, "v")
        self.assertEqual(table.count(), 0)

    def test_objects_are_accepted_wherever_a_value_is(self):
        table = self.new_table(**STRONG)
        table.put_many([("a", {"n": 1}), ("b", {"n": 2})])
        self.assertEqual(table.modify("a", lambda entry: {"n": entry.json()["n"] + 10}), {"n": 11})
        self.assertEqual([entry.key for entry in table.scan(value={"n": 11})], ["a"])
        self.assertEqual(table.update("a", lambda entry: 0), 0)
        key = {"table": table.name, "key": "b"}
        txn = {"if": [key | {"value": {"n": 2}}], "then": [key | {"op": "put", "value": [3]}]}
        self.assertEqual([self.client.txn(txn).succeeded for _ in range(2)], [True, False])
        self.assertEqual([entry.json() for entry in table.scan()], [0, [3]])
        self.assertTrue(table.remove("b", [3]))

    def test_missing_value_does_not_widen_a_request(self):
        table = self.new_table(**STRONG)
        table.put("k", {"token": "secret"})
        table.add_index("token")
        table.put("logged out", {"token": None})
        for query in [{"index": "token", "equal": None}] + [{name: None} for name in FILTERS]:
            self.assertRaises(TypeError, table.count, **query)
            self.assertRaises(TypeError, table.page, **query)
            scan = {"op": "scan", "table": table.name, "query": query}
            self.assertRaises(TypeError, self.client.txn, {"then": [scan]})
        self.assertRaises(TypeError, self.changes, table, prefix=None)
        self.assertRaises(TypeError, table.trash, prefix=None)
        self.assertEqual([entry.key for entry in table.scan(index="token", to=False)], ["logged out"])
        key = {"table": table.name, "key": "k"}
        for name in ("version", "exists", "value"):
            txn = {"if": [key | {"min": 0, name: None}], "then": [key | {"op": "del"}]}
            self.assertRaises((TypeError, KvnodeError), self.client.txn, txn)
        self.assertRaises(TypeError, table.delete, "k", if_unchanged=None)
        self.assertTrue(table.get("k").exists)

    @on_each_kind
    def test_durations_and_points_in_time(self, table):
        table.put("k", "", ttl=timedelta(hours=1))
        self.assert_hours_left(table, 1)
        table.put("k", "", expires=datetime.now(timezone(timedelta(hours=-7))) + timedelta(hours=2))
        self.assert_hours_left(table, 2)
        table.expire("k", timedelta(hours=3))
        self.assert_hours_left(table, 3)
        table.expire("k", datetime.now(UTC) + timedelta(hours=4))
        self.assert_hours_left(table, 4)
        table.modify("k", lambda entry: "", ttl=timedelta(hours=5, milliseconds=500))
        self.assert_hours_left(table, 5)

    def test_transactions_and_tables_take_durations(self):
        table = self.new_table(ttl=timedelta(hours=2), **STRONG)
        table.put("k", "")
        self.assert_hours_left(table, 2)
        step = {"op": "put", "table": table.name, "key": "k", "value": "", "ttl": timedelta(hours=1)}
        self.client.txn({"then": [step]})
        self.assert_hours_left(table, 1)

    def test_stream_may_be_given_whole(self):
        table = self.new_table(**CONTENT)
        for source, value in ((b"\xff\0" * 100_000, b"\xff\0" * 100_000), ("text €", "text €".encode()), (b"", b"")):
            table.put_stream("k", source)
            self.assertTrue(b"".join(table.get_stream("k")) == value)

    def test_any_idempotency_key_has_one_form_on_the_wire(self):
        table, unique = self.new_table(**STRONG), uuid.uuid4()
        keys = {
            "order 1/2%": b"order 1/2%", "é": b"\xe9", "é€😀": "é€😀".encode(), b"\xff\xfe": b"\xff\xfe",
            "a\nb": b"base64:YQpi", b"\0\xff": b"base64:AP8=", 0: b"0", unique: str(unique).encode(),
            "x" * 5000: b"x" * 5000,
        }
        for count, (key, header) in enumerate(keys.items(), 1):
            with Proxy(self.node, [lose_response]) as proxy:
                self.assertEqual(self.connect(proxy.address).table(table.name).incr("k", 1, idempotency_key=key), count)
            sent = [request.headers["Idempotency-Key"] for request in proxy.requests if request.command == "POST"]
            self.assertEqual(sent, [header.decode("latin-1")] * 2)

    def test_idempotency_key_means_the_same_on_the_command_line(self):
        table = self.new_table(**STRONG)
        for text, key in (("order-1", "order-1"), ("заказ 2", "заказ 2"), ("é", "é".encode()), ("42", 42)):
            first = command("incr", table.name, "k", "--idempotency-key", text, "--addr", self.node.address)
            self.assertEqual(table.incr("k", 1, idempotency_key=key), int(first))
        self.assertEqual(table.get("k").json(), 4)
