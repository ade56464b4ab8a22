"""The history of a key, undo, the trash, and taking one's own delete back."""

from kvnode import ConflictError, KvnodeError, NotFoundError
from nodes import Node
from scenario import Scenario


class History(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.client = cls.connector()(cls.enterClassContext(Node("a")).address)

    def setUp(self):
        self.table = self.new_table(documents=True, history="30d", handler_config={"/n": "sum"})

    def write(self, key, *values):
        for value in values:
            self.table.save(self.table.get(key), value)

    def test_undo_keeps_later_edits_and_can_be_undone(self):
        table = self.table
        self.write("k", {"price": 1, "n": 1}, {"price": 2, "n": 1}, {"price": 2, "n": 5})
        _, price, created = table.history("k").edits
        self.assertEqual((price.key, price.kind, price.places), ("k", "edit", ["/price"]))
        self.assertFalse(table.revision("k", created.id).before.exists)
        [change] = table.revision("k", price.id).changes
        self.assertEqual((change.place, change.before, change.after), ("/price", "1", "2"))

        undone = table.undo("k", price.id)
        self.assertEqual(table.get("k").json(), {"price": 1, "n": 5})
        edits = table.history("k").edits
        self.assertEqual((edits[0].undoes, edits[2].undone_by), (price.id, undone.id))
        with self.fails(ConflictError, "conflict"):
            table.undo("k", price.id)
        table.undo("k", undone.id)
        self.assertEqual(table.get("k").json(), {"price": 2, "n": 5})

    def test_a_group_can_be_listed_and_taken_back_by_a_save(self):
        table = self.table
        self.write("k", *({"text": "abcd"[:n]} for n in range(1, 5)))
        page = table.history("k", group=True, limit=1)
        group, rest = page.edits[0].group, table.history("k", after=page.next)
        self.assertEqual((group.count, rest.edits[0].kind, rest.next, rest.missing), (3, "create", None, []))
        self.assertEqual(table.history("k", after=group.after, limit=2).edits[1].id, group.first_id)
        [change] = table.history("k", group=True, changes=True).edits[0].group.changes
        self.assertEqual((change.place, change.before, change.after), ("/text", '"a"', '"abcd"'))
        table.go_back("k", group.first_id, before=True)
        self.assertEqual(table.get("k").json(), {"text": "a"})

    def test_a_version_has_concurrent_edits(self):
        table = self.table
        table.put("k", {"n": 1})
        form = table.get("k")
        self.write("k", {"n": 1, "card": "ben"})
        table.save(form, {"n": 2})
        newest = table.history("k").edits[0].id
        self.write("k", {"n": 7})
        self.assertEqual(table.revision("k", newest, version=True).version.json(), {"n": 2, "card": "ben"})
        table.go_back("k", newest)
        self.assertEqual(table.get("k").json(), {"n": 2, "card": "ben"})

    def test_a_group_is_previewed_and_undone(self):
        table = self.table
        self.write("k", *({"text": "abcd"[:n]} for n in range(1, 5)))
        row = table.history("k", group=True).edits[0]
        [planned] = table.undo_group("k", row.id, preview=True).keys
        self.assertEqual((planned.key, planned.edits, planned.places, planned.id), ("k", 3, ["/text"], None))
        self.assertEqual(table.undo_user("app:ben", since=row.group.first_time, prefix="k").keys, [])
        self.assertEqual(table.get("k").json(), {"text": "abcd"})
        [done] = table.undo_group("k", row.id).keys
        self.assertEqual((table.get("k").json(), done.error), ({"text": "a"}, None))

    def test_trash_has_keys_of_any_bytes(self):
        table = self.table
        for key in ("a/1", b"a/\xff", "b"):
            table.put(key, {"n": 1})
            table.delete(key)
        [deleted] = table.trash(prefix="a/", after=table.trash(prefix="a/", limit=1).next).edits
        self.assertFalse(table.revision(deleted.key, deleted.id).after.exists)
        table.undo(deleted.key, deleted.id)
        self.assertEqual(table.get(b"a/\xff").json(), {"n": 1})
        self.assertEqual([edit.key for edit in table.trash().edits], ["a/1", "b"])

    def test_saving_what_one_has_deleted_doubles_nothing(self):
        table = self.table
        table.alter(history="none", removals="lose")
        table.put("k", {"n": 100})
        till, deleted = table.get("k"), table.delete("k")
        table.save(till, {"n": 99})
        table.save(deleted.entry, till.value)
        self.assertEqual(table.get("k").json(), {"n": 99})

    def test_the_feed_has_each_edit_and_continues_at_its_cursor(self):
        table = self.table
        table.put("skipped", {})
        start = table.edits(after="now")
        self.write(b"\xff", {"n": 1}, {"n": 2})
        table.delete(b"\xff")
        first = table.edits(after=start.next, limit=2)
        created, changed = first.edits
        self.assertEqual((start.edits, first.more, first.gap), ([], True, False))
        self.assertEqual((created.key, created.before.exists, created.ahead), (b"\xff", False, False))
        self.assertEqual((changed.before.json(), changed.after.json(), changed.places), ({"n": 1}, {"n": 2}, ["/n"]))
        last = table.edits(after=first.next, wait="30s")
        self.assertEqual(([edit.kind for edit in last.edits], last.more), (["delete"], False))
        self.assertEqual(table.edits(after=last.next, wait=0.01).edits, [])
        self.assertEqual(table.edits().edits[0].key, "skipped")

        table.alter(history="none")
        table.alter(history="1d")
        self.assertTrue(table.edits(after=last.next).gap)
        with self.fails(KvnodeError, "bad_token"):
            self.new_table(documents=True, history="1d").edits(after=last.next)

    def test_each_apply_counts_and_keeps_the_other_edits(self):
        table = self.table
        for text in ("short", 500 * "long enough for a patch "):
            key, base = str(len(text)), {"n": 100, "price": 20, "text": text}
            for _ in range(2):
                table.apply(key, None, {"n": 25, "price": 25, "text": text})
            for _ in range(2):
                table.apply(key, base, base | {"n": 99})
                table.apply(key, base, base | {"n": 90}, idempotency_key="request " + key)
            self.assertEqual(table.get(key).json(), {"n": 38, "price": 25, "text": text})

    def test_errors(self):
        with self.fails(NotFoundError, "not_found"):
            self.table.revision("k", "abcd")
        with self.fails(KvnodeError, "unsupported"):
            self.new_table(documents=True).history("k")
