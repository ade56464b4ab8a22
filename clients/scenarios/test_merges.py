"""That each edit of a three-way table counts exactly once. The handler computes x + y - base."""

import signal
import time
from pathlib import Path

from kvnode import ConflictError
from nodes import Node, command, start_cluster, stop
from proxy import Proxy, forward, lose_response, refuse
from scenario import Scenario

SUM = Path(__file__).parents[2] / "internal/dev/test/sumhandler/sum.wasm"


def add(amount, meanwhile=lambda: None):
    """Return a change that adds to a number. `meanwhile` runs between its read and its write."""
    def change(entry):
        meanwhile()
        return str((entry.json() or 0) + amount)
    return change


class Merges(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.nodes = start_cluster(cls.enterClassContext)
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.nodes[0].address)
        cls.client.request("PUT", "/v1/plugins/sum", body=SUM.read_bytes())

    def test_merge_mode_can_be_chosen(self):
        tables = [self.new_table(handler="json-merge", merge=merge) for merge in (None, "siblings", "three-way")]
        self.assertEqual([table.info()["active"]["merge"] for table in tables], ["three-way", "siblings", "three-way"])

    def test_handler_configuration_is_applied(self):
        rules = '{"/n":"sum"}'
        table = self.new_table(handler="json-merge", handler_config=rules)
        self.assertEqual(table.info()["active"]["config"], rules)
        context = table.put("k", '{"n":10}').context
        for _ in range(2):
            table.put("k", '{"n":11}', context=context)
        self.assertEqual(table.get("k").json(), {"n": 12})

    def test_equal_concurrent_edits_count_in_every_round(self):
        table = self.new_table(handler="sum")
        other = self.connect(self.nodes[1].address).table(table.name)
        for total in (2, 4, 6):
            table.modify("k", add(1, lambda: other.modify("k", add(1))))
            self.assertEqual([table.get("k").json(), other.get("k").json()], [total, total])

    def test_lost_request_or_answer_counts_once_at_any_node(self):
        for fault in (lose_response, refuse(502)):
            for second in self.nodes[:2]:
                table = self.new_table(handler="sum")
                for total in (1, 2):  # a creation, and a change
                    proxy = self.enterContext(Proxy(self.nodes[0], [forward, fault]))
                    self.connect([proxy.address, second.address]).table(table.name).modify("k", add(1))
                    self.assertEqual((table.get("k").json(), proxy.faults), (total, []))

    def test_repeated_delete_keeps_a_later_value(self):
        def lose_and_create(handler):
            lose_response(handler)
            command("put", name, "k", "7", "--addr", self.nodes[0].address)

        table = self.new_table(handler="sum")
        table.put("k", "5")
        name = table.name
        proxy = self.enterContext(Proxy(self.nodes[0], [forward, lose_and_create]))
        self.connect([proxy.address] * 2).table(table.name).modify("k", lambda entry: None)
        self.assertEqual(table.get("k").json(), 7)

    def test_node_dies_between_the_read_and_the_write(self):
        nodes = start_cluster(self.enterContext)
        client = self.connect([node.address for node in nodes], retry_timeout=60)
        client.request("PUT", "/v1/plugins/sum", body=SUM.read_bytes())
        table = client.table("t").create(handler="sum")
        other = self.connect(nodes[2].address, retry_timeout=60).table("t")
        table.modify("k", add(1, lambda: other.modify("k", add(10))))

        def edit_and_kill():
            if nodes[0].process.poll() is None:
                other.modify("k", add(100))
                stop(nodes[0], signal.SIGKILL)

        table.modify("k", add(1000, edit_and_kill))
        self.assertEqual(table.get("k").json(), 1111)

    def test_forgotten_base_is_sent(self):
        node = self.enterContext(Node("a", "--late-bytes=1"))
        client = self.connect(node.address)
        client.request("PUT", "/v1/plugins/sum", body=SUM.read_bytes())
        table = client.table("t").create(handler="sum")
        proxy = self.enterContext(Proxy(node, []))

        def overwrite():
            for _ in range(5):
                table.modify(key, add(1))
            time.sleep(pause)

        for key, pause in zip("abcd", (0.5, 2, 8, 32)):  # the node discards old values in the background
            table.put(key, "10")
            self.connect(proxy.address).table("t").modify(key, add(100, overwrite))
            self.assertEqual(table.get(key).json(), 115)
            if proxy.requests[-1].headers["Kvnode-Base-Length"]:
                break
        self.assertEqual(proxy.requests[-1].body, b"10110")

    def test_entry_lists_its_overlaps(self):
        table = self.new_table(handler="json-merge")
        table.put("k", '{"x":0}')
        read = table.get("k")
        self.assertEqual((read.overlaps, read.num_overlaps), ([], 0))
        for value in '{"x":1}', '{"x":2}':
            table.put("k", value, context=read.context)
        merged = table.get("k")
        self.assertEqual((merged.overlaps, merged.num_overlaps), (["/x"], 1))

    def test_unresolved_key_is_refused_until_a_client_merges_it(self):
        table = self.new_table(handler="sum")
        table.modify("k", add(1, lambda: table.put("k", "not a number")))
        for method in (table.modify, table.update):
            with self.fails(ConflictError, "conflict") as caught:
                method("k", lambda entry: self.fail("the function was called"))
            details = caught.exception.details
            self.assertTrue(details["reason"] and details["conflict"], details)
            self.assertIn(details["reason"], str(caught.exception))
            self.assertIn(f"kvnode conflict resolve {details['conflict']}", str(caught.exception))
        table.update("k", lambda entry: str(len(entry.siblings)), allow_unresolved=True)
        self.assertEqual(table.modify("k", add(1)), "3")
