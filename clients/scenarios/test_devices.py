"""A device shows which entries and writes are pending, and a login may have only a key prefix."""

import json
import signal
import tempfile
from pathlib import Path

from kvnode import AccessError
from nodes import Device, Node, command, stop
from scenario import Scenario

SUM = {"handler": "json-merge", "handler_config": '{"/n":"sum"}', "type": "ordered_set"}


def add(amount):
    return lambda entry: json.dumps({"n": (entry.json() or {"n": 0})["n"] + amount})


class Devices(Scenario):
    @classmethod
    def setUpClass(cls):
        directory = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        users, cls.token_file = directory / "users.yaml", directory / "shop.token"
        root = command("user", "add", "root", "--admin=*", "--token", "--users", users)
        cls.token = command("user", "add", "shop", "--write=*:shop1/", "--token", "--users", users)
        cls.token_file.write_text(cls.token)
        cls.node = cls.enterClassContext(Node("a", "--users", users))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address, token=root)

    def test_a_form_ends_with_its_last_value_although_its_saves_cancel_each_other(self):
        hub = self.new_table(**SUM)
        hub.put("shop1/tea", '{"n":0}')
        device = self.enterContext(Device("d", self.node, "--insecure", "--follow-token-file", self.token_file))
        shop = self.connect(device.address).table(hub.name)
        command("pending", "wait", "--addr", device.address)
        form = shop.get("shop1/tea")
        stop(self.node, signal.SIGSTOP)
        try:
            shop.put("shop1/first", '{"n":0}')  # its push gets no answer, so the saves have to wait
            for n in (1, 0) * 4 + (1,):
                form = shop.save(form, {"n": n})
        finally:
            self.node.process.send_signal(signal.SIGCONT)
        command("pending", "wait", "--addr", device.address)
        self.assertEqual(hub.get("shop1/tea").json(), {"n": 1})

    def test_writes_are_pending_until_the_core_has_them(self):
        hub = self.new_table(**SUM)
        self.assertIs(hub.put("shop1/tea", '{"n":10}').pending, False)
        hub.put("shop1/milk", '{"n":1}', ttl="1h")
        hub.put("shop1/old", '{"n":1}')
        hub.put("shop2/tea", '{"n":1}')
        device = self.enterContext(Device("d", self.node, "--insecure", "--follow-token-file", self.token_file))
        shop = self.connect(device.address).table(hub.name)
        command("pending", "wait", "--addr", device.address)
        self.assertIs(shop.get("shop1/tea").pending, False)

        stop(self.node, signal.SIGSTOP)
        try:
            for key in ("shop1/tea", "shop1/tea", "shop1/milk"):
                shop.modify(key, add(-1))
            self.assertIs(shop.put("shop1/new", '{"n":1}').pending, True)
            self.assertIs(shop.delete("shop1/old").pending, True)
            shop.put_many([("shop1/a", "1"), ("shop1/b", "2")])
            deleted = shop.get("shop1/old")
            self.assertEqual((deleted.exists, deleted.pending), (False, True))
            self.assertEqual([entry.pending for entry in shop.get_many(["shop1/tea", "shop1/none"])], [True, False])
            self.assertEqual([(entry.key, entry.pending) for entry in shop.scan()],
                             [("shop1/" + name, True) for name in ("a", "b", "milk", "new", "tea")])
        finally:
            self.node.process.send_signal(signal.SIGCONT)

        hub.modify("shop1/tea", add(100))
        command("pending", "wait", "--addr", device.address)
        for table in (hub, shop):
            tea = table.get("shop1/tea")
            self.assertEqual((json.loads(tea.text()), tea.pending), ({"n": 108}, False))
            self.assertIsNotNone(table.get("shop1/milk").expires)
            self.assertFalse(table.get("shop1/old").exists)

    def test_modify_reads_again_if_the_device_shows_another_value(self):
        hub = self.new_table(**SUM)
        device = self.enterContext(Device("d", self.node, "--insecure", "--follow-token-file", self.token_file))
        command("pending", "wait", "--addr", device.address)
        shop, seen = self.connect(device.address).table(hub.name), []

        def change(entry):
            seen.append(entry.json())
            if len(seen) < 3:
                command("put", hub.name, "shop1/tea", json.dumps({"n": 10 * len(seen)}), "--addr", device.address)
            return add(1)(entry)

        shop.modify("shop1/tea", change)
        command("pending", "wait", "--addr", device.address)
        self.assertEqual(seen[:3], [None, {"n": 10}, {"n": 20}])
        self.assertEqual(json.loads(hub.get("shop1/tea").text()), {"n": 21})

    def test_a_prefix_is_enough_to_write_a_long_list(self):
        hub = self.new_table()
        shop = self.connect(self.node.address, token=self.token).table(hub.name)
        shop.put_many([(f"shop1/{i}", "") for i in range(10_001)])
        self.assertEqual(hub.count(), 10_001)
        with self.fails(AccessError, "forbidden"):
            shop.put_many([(f"shop2/{i}", "") for i in range(10_001)])
