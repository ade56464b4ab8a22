"""What the clients repeat, and what they must not, when a response is lost or is an error."""

import random

from kvnode import CommittedError, ConflictError, KvnodeError, OutcomeUnknownError, PartialWriteError, UnavailableError
from nodes import Node
from proxy import Proxy, cut_after, cut_watch, lose_response, refuse
from scenario import CONTENT, KINDS, STRONG, Scenario


class Retries(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node("a"))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address)

    def faulty(self, *faults, **options):
        """Return a client with two addresses, whose requests meet all these faults in turn."""
        proxy = self.enterContext(Proxy(self.node, faults))
        self.addCleanup(lambda: self.assertEqual(proxy.faults, []))
        return self.connect([proxy.address] * 2, **options)

    def test_read_is_repeated(self):
        table = self.new_table()
        table.put("k", "v")
        client = self.faulty(lose_response, cut_after(5), refuse(502), refuse(502, "peer_failed"))
        self.assertEqual(client.table(table.name).get("k").text(), "v")

    def test_refused_write_is_repeated(self):
        client = self.faulty(*[refuse(503, code) for code in ("not_ready", "no_quorum", "overloaded")])
        self.assertEqual(client.table(self.new_table().name).incr("k"), 1)

    def test_retries_end(self):
        with self.fails(UnavailableError, "no_quorum"):
            self.faulty(*[refuse(503, "no_quorum")] * 2, retry_timeout=0).table("t").incr("k")

    def test_write_with_unknown_outcome_is_not_repeated(self):
        table = self.new_table(**STRONG)
        for fault in (lose_response, cut_after(5), refuse(503), refuse(502, "peer_failed")):
            with self.assertRaises(OutcomeUnknownError):
                self.faulty(fault).table(table.name).incr("k")
        self.assertEqual(table.get("k").text(), "2")

    def test_idempotency_key_counts_only_in_a_strong_table(self):
        strong, eventual = self.new_table(**STRONG), self.new_table()
        self.assertEqual(self.faulty(lose_response).table(strong.name).incr("k", 1, idempotency_key="a"), 1)
        with self.assertRaisesRegex(KvnodeError, "leave out the idempotency key"):
            eventual.incr("k", 1, idempotency_key="b")
        self.assertEqual([table.incr("k", 0) for table in (strong, eventual)], [1, 0])

    def test_update_is_applied_once(self):
        def update(table):
            client = self.faulty(cut_after(None), lose_response)
            client.table(table.name).update("k", lambda entry: (entry.text() or "") + "x")

        strong, eventual = self.new_table(**STRONG), self.new_table()
        update(strong)
        self.assertRaises(OutcomeUnknownError, update, eventual)
        self.assertEqual([table.get("k").text() for table in (strong, eventual)], ["x", "x"])

    def test_long_lists_are_split(self):
        pairs = [(f"k{n}", str(n)) for n in range(10_001)]
        eventual, strong = self.new_table(), self.new_table(**STRONG)
        eventual.put_many(pairs)
        entries = eventual.get_many([key for key, _ in pairs])
        self.assertEqual((entries[0].text(), entries[1000].text(), entries[10_000].text()), ("0", "1000", "10000"))
        for table, options in ((strong, {}), (eventual, {"atomic": True})):
            with self.fails(KvnodeError, "request_too_large"):
                table.put_many(pairs, **options)
        self.assertEqual(strong.count(), 0)
        strong.put_many(pairs, atomic=False, idempotency_key="all")
        self.assertEqual(strong.count(), len(pairs))

    def test_list_with_an_idempotency_key_is_not_split_after_a_refusal(self):
        table, pairs = self.new_table(**STRONG), [(f"k{n}", "first") for n in range(1001)]
        table.put_many(pairs, atomic=False, idempotency_key="once")
        table.put("k0", "later")
        with self.fails(KvnodeError, "request_too_large"):
            client = self.faulty(refuse(413, "request_too_large"))
            client.table(table.name).put_many(pairs, atomic=False, idempotency_key="once")
        self.assertEqual(table.get("k0").text(), "later")

    def test_large_list_is_one_batch_if_the_node_takes_it(self):
        table = self.new_table()
        with Proxy(self.node, []) as proxy:
            self.connect(proxy.address).table(table.name).put_many([(key, "v" * (3 << 20)) for key in "abc"])
        self.assertEqual((len(proxy.requests), table.count()), (1, 3))

    def test_committed_write_without_its_result_is_not_in_doubt(self):
        table = self.new_table(**STRONG)
        table.put("large", "v" * 100_000)
        step = {"table": table.name, "key": "large", "op": "get"}
        steps = [step | {"op": "incr", "key": "n"}] + [step] * 100  # a commit cannot hold this result
        with self.fails(CommittedError, "not_acknowledged") as caught:
            self.faulty(lose_response).txn({"then": steps})
        self.assertNotIn("may have been", str(caught.exception))
        self.assertEqual(table.get("n").text(), "1")

    def test_unacknowledged_write_is_committed_only_in_a_strong_table(self):
        for options in (STRONG, {}):
            table = self.faulty(refuse(504, "not_acknowledged")).table(self.new_table(**options).name)
            with self.fails(OutcomeUnknownError, "not_acknowledged") as caught:
                table.put("k", "1", idempotency_key="a")
            self.assertEqual(isinstance(caught.exception, CommittedError), options == STRONG)

    def test_failed_part_says_what_was_written(self):
        pairs = [(f"k{n}", "") for n in range(2500)]
        for fault, uncertain in ((refuse(403, "forbidden"), 0), (lose_response, 1000)):
            table = self.new_table()
            client = self.faulty(refuse(413, "request_too_large"), cut_after(None), fault)
            with self.assertRaises(PartialWriteError) as caught:
                client.table(table.name).put_many(pairs, atomic=False)
            details = caught.exception.details
            self.assertEqual((details["written"], details["uncertain"]), (1000, uncertain))
            self.assertEqual(table.count(), 1000 + uncertain)

    def test_value_that_is_sent_once_is_in_the_sibling_too(self):
        table = self.new_table(**STRONG)
        for value in (b"v" * 2000, b"\xff" * 2000):
            table.put("k", value)
            result = self.client.txn({"then": [{"op": "get", "table": table.name, "key": "k"}]})
            for entry in (table.get("k"), table.get_many(["k"])[0], result.entries[0]):
                self.assertEqual((entry.value, entry.siblings[0].value), (value, value))

    def test_transaction_is_applied_once(self):
        table = self.new_table(**STRONG)
        client = self.faulty(lose_response, refuse(504, "outcome_unknown"), lose_response)
        client.txn({"then": [{"op": "incr", "table": table.name, "key": "k"}]})
        self.assertEqual(table.get("k").text(), "1")

    def test_later_refusal_leaves_the_outcome_unknown(self):
        client = self.faulty(lose_response, refuse(503, "no_quorum"), retry_timeout=0)
        with self.assertRaises(OutcomeUnknownError):
            client.txn({"then": [{"op": "incr", "table": self.new_table(**STRONG).name, "key": "k"}]})

    def test_watch_resumes_within_a_batch_and_after_a_rate_limit(self):
        for kind in ("strong", "sharded"):
            table = self.new_table(**KINDS[kind])
            changes = self.changes(table)
            table.put_many([(key, "") for key in "abcd"])
            keys = [(first := next(changes)).entry.key]
            client = self.faulty(cut_watch(1), refuse(429, "too_many_requests"), cut_watch(0), cut_watch(2))
            resumed = self.changes(client.table(table.name), since=first.token)
            self.assertCountEqual(keys + [next(resumed).entry.key for _ in range(3)], "abcd")

    def test_download_resumes_unless_the_value_was_replaced(self):
        value = random.randbytes(2_000_000)
        for table in (self.new_table(), self.new_table(**CONTENT)):
            table.put("k", value)
            self.assertTrue(b"".join(self.faulty(cut_after(1_000_000)).table(table.name).get_stream("k")) == value)
            chunks = iter(self.faulty(cut_after(1_000_000)).table(table.name).get_stream("k"))
            next(chunks)
            table.put("k", value[::-1])
            with self.fails(ConflictError, "conflict"):
                list(chunks)
