"""Spaces, invitations, and erasing a user."""

import subprocess
import tempfile
from datetime import UTC, datetime, timedelta
from functools import partial

from kvnode import AccessError, ConflictError, NotFoundError
from nodes import Node, command
from proxy import Proxy, lose_response, respond
from scenario import STRONG, Scenario


class Spaces(Scenario):
    @classmethod
    def setUpClass(cls):
        home = cls.enterClassContext(tempfile.TemporaryDirectory())
        cls.users = f"--users={home}/users.yaml"
        cls.user = staticmethod(partial(command, "user", cwd=home, stderr=subprocess.PIPE))
        token = cls.user("add", "root", "--admin=*", "--token", cls.users)
        rights = ["--write=notes:user/{sub}/", "--spaces=members", "--shared=notes", "--authored=comments"]
        cls.user("issuer", "add", "app", "--dev", *rights, cls.users)
        cls.node = cls.enterClassContext(Node("a", cls.users))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address, token=token)
        cls.client.table("members").create(**STRONG)
        for name in ("notes", "comments"):
            cls.client.table(name).create(documents=True)

    def log_in(self, subject, proxy=None):
        return self.connect((proxy or self.node).address, token=self.user("issuer", "sign", "app", subject, self.users))

    def test_an_edit_of_a_deleted_document_is_restored(self):
        anna, key = self.log_in("carla"), "user/carla/lamp"
        table = anna.table("notes")
        table.put(key, {"price": 1})
        form = table.get(key)
        table.delete(key)
        self.assertTrue(table.save(form, {"price": 2}).key_deleted)
        self.assertFalse(table.get(key).exists)
        [report] = anna.overlaps()
        table.restore_edit(report)
        self.assertEqual(table.get(key).json(), {"price": 2})

    def test_rights_follow_the_role(self):
        anna, ben = self.log_in("anna"), self.log_in("idp|b/en")
        space = anna.spaces.create(name="Launch", member_name="Anna")
        joined = ben.spaces.join(anna.spaces.invite(space.id, role="writer").code, member_name="Ben")
        self.assertEqual((joined.name, joined.prefix, joined.role), ("Launch", f"space/{space.id}/", "writer"))
        members = [(one.user, one.name, one.role) for one in ben.spaces.members(space.id)]
        self.assertEqual(members, [("app:anna", "Anna", "owner"), ("app:idp|b/en", "Ben", "writer")])
        ben.table("notes").put(space.prefix + "plan", {})

        self.assertEqual(anna.spaces.set_role(space.id, "app:idp|b/en", "reader").author_prefix, joined.author_prefix)
        ben.table("comments").put(joined.author_prefix + "1", {})
        self.assertEqual(ben.spaces.set_member_name(space.id, "Benjamin").name, "Benjamin")
        with self.fails(AccessError, "forbidden"):
            ben.table("notes").put(space.prefix + "plan", {})
        anna.spaces.take_over(space.id)
        with self.fails(AccessError, "forbidden"):
            anna.spaces.take_over(space.id, user="app:idp|b/en")
        anna.spaces.remove(space.id, "app:idp|b/en")
        with self.fails(NotFoundError, "no_space"):
            ben.spaces.get(space.id)

    def test_invitation_is_listed_without_its_code_and_revoked(self):
        spaces = self.log_in("carl").spaces
        space = spaces.create()
        made = spaces.invite(space.id, role="reader", ttl=timedelta(hours=2), uses=3)
        [listed] = spaces.invitations(space.id)
        self.assertEqual((listed.id, listed.role, listed.uses, bool(listed.code)), (made.id, "reader", 3, False))
        left = datetime.fromisoformat(str(listed.expires)) - datetime.now(UTC)
        self.assertEqual(round(left / timedelta(hours=1)), 2)
        spaces.revoke(space.id, made.id)
        with self.fails(NotFoundError, "no_invitation"):
            self.log_in("dora").spaces.join(made.code)

    def test_each_change_counts_once_after_a_lost_response(self):
        proxy = self.enterContext(Proxy(self.node, []))
        emma, finn = self.log_in("emma", proxy).spaces, self.log_in("finn", proxy).spaces

        def lossy(change, *args, **options):
            proxy.faults.append(lose_response)
            return change(*args, **options)

        space = lossy(emma.create)
        lossy(emma.rename, space.id, "Once")
        self.assertEqual([one.name for one in emma.list()], ["Once"])
        code = lossy(emma.invite, space.id, role="writer").code
        self.assertEqual(lossy(finn.join, code).id, space.id)
        self.assertEqual(emma.invitations(space.id), [])
        lossy(finn.leave, space.id)
        lossy(emma.delete, space.id)
        self.assertEqual(emma.list() + finn.list(), [])
        self.assertFalse([request.path for request in proxy.requests if code in request.path])

    def test_user_is_erased_once_her_space_has_another_owner(self):
        gina, admin = self.log_in("gina"), self.client.spaces.of_issuer("app")
        alone, shared = gina.spaces.create(), admin.create(owner="app:gina")
        admin.set_role(shared.id, "app:hugo", "writer")
        gina.table("notes").put("user/gina/diary", {})
        self.assertCountEqual([one.id for one in admin.list(user="app:gina")], [alone.id, shared.id])
        with self.fails(ConflictError, "last_owner"):
            self.client.erase_user("app:gina")
        gina.spaces.set_role(shared.id, "app:hugo", "owner")
        erased = gina.erase_user("me")
        self.assertEqual((erased["left"], erased["deleted"], erased["kept"]), ([shared.id], [alone.id], []))
        self.assertFalse(self.client.table("notes").get("user/gina/diary").exists)

    def test_list_reads_all_pages(self):
        first, second = ({"spaces": [{"id": name, "prefix": f"space/{name}/"}]} for name in "ab")
        proxy = self.enterContext(Proxy(self.node, [respond(200, first | {"next": "a"}), respond(200, second)]))
        self.assertEqual([one.id for one in self.connect(proxy.address).spaces.list()], ["a", "b"])
        self.assertEqual(proxy.requests[1].path, "/v1/spaces?after=a")

    def test_user_that_would_lead_to_another_route_is_refused(self):
        for user in ("", ".."):
            with self.assertRaises((TypeError, ValueError)):
                self.client.spaces.remove("id", user)
