"""What the clients do while nothing fails."""

import random
from pathlib import Path

from kvnode import ConflictError, FunctionError, KvnodeError, NotFoundError
from nodes import Node
from scenario import CONTENT, KINDS, STRONG, Scenario, on_each_kind

ODD_KEYS = ["..", ".", "/", "a//../b", "%", "%2F", "a b+c&d=#?;", "*", "\ufeffü😀", "\0\n", b"\xff\xfe"]
MAX_INT64 = 2**63 - 1


class Tables(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.client = cls.connector()(cls.enterClassContext(Node("a")).address)

    def test_missing_table_is_not_an_absent_key(self):
        table = self.new_table()
        self.assertIn(table.name, [info["name"] for info in self.client.tables()])
        table.drop()
        for action in (lambda: table.get("k"), table.watch):
            with self.fails(NotFoundError, "no_table"):
                action()

    @on_each_kind
    def test_odd_keys_and_values_round_trip(self, table):
        for key in ODD_KEYS:
            table.put(key, key)
        values = [key.encode() if isinstance(key, str) else key for key in ODD_KEYS]
        self.assertEqual([table.get(key).value for key in ODD_KEYS], values)
        self.assertEqual([entry.value for entry in table.get_many(ODD_KEYS)], values)
        self.assertCountEqual([entry.key for entry in table.scan(page_size=2)], ODD_KEYS)

    @on_each_kind
    def test_conditions(self, table):
        first = table.put("k", "1", if_exists=False)
        table.put("k", "", if_unchanged=first.context)
        for condition in ({"if_exists": False}, {"if_unchanged": first.context}):
            with self.fails(ConflictError, "conflict"):
                table.put("k", "3", **condition)
        with self.fails(KvnodeError, "bad_request"):
            table.put("k", "3", if_misspelled=True)
        self.assertEqual(table.get("k").text(), "")
        table.delete("k", if_exists=True)
        self.assertIsNone(table.get("k").text())

    def test_null_options_are_left_out(self):
        table = self.new_table(**STRONG)
        self.assertEqual([table.incr("k", 1, idempotency_key=None) for _ in range(2)], [1, 2])
        changes = self.changes(table, since=None)
        table.put("k", "v", if_unchanged=table.get("k").context, if_exists=None, context=None, ttl=None)
        self.assertEqual(next(changes).entry.text(), "v")
        table.put_many([(str(n), "") for n in range(100)])
        self.assertEqual(len(table.page(after=None, limit=None).entries), 100)
        self.assertRaises((TypeError, KvnodeError), table.put, "k", "w", if_unchanged=None)

    def test_limit_of_zero_never_means_everything(self):
        table = self.new_table(**STRONG)
        table.put("k", "v")
        self.assertEqual([len(list(table.scan(limit=limit))) for limit in (0, None)], [0, 1])
        self.assertEqual([table.count(limit=limit) for limit in (0, None)], [0, 1])
        for refused in (
            lambda: table.page(limit=0),
            lambda: list(table.scan(page_size=0)),
            lambda: list(table.scan(limit=-1)),
            lambda: self.client.txn({"then": [{"op": "scan", "table": table.name, "query": {"limit": 0}}]}),
        ):
            self.assertRaisesRegex((TypeError, ValueError), "must be positive", refused)

    def test_strings_are_not_taken_for_pairs(self):
        self.assertRaises(TypeError, self.new_table().put_many, ["id", "42"])

    def test_update_merges_the_siblings_of_concurrent_writes(self):
        table = self.new_table()
        context = table.put("k", "base").context
        table.put("k", "a", context=context)
        table.put("k", "b", context=context)
        table.update("k", lambda entry: "".join(sorted(sibling.text() for sibling in entry.siblings)))
        self.assertEqual([sibling.text() for sibling in table.get("k").siblings], ["ab"])

    def test_update_refuses_a_key_that_json_merge_has_not_resolved(self):
        table = self.new_table(handler="json-merge", schema="none")
        context = table.put("k", "{}").context
        table.put("k", "not JSON", context=context)
        table.put("k", '{"a":1}', context=context)
        with self.fails(ConflictError, "conflict") as caught:
            table.update("k", lambda entry: self.fail("the function was called"))
        self.assertEqual(caught.exception.details["state"], table.get("k").state)
        table.update("k", lambda entry: str(len(entry.siblings)), allow_unresolved=True)
        self.assertEqual([sibling.text() for sibling in table.get("k").siblings], ["2"])

    @on_each_kind
    def test_update_runs_again_after_another_write(self, table):
        others = ["b", "a"]

        def append(entry):
            if others:
                table.put("k", others.pop())
            return f"{entry.text()}!"

        table.update("k", append)
        others.append("c")
        self.assertEqual(table.get("k").text(), "b!")
        with self.fails(ConflictError, "conflict"):
            table.update("k", append, attempts=1)
        table.update("k", lambda entry: None)
        self.assertFalse(table.get("k").exists)

    @on_each_kind
    def test_update_does_not_apply_the_default_time_to_live(self, table):
        self.client.request("PATCH", f"/v1/tables/{table.name}", json={"ttl": "7d"})
        table.put("k", "1")
        table.expire("k", 3600)
        table.update("k", lambda entry: "2")
        self.assertLess(table.get("k").ttl_ms, 86_400_000)
        table.persist("k")
        table.update("k", lambda entry: "3")
        self.assertIsNone(table.get("k").expires)

    def test_transactions_keep_64_bits(self):
        for kind in ("strong", "sharded"):
            table = self.new_table(**KINDS[kind])
            key = {"table": table.name, "key": b"\xff"}
            self.assertEqual(table.incr(b"\xff", MAX_INT64), MAX_INT64)
            txn = {
                "if": [key | {"min": MAX_INT64}],
                "then": [key | {"op": "incr", "by": 1 - MAX_INT64, "ttl": 3600}],
                "else": [key | {"op": "get"}],
            }
            results = [self.client.txn(txn, idempotency_key=kind + attempt) for attempt in "aab"]
            self.assertEqual([result.succeeded for result in results], [True, True, False])
            self.assertEqual([result.entries[0].json() for result in results], [1, 1, 1])
            self.assertEqual(table.get(b"\xff", at_least=results[0].version).text(), "1")

    def test_pages_cross_shards(self):
        table = self.new_table(**KINDS["sharded"])
        table.put_many([(key, "") for key in "abcde"])
        self.client.request("POST", f"/v1/tables/{table.name}/shards/split", query={"key": "c"})
        page = table.page(after=table.page(limit=1).next, limit=2)
        self.assertEqual([entry.key for entry in page.entries], ["b", "c"])
        self.assertEqual([entry.key for entry in table.scan(reverse=True, limit=3, page_size=2)], list("edc"))
        self.assertEqual(table.count(from_="b", to="e"), 3)

    def test_index_tells_numbers_from_strings(self):
        table = self.new_table(**STRONG)
        table.put_many([("number", '{"n":7}'), ("string", '{"n":"7"}')])
        self.client.request("PUT", f"/v1/tables/{table.name}/indexes/n", query={"wait": True}, json={})
        self.assertEqual([entry.key for entry in table.scan(index="n", equal="7")], ["string"])
        step = {"op": "scan", "table": table.name, "query": {"index": "n", "from_": 7, "to": 8}}
        self.assertEqual([entry.key for entry in self.client.txn({"then": [step]}).pages[0].entries], ["number"])

    def test_update_does_not_turn_a_redis_hash_into_a_string(self):
        backup = Path(__file__).parents[2] / "testdata/redis/1/backup.kvnode"
        self.client.request("POST", "/v1/restore", query={"storage": "memory"}, body=backup.read_bytes())
        table = self.client.table("redis-eventual")
        table.update("string", lambda entry: entry.type)
        self.assertEqual(table.get("string").text(), "string")
        for key in ("hash", "set"):
            with self.fails(KvnodeError, "unsupported"):
                table.update(key, lambda entry: "x")
            self.assertEqual(table.get(key).type, key)

    def test_bags(self):
        table = self.new_table(type="bag", **STRONG)
        table.put_many([("k", "red"), ("k", b"\xff"), ("k", "")])
        self.assertEqual([table.remove("k", "red"), table.remove("k", "red")], [True, False])
        self.assertEqual(table.get("k").values, [b"", b"\xff"])
        for action in (lambda: table.update("k", lambda entry: "x"), lambda: list(table.get_stream("k"))):
            with self.fails(KvnodeError, "unsupported"):
                action()

    def test_functions(self):
        module = Path(__file__).parents[2] / "plugins/examples/queue/queue.wasm"
        self.client.request("PUT", "/v1/plugins/queue", body=module.read_bytes())
        table = self.new_table(**STRONG)
        table.call("queue", [b"\xff"], b"push 1 \xfe")
        self.assertEqual(table.query("queue", [b"\xff"], "head"), b"\xfe")
        with self.fails(FunctionError, "refused") as caught:
            table.call("queue", [b"\xff"], "push 1 more")
        self.assertEqual(caught.exception.details["reason"], "the queue is full")

    def test_documents_and_their_schema(self):
        table = self.new_table(documents=True)
        options = table.info()["options"]
        self.assertEqual([options[name] for name in ("handler", "storage", "schema")], ["json-merge", "disc", "true"])
        with self.fails(KvnodeError, "invalid_value"):
            table.put("k", '{"n":')
        table.alter(schema={"properties": {"itemCount": {"minimum": 0}}})
        with self.fails(KvnodeError, "invalid_value") as caught:
            table.put("k", '{"itemCount":-1}')
        self.assertIn('"/itemCount"', str(caught.exception))
        with self.fails(KvnodeError, "table_exists"):
            table.create(documents=True)
        table.create(documents=True, if_not_exists=True)
        self.assertEqual(table.alter(schema=True)["options"]["schema"], "true")
        table.alter(schema="none")
        table.put("k", "text")

    def test_large_value_needs_a_stream(self):
        table, chunks = self.new_table(**CONTENT), [random.randbytes(1 << 20) for _ in range(9)]
        table.put_stream("..", [b"", *chunks])
        self.assertTrue(b"".join(table.get_stream("..")) == b"".join(chunks))
        self.assertEqual(table.get("..").content.size, 9 << 20)
        with self.fails(KvnodeError, "value_too_large"):
            table.update("..", lambda entry: "")

    def test_file_keeps_its_type(self):
        table = self.new_table(**CONTENT)
        table.put_stream("k", [b"x" * 200], content_type="image/png")
        self.assertEqual(b"".join(table.get_stream("k")), b"x" * 200)
        table.update("k", lambda entry: "updated")
        table.modify("k", lambda entry: "modified")
        self.assertEqual(table.get("k").content.type, "image/png")
        table.put("k", "no type")
        self.assertIsNone(table.get("k").content.type)
        with self.fails(KvnodeError, "unsupported"):
            self.new_table().put("k", "", content_type="image/png")

    def test_each_sibling_of_a_file_is_streamed(self):
        table, values = self.new_table(**CONTENT), [b"left" * 100, b"right" * 100]
        context = table.put("k", "base").context
        for value in values:
            table.put("k", value, context=context)
        self.assertEqual([b"".join(table.get_stream("k", sibling=s.dot)) for s in table.get("k").siblings], values)

    def test_failing_source_stores_nothing(self):
        table = self.new_table(**CONTENT)
        with self.assertRaises(TypeError):
            table.put_stream("k", [b"part", 7])
        with self.fails(NotFoundError, "not_found"):
            list(table.get_stream("k"))

    @on_each_kind
    def test_watch_resumes_from_a_token(self, table):
        changes = self.changes(table, key="k*")
        table.put("other", "")
        table.put("k", "1")
        first = next(changes)
        self.assertEqual((first.type, first.entry.text()), ("put", "1"))
        table.delete("k")
        second = next(self.changes(table, key="k*", since=first.token))
        self.assertEqual((second.type, second.entry.exists), ("delete", False))

    def test_watch_has_long_and_previous_values(self):
        table = self.new_table(watch_previous=True, **STRONG)
        table.put("k", "€" * 100_000)
        changes = self.changes(table, since="start")
        first = next(changes)
        table.put("k", "")
        self.assertTrue(first.entry.text() == next(changes).previous.text() == "€" * 100_000)
