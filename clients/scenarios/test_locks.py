"""Locks and leader election, also against the command line's."""

import json
import os
import signal
import subprocess
import time

from kvnode import KvnodeError, LockHeldError, LockLostError
from nodes import Node, command, start_cluster, stop
from proxy import Proxy, forward, lose_response, refuse
from scenario import KINDS, STRONG, Scenario

MIN_TTL = 5


class Locks(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(Node("a"))
        cls.connect = staticmethod(cls.connector())
        cls.client = cls.connect(cls.node.address)

    def lock_command(self, table, key, *flags):
        """Start `kvnode lock`, which prints its token and holds the lock until its input ends."""
        args = [os.environ["KVNODE"], "lock", "--addr", self.node.address, *flags, table.name, key]
        script = 'echo "$KVNODE_LOCK_TOKEN"; cat'
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        process = self.enterContext(subprocess.Popen([*args, "--", "sh", "-c", script], text=True, **pipes))
        self.addCleanup(process.terminate)
        return process

    def await_loss(self, lock):
        deadline = time.monotonic() + 60
        while lock.held and time.monotonic() < deadline:
            time.sleep(0.02)
        with self.fails(LockLostError, "lock_lost"):
            lock.check()

    def test_lock_excludes_others_and_fences_its_former_holder(self):
        for kind in ("strong", "sharded"):
            table = self.new_table(**KINDS[kind])
            first = table.lock(b"\xff", name="first")
            for wait in (0, 0.1):
                with self.fails(LockHeldError, "lock_held") as caught:
                    table.lock(b"\xff", wait=wait)
            self.assertIn("first", str(caught.exception))
            holder = table.lock_holder(b"\xff")
            self.assertEqual((holder.name, holder.token, first.held), ("first", first.token, True))
            for _ in range(2):
                first.release()
            self.assertEqual((table.lock_holder(b"\xff"), first.held), (None, False))
            second = table.lock(b"\xff")
            self.assertGreater(second.token, first.token)
            self.assertRaisesRegex(LockHeldError, "held by another client", table.lock, b"\xff")
            get = {"op": "get", "table": table.name, "key": b"\xff"}
            results = [self.client.txn({"if": [lock.condition], "then": [get]}) for lock in (first, second)]
            self.assertEqual([result.succeeded for result in results], [False, True])
            second.release()

    def test_lock_passes_to_the_command_line_and_back(self):
        table, key = self.new_table(**STRONG), "a*[b]?\\"
        first = table.lock(key, name="<é>")
        shown = json.loads(command("lock", "show", "--addr", self.node.address, "--output=json", table.name, key))
        self.assertEqual((shown["name"], int(shown["token"])), ("<é>", first.token))
        self.assertEqual(self.lock_command(table, key, "--wait=0").wait(), 75)

        process = self.lock_command(table, key, "--name=<command>")
        first.release()
        token = int(process.stdout.readline())
        holder = table.lock_holder(key)
        self.assertEqual((holder.name, holder.token), ("<command>", token))

        def end_command(handler):  # runs when the waiter starts its watch
            process.stdin.close()
            process.wait()

        proxy = self.enterContext(Proxy(self.node, [forward, end_command]))
        last = self.connect([proxy.address, self.node.address]).table(table.name).lock(key, wait=60)
        self.assertTrue(first.token < token < last.token)
        last.release()
        self.assertEqual(process.returncode, 0)

    def test_followers_see_each_leader(self):
        table, key = self.new_table(**STRONG), "leader*"
        holders = iter(table.watch_lock(key))
        self.assertIsNone(next(holders))
        table.put("leader of something else", "not a lock")
        for name in "ab":
            lock = table.lock(key, name=name)
            holder = next(holders)
            self.assertEqual((holder.name, holder.token), (name, lock.token))
            lock.release()
            self.assertIsNone(next(holders))

    def test_lost_responses_cost_neither_the_lock_nor_its_release(self):
        table = self.new_table(**STRONG)
        faults = [lose_response, forward, lose_response, refuse(503, "no_quorum"), forward, forward, lose_response]
        proxy = self.enterContext(Proxy(self.node, faults))
        lock = self.connect(proxy.address).table(table.name).lock("k", ttl=60)
        self.assertEqual(table.lock_holder("k").token, lock.token)
        lock.release()
        self.assertEqual((table.lock_holder("k"), proxy.faults), (None, []))

    def test_holder_whose_key_was_deleted_does_not_free_the_next(self):
        table = self.new_table(**STRONG)
        first = table.lock("k", ttl=MIN_TTL)
        table.delete("k")
        second = table.lock("k")
        self.await_loss(first)
        with self.fails(LockLostError, "lock_lost"):
            first.release()
        self.assertEqual(table.lock_holder("k").token, second.token)
        second.release()

    def test_holder_that_is_cut_off_gives_up_before_the_next_gets_the_lock(self):
        table = self.new_table(**STRONG)
        proxy = self.enterContext(Proxy(self.node, []))
        first = self.connect(proxy.address).table(table.name).lock("k", ttl=MIN_TTL)
        proxy.faults += [lambda handler: handler.rfile.read()] * 1000  # no response until the client hangs up
        second = table.lock("k", wait=60)
        self.assertFalse(first.held)
        with self.fails(LockLostError, "lock_lost"):
            first.release()
        self.assertGreater(second.token, first.token)
        second.release()

    def test_renewals_move_on_from_a_frozen_node(self):
        a, b, c = start_cluster(self.enterContext)
        table = self.connect(a.address, retry_timeout=60).table("t").create(**STRONG)
        lock = self.connect([c.address, b.address], probe_interval=60).table("t").lock("k", wait=60)
        stop(c, signal.SIGSTOP)
        changes = self.changes(table)
        self.assertEqual([next(changes).entry.json()["token"] for _ in range(2)], [str(lock.token)] * 2)
        lock.release()

    def test_unsuitable_table_key_or_option_is_refused(self):
        for table in (self.new_table(), self.new_table(type="bag", **STRONG)):
            with self.fails(KvnodeError, "unsupported"):
                table.lock("k")
            self.assertFalse(table.get("k").exists)
        table = self.new_table(**STRONG)
        for value in ("text", "null", '{"name":"anna"}'):
            table.put("k", value)
            for method in (table.lock, table.lock_holder):
                with self.fails(KvnodeError, "bad_lock"):
                    method("k")
            self.assertEqual(table.get("k").text(), value)
        for options in ({"ttl": MIN_TTL - 1}, {"ttl": "none"}, {"wait": -1}, {"name": "x" * 1025}):
            self.assertRaises((TypeError, ValueError), table.lock, "free", **options)
