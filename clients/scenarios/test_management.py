"""Plugins, handlers, the options of a table, and indexes."""

from pathlib import Path

from kvnode import ConflictError, KvnodeError, NotFoundError
from nodes import Node
from scenario import STRONG, Scenario

SUM = Path(__file__).parents[2] / "internal/dev/test/sumhandler/sum.wasm"


def write_concurrently(table, base, *values):
    context = table.put("k", base).context
    for value in values:
        table.put("k", value, context=context)


class Management(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.client = cls.connector()(cls.enterClassContext(Node("a")).address)

    def plugin_names(self):
        return [plugin["name"] for plugin in self.client.plugins()]

    def test_installed_plugin_becomes_a_handler(self):
        plugin = self.client.install_plugin("adder", SUM.read_bytes(), memory_bytes=32 << 20)
        self.assertEqual((plugin["name"], plugin["limits"]["memory_bytes"]), ("adder", 32 << 20))
        self.assertIn("adder", self.plugin_names())
        table = self.new_table()
        self.assertEqual(table.set_handler("adder")["sha256"], plugin["sha256"])
        write_concurrently(table, 10, 11, 15)
        self.assertEqual(table.get("k").json(), 16)
        self.assertRaises(KvnodeError, self.client.remove_plugin, "adder")
        table.drop()
        self.client.remove_plugin("adder")
        self.assertNotIn("adder", self.plugin_names())

    def test_only_a_module_is_installed(self):
        self.assertRaises(KvnodeError, self.client.install_plugin, "text", b"not WebAssembly")
        self.assertRaises(TypeError, self.client.install_plugin, "text", SUM.read_bytes(), feul=1)
        self.assertRaises(NotFoundError, self.new_table().set_handler, "text")

    def test_handler_takes_its_configuration_as_an_object(self):
        table = self.new_table(handler="json-merge", handler_config={"/n": "max"})
        self.assertEqual(table.info()["active"]["config"], '{"/n":"max"}')
        table.set_handler("json-merge", handler_config={"/n": "sum"})
        write_concurrently(table, {"n": 10}, {"n": 11}, {"n": 15})
        self.assertEqual(table.get("k").json(), {"n": 16})

    def test_alter_changes_only_the_given_options(self):
        table = self.new_table(ack="quorum", storage="memory")
        options = table.alter(ttl=3600, storage="disk")["options"]
        self.assertEqual((options["ack"], options["storage"]), ("quorum", "disc"))
        table.put("expiring", "")
        table.alter(ttl="none")
        table.put("lasting", "")
        self.assertEqual([table.get(key).expires is None for key in ("expiring", "lasting")], [False, True])
        self.assertRaises(KvnodeError, table.alter, **STRONG)
        self.assertRaises((KvnodeError, TypeError), table.alter, consistancy="strong")

    def test_index_is_built_read_and_dropped(self):
        for options in ({}, STRONG):
            table = self.new_table(**options)
            table.put_many([("anna", {"at": {"city": "Oslo"}, "tags": ["a", "b"]}), ("ben", {"tags": ["b"]})])
            self.assertEqual(table.add_index("at.city")["state"], "done")
            self.assertTrue(table.add_index("at.city")["existed"])
            table.add_index("tags", each=True)
            listed = [(index["field"], index["ready"]) for index in table.indexes()]
            self.assertCountEqual(listed, [("at.city", True), ("tags", True)])
            self.assertEqual([entry.key for entry in table.scan(index="at.city", equal="Oslo")], ["anna"])
            self.assertEqual(table.count(index="tags", equal="b"), 2)
            table.drop_index("at.city")
            self.assertEqual([index["field"] for index in table.indexes()], ["tags"])

    def test_unique_index_refuses_duplicates(self):
        table = self.new_table(**STRONG)
        table.put_many([("anna", {"mail": "a", "city": "Oslo"}), ("ben", {"mail": "b", "city": "Oslo"})])
        with self.fails(ConflictError, "duplicate"):
            table.add_index("city", unique=True)
        table.add_index("mail", unique=True)
        with self.fails(ConflictError, "duplicate"):
            table.put("carl", {"mail": "a"})
        self.assertEqual(table.add_index("a/b?", wait=False)["field"], "a/b?")
