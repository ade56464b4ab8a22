"""Listing, resolving and settling conflicts."""

from kvnode import ConflictError, NotFoundError
from nodes import Node
from scenario import Scenario


def conflicting(table, key, *values):
    """Give a key these siblings, and return the ID of their conflict."""
    context = table.put(key, {"n": 0}).context
    for value in values:
        table.put(key, value, context=context)
    return table.get(key).conflict


class Conflicts(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.client = cls.connector()(cls.enterClassContext(Node("a")).address)

    def test_journal_is_listed_newest_first(self):
        table = self.new_table()
        conflicting(self.new_table(), "other", "x", "y")
        old, new = (conflicting(table, key, {"n": 1}, b"\xfe") for key in ("k", b"\xff"))

        def listed(**options):
            return [conflict.id for conflict in self.client.conflicts(table=table.name, **options)]

        self.assertEqual(listed(), [new, old])
        self.assertEqual([listed(limit=1), listed(before=new), listed(key="k")], [[new], [old], [old]])
        found = self.client.conflict(new)
        self.assertEqual((found.table, found.key, found.state, found.open), (table.name, b"\xff", "kept", True))
        self.assertEqual([version.value for version in found.versions], [b'{"n":1}', b"\xfe"])
        self.assertEqual(self.client.conflicts(table=table.name, brief=True)[0].versions, [])
        self.client.resolve(new, pick=1)
        self.assertEqual(listed(open=True), [old])
        self.assertEqual(self.client.conflict(new).state, "by_hand")

    def test_conflict_shows_what_the_handler_chose(self):
        table = self.new_table(handler="json-merge")
        conflicting(table, "apart", {"n": 0, "a": 1}, {"n": 0, "b": 1})
        chosen = conflicting(table, "k", {"n": 1}, {"n": 2})
        [found] = self.client.conflicts(table=table.name, overlaps=True)
        self.assertEqual((found.id, found.state, found.verdict, found.overlaps), (chosen, "resolved", "value", ["/n"]))
        self.assertEqual((found.base.json(), found.json()), ({"n": 0}, table.get("k").json()))

    def test_each_resolution_replaces_the_siblings(self):
        table = self.new_table()
        for resolution, values in (
            ({"value": {"n_items": 3}}, [b'{"n_items":3}']), ({"value": b"\xff"}, [b"\xff"]), ({"value": ""}, [b""]),
            ({"pick": 1}, [b"left"]), ({"delete": True}, []),
        ):
            self.client.resolve(conflicting(table, "k", "left", "right"), **resolution)
            self.assertEqual([sibling.value for sibling in table.get("k").siblings], values)

    def test_resolution_that_is_unclear_or_late_writes_nothing(self):
        table = self.new_table()
        conflict = conflicting(table, "k", "left", "right")
        for resolution in ({}, {"value": None}, {"pick": 1, "delete": True}):
            self.assertRaises(TypeError, self.client.resolve, conflict, **resolution)
        table.put("k", "later")
        with self.fails(ConflictError, "not_open"):
            self.client.resolve(conflict, pick=1)
        self.assertEqual(table.get("k").text(), "later")
        self.assertRaises(NotFoundError, self.client.conflict, "0" * len(conflict))

    def test_settling_writes_what_readers_see(self):
        table = self.new_table(handler="json-merge", schema="none")
        ids = {key: conflicting(table, key, {"n": 0, "a": 1}, {"n": 0, "b": 1}) for key in ("a", "b", b"\xff")}
        ids["text"] = conflicting(table, "text", "not", "JSON")
        self.assertEqual({conflict.key: conflict.id for conflict in table.scan_conflicts(page_size=1)}, ids)
        self.assertEqual(table.settle([b"\xff"])["settled"], 1)
        self.assertEqual([sibling.json() for sibling in table.get(b"\xff").siblings], [{"n": 0, "a": 1, "b": 1}])
        self.assertEqual(table.settle([])["settled"], 0)
        counts = table.settle_all()
        self.assertEqual((counts["settled"], counts["failed"]), (2, 1))
        self.assertEqual([(conflict.key, conflict.state) for conflict in table.scan_conflicts()], [("text", "failed")])
