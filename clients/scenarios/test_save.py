"""What save sends, and that a person's edit of any age counts once."""

import json
import os
import time
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from kvnode import ConflictError, KvnodeError, StaleContextError, UnconfirmedSaveError
from nodes import Node
from proxy import Handler, Proxy, lose_response, refuse, respond
from scenario import KINDS, STRONG, Scenario

SUM = {"handler": "json-merge", "handler_config": '{"/n":"sum"}', "schema": "none"}

STALE = refuse(409, "stale_context")
UNDECIDED = refuse(504, "not_acknowledged")
ACCEPT = respond(200, {"entries": [{"key": "k", "context": "next"}], "acked": 1})


def stored(entry: Any) -> Any:
    return json.loads(json.dumps(entry.raw))


class SaveScenario(Scenario):
    @classmethod
    def setUpClass(cls) -> None:
        cls.node = cls.enterClassContext(Node("a"))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address)

    def opened(self, value: object, **options: object) -> tuple[Any, Any]:
        """Return a table with this value at the key "k", and a read of it."""
        table = self.new_table(**SUM, **options)
        table.put("k", value)
        return table, table.get("k")

    def faulty(self, table: Any, *faults: Callable[[Handler], None], **options: object) -> Any:
        """Return the table at two addresses, where requests meet all these faults in turn."""
        self.proxy = proxy = self.enterContext(Proxy(self.node, faults))
        self.addCleanup(lambda: self.assertEqual(proxy.faults, []))
        return self.connect([proxy.address] * 2, **options).table(table.name)

    def sent(self, header: str) -> list[str | None]:
        return [request.headers[header] for request in self.proxy.requests]


class Merging(SaveScenario):
    def test_a_double_click_counts_once_and_returns_the_own_value(self) -> None:
        table, seen = self.opened({"n": 10})
        table.save(seen, {"n": 11})
        saved = table.save(stored(seen), {"n": 11})
        self.assertEqual((saved.key, saved.json(), saved.pending, saved.overlaps), ("k", {"n": 11}, False, []))
        self.assertEqual(table.get("k").json(), {"n": 11})
        table.save(saved, {"n": 12})
        self.assertEqual(table.get("k").json(), {"n": 12})

    @unittest.skipIf("BRIDGE" in os.environ, "the bridge carries one call at a time")
    def test_saves_at_the_same_time_count_once(self) -> None:
        table, seen = self.opened({"n": 10})
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: table.save(seen, {"n": 11}), range(4)))
        self.assertEqual(table.get("k").json(), {"n": 11})

    def test_the_answers_to_a_double_click_are_one_entry(self) -> None:
        table, seen = self.opened({"n": 10})
        for saved in [table.save(seen, {"n": 10, "paid": True}) for _ in range(2)]:
            table.save(saved, {"n": 11, "paid": True})
        self.assertEqual(table.get("k").json(), {"n": 11, "paid": True})

    def test_going_back_to_an_earlier_value_is_a_new_edit(self) -> None:
        table, seen = self.opened({"n": 10})
        for n in (11, 12, 11):
            table.save(seen, {"n": n})
        self.assertEqual(table.get("k").json(), {"n": 14})

    def test_two_people_with_one_client_both_count(self) -> None:
        table, _ = self.opened({"n": 10})
        for key, value, want in (("k", 11, 12), ("new", 1, 2)):
            for form in [stored(table.get(key)), stored(table.get(key))]:
                table.save(form, {"n": value})
                table.save(form, {"n": value})
            self.assertEqual(table.get(key).json(), {"n": want})

    def test_other_values_clients_and_keys_all_count(self) -> None:
        table, seen = self.opened({"n": 10})
        table.save(seen, {"n": 11})
        table.save(seen, {"n": 12})
        self.connect(self.node.address).table(table.name).save(seen, {"n": 11})
        table.save(seen, {"n": 11}, idempotency_key="another person")
        for _ in range(2):
            table.modify("k", lambda entry: {"n": entry.json()["n"] + 1})
        self.assertEqual(table.get("k").json(), {"n": 17})

    def test_a_second_click_repeats_an_unconfirmed_save(self) -> None:
        table, seen = self.opened({"n": 10})
        faulty = self.faulty(table, lose_response, lose_response, retry_timeout=0)
        self.assertRaises(UnconfirmedSaveError, faulty.save, seen, {"n": 11})
        self.proxy.faults.clear()
        faulty.save(seen, {"n": 11})
        self.assertEqual(table.get("k").json(), {"n": 11})

    def test_a_deleted_key_is_created_again_with_the_same_value(self) -> None:
        table, _ = self.opened({})
        absent = table.get("new")
        for _ in range(2):
            table.save(absent, {"n": 1})
            table.save(absent, {"n": 1})
            self.assertEqual(table.get("new").json(), {"n": 1})
            table.delete("new")

    def test_result_names_the_overlaps(self) -> None:
        table, seen = self.opened({"title": "a"})
        self.assertIsNone(table.save(seen, {"title": "b"}).conflict)
        saved = table.save(seen, {"title": "c"})
        self.assertEqual((saved.overlaps, saved.num_overlaps), (["/title"], 1))
        self.assertEqual(self.client.conflict(saved.conflict).overlaps, ["/title"])

    def test_old_read_is_merged_after_a_restart(self) -> None:
        node = self.enterContext(Node("a"))
        table = self.connect(node.address).table("t").create(storage="disk", sync="always", **SUM)
        table.put("k", '{ "n": 1.0e2 }')  # no client serializes it like this
        seen = stored(table.get("k"))
        for total in (101, 102):
            table.put("k", {"n": total, "theirs": True})
        node.restart()
        table = self.connect(node.address).table("t")
        for _ in range(2):
            table.save(seen, {"n": 110, "mine": True}, idempotency_key="once")
        table.save(seen, {"n": 1100})
        self.assertEqual(table.get("k").json(), {"n": 1112, "theirs": True, "mine": True})

    def test_stored_entries_keep_their_bytes(self) -> None:
        table = self.new_table(handler="lww", merge="three-way")
        for key in ("ü", "é".encode(), b"\xff"):
            seen = table.get(key)
            self.assertEqual((seen.key, seen.exists), (key, False))
            for value in (b"", b"\xfe\x00", "\ufeffü".encode(), b"last"):
                self.faulty(table, *[STALE] * seen.exists, ACCEPT).save(stored(seen), value)
                self.assertEqual(self.proxy.requests[-1].body, (seen.value or b"") + value)
                seen = table.save(stored(seen), value)
                self.assertEqual([seen.value, *(one.value for one in table.get(key).siblings)], [value, value])

    def test_entry_of_any_read_can_be_saved(self) -> None:
        table = self.new_table(**SUM)
        changes = self.changes(table)
        table.put("k", {"n": 0})
        reads = [next(changes).entry, *table.get_many(["k"]), *table.scan(), *table.scan(key="k*", value="*")]
        for seen in reads:
            table.save(seen, {"n": 1})
        self.assertEqual(table.get("k").json(), {"n": 4})

    def test_any_entry_of_an_absent_key_can_be_saved(self) -> None:
        table = self.new_table(**SUM)
        table.put("k", {"n": 5})
        changes = self.changes(table)
        table.delete("k")
        deleted = next(change.entry for change in changes if change.type == "delete")
        for seen in (deleted, table.get("k"), *table.get_many(["k"]), {"key": "k", "absent": True}):
            table.save(seen, {"n": 1})
        self.assertEqual(table.get("k").json(), {"n": 4})

    def test_document_may_begin_with_a_byte_order_mark(self) -> None:
        self.assertEqual(self.opened(b'\xef\xbb\xbf{"n":1}')[1].json(), {"n": 1})

    def test_erased_value_cannot_be_saved_but_its_key_can(self) -> None:
        table, seen = self.opened({"n": 100})
        table.put("other", {})
        for erase in (lambda: table.erase("k"), lambda: self.assertEqual(table.erase_prefix("k"), 1)):
            erase()
            with self.fails(ConflictError, "erased"):
                table.save(seen, {"n": 101})
            self.assertEqual([entry.key for entry in table.scan()], ["other"])
            seen = table.save(table.save(table.get("k"), {"n": 1}), {"n": 2})
            self.assertEqual(table.get("k").json(), {"n": 2})

    def test_unresolved_key_keeps_its_other_siblings(self) -> None:
        table, seen = self.opened({})
        for value in ("not JSON", '{"n":1}'):
            table.put("k", value, context=seen.context)
        table.save(table.get("k"), {"n": 2})
        self.assertEqual([sibling.text() for sibling in table.get("k").siblings], ["not JSON", '{"n":2}'])

    def test_keeps_the_expiry_time(self) -> None:
        table, seen = self.opened({"n": 1}, ttl="7d")
        seen = table.save(seen, {"n": 1}, ttl=3600)
        table.save(seen, {"n": 2})
        self.assertLess(table.get("k").ttl_ms, 86_400_000)

    def test_other_tables_are_unsupported(self) -> None:
        for options in (*KINDS.values(), STRONG | {"type": "bag"}, SUM | {"order": "home"}):
            table = self.new_table(**options)
            for _ in range(2):  # an absent key, and one with a value that a content table does not list
                with self.subTest(options), self.fails(KvnodeError, "unsupported") as caught:
                    table.save(next(iter(table.scan()), None) or table.get("k"), "mine")
                self.assertIn("update", str(caught.exception))
                table.put("k", "v" * 200)

    def test_lost_request_or_response_counts_once(self) -> None:
        for fault in (lose_response, refuse(502), refuse(200)):
            table, seen = self.opened({"n": 1})
            saved = self.faulty(table, fault).save(seen, {"n": 2})
            table.save(saved, {"n": 12})
            self.assertEqual(table.get("k").json(), {"n": 12})

    def test_unconfirmed_save_is_repeated_with_the_key_of_its_error(self) -> None:
        table, seen = self.opened({"n": 1})
        with self.fails(UnconfirmedSaveError, "not_acknowledged") as caught:
            self.faulty(table, lose_response, lose_response, retry_timeout=0).save(seen, {"n": 2})
        key = caught.exception.idempotency_key
        self.assertEqual(self.sent("Idempotency-Key"), [key, key])
        table.modify("k", lambda entry: {"n": entry.json()["n"] + 10})
        saved = table.save(stored(seen), {"n": 2}, idempotency_key=key)
        table.save(saved, {"n": 102})
        self.assertEqual(table.get("k").json(), {"n": 112})


class Requests(SaveScenario):
    def test_first_attempt_has_only_the_value(self) -> None:
        table, seen = self.opened("v")
        saved = self.faulty(table, ACCEPT).save(seen, "w")
        [request] = self.proxy.requests
        self.assertEqual((request.command, request.path.partition("?")[2], request.body), ("PUT", "key=k", b"w"))
        self.assertEqual([self.sent("Kvnode-" + name) for name in ("Save", "Context", "Retry", "Base-Length")],
                         [["first"], [seen.context], [None], [None]])
        prefix, seconds, _ = request.headers["Idempotency-Key"].split(".")
        self.assertEqual((prefix, saved.context), ("save", "next"))
        self.assertAlmostEqual(int(seconds), time.time(), delta=60)

    def test_unchanged_value_writes_nothing(self) -> None:
        table, seen = self.opened({"n": 1})
        self.assertEqual(self.faulty(table).save(seen, seen.json()).context, seen.context)
        self.assertEqual(self.proxy.requests, [])

    def test_refuses_what_is_not_a_whole_entry(self) -> None:
        table, seen = self.opened("v")
        proxied = self.faulty(table)
        for incomplete in (*table.scan(keys_only=True), {"key": "k", "value": "v"}):
            with self.fails(KvnodeError, "bad_context"):
                proxied.save(incomplete, "w")
        for other in ("k", None, {"context": seen.context}, table.put("other", "v"), stored(seen) | {"value": {}}):
            with self.assertRaises(TypeError):
                proxied.save(other, "w")
        with self.assertRaises(TypeError):
            proxied.save(seen, None)
        with self.assertRaises(TypeError):
            proxied.save(seen, "w", if_exists=True)
        self.assertEqual(self.proxy.requests, [])

    def test_absent_key_has_no_base_and_may_have_no_context(self) -> None:
        table = self.faulty(self.new_table(**SUM), refuse(404, "not_found"), STALE, ACCEPT)
        table.save(table.get("k"), "")
        self.assertEqual(self.sent("Kvnode-Context")[1:], ["absent"] * 2)
        self.assertEqual(self.sent("Kvnode-Base-Length")[1:], [None] * 2)

    def test_pending_save_is_marked(self) -> None:
        table, seen = self.opened("v")
        queued = respond(200, {"entries": [{"key": "k", "context": "next"}], "acked": 0, "pending": True})
        self.assertIs(self.faulty(table, queued).save(seen, "w").pending, True)

    def test_is_the_first_attempt_until_one_is_in_doubt(self) -> None:
        table, seen = self.opened("v")
        self.faulty(table, refuse(503, "not_ready"), STALE, STALE, UNDECIDED, UNDECIDED, STALE, ACCEPT).save(seen, "w")
        self.assertEqual(self.sent("Kvnode-Save"), ["first"] * 4 + ["true"] * 3)
        self.assertEqual([seconds is not None for seconds in self.sent("Kvnode-Retry")], [False] * 4 + [True] * 3)
        self.assertEqual([request.body for request in self.proxy.requests], [b"w"] * 2 + [b"vw"] * 5)
        self.assertEqual(len(set(self.sent("Idempotency-Key"))), 1)

    def test_key_of_the_caller_says_nothing_about_earlier_attempts(self) -> None:
        table, seen = self.opened("v")
        for key in ("job-7", "save.soon.x", f"save.{int(time.time()) + 3600}.x"):
            self.faulty(table, UNDECIDED, ACCEPT).save(seen, "w", idempotency_key=key)
            self.assertEqual([self.sent(name) for name in ("Idempotency-Key", "Kvnode-Save", "Kvnode-Retry")],
                             [[key] * 2, ["true"] * 2, [None] * 2])

    def test_key_of_an_earlier_save_tells_its_age(self) -> None:
        table, seen = self.opened("v")
        self.faulty(table, ACCEPT).save(seen, "w", idempotency_key=f"save.{int(time.time()) - 86400}.x")
        self.assertEqual(self.sent("Kvnode-Save"), ["true"])
        self.assertIn(int(self.sent("Kvnode-Retry")[0]) - 86400, range(60, 120))

    def test_no_refusal_is_passed_on_after_an_unknown_outcome(self) -> None:
        table, seen = self.opened("v")
        for refusals in ([STALE, STALE], [refuse(400, "bad_context")], [refuse(503, "no_quorum")]):
            with self.fails(UnconfirmedSaveError, "not_acknowledged") as caught:
                self.faulty(table, UNDECIDED, *refusals, retry_timeout=0).save(seen, "w")
            self.assertIn(caught.exception.idempotency_key, str(caught.exception))

    def test_final_refusal_is_not_repeated(self) -> None:
        table, seen = self.opened("v")
        with self.fails(KvnodeError, "bad_context"):
            self.faulty(table, refuse(400, "bad_context")).save(seen, "w")

    def test_moves_on_from_a_node_that_lacks_the_version(self) -> None:
        table, seen = self.opened({"n": 0})
        first = self.enterContext(Proxy(self.node, [STALE, STALE]))
        both = self.connect([first.address, self.node.address], retry_timeout=0).table(table.name)
        both.save(seen, {"n": 1})
        both.get("k")
        self.assertEqual(len(first.requests), 2)
        self.assertEqual(table.get("k").json(), {"n": 1})

    def test_a_refusal_says_more_than_a_node_that_is_down(self) -> None:
        table, seen = self.opened("v")
        with Proxy(self.node, []) as down:
            stale = self.enterContext(Proxy(self.node, [STALE, STALE]))
        with self.fails(StaleContextError, "stale_context"):
            self.connect([stale.address, down.address], retry_timeout=0).table(table.name).save(seen, "w")
