"""What is particular to Python. Needs a node at KVNODE_ADDR."""

import multiprocessing
import os
import pickle
import tempfile
import time
import tracemalloc
import unittest
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime

from kvnode import Client, LockLostError, NotFoundError, UnavailableError

MIB = 1 << 20


def next_value(watch):
    return next(change.entry.text() for change in watch if change.entry)


def pickled(value):
    return pickle.loads(pickle.dumps(value))


class ClientTest(unittest.TestCase):
    def setUp(self):
        self.client = self.enterContext(Client(os.environ["KVNODE_ADDR"]))
        self.table = self.client.table("python").create(copies=1)

    def test_threads_share_a_client(self):
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: self.table.update("n", lambda entry: str((entry.json() or 0) + 1)), range(12)))
        self.assertEqual(self.table.get("n").json(), 12)

    def test_another_thread_closes_a_watch(self):
        with ThreadPoolExecutor() as pool, self.table.watch(key="none") as watch:
            entries = pool.submit(lambda: [change.entry for change in watch if change.entry])
            self.table.put("other", "")
        self.assertEqual(entries.result(), [])

    def run_in_child(self, function):
        child = multiprocessing.get_context("fork").Process(target=function)
        child.start()
        self.addCleanup(child.kill)
        child.join(20)
        self.assertEqual(child.exitcode, 0)

    def test_child_closes_a_watch_that_its_parent_is_reading(self):
        with ThreadPoolExecutor() as pool, self.table.watch(key="closed", on_retry=self.fail) as watch:
            value = pool.submit(next_value, watch)
            time.sleep(0.2)  # lets the thread block on the socket
            self.run_in_child(watch.close)
            self.table.put("closed", "v")
            self.assertEqual(value.result(20), "v")

    def test_child_takes_no_changes_from_its_parent(self):
        with ThreadPoolExecutor() as pool, self.table.watch(key="shared") as watch:
            self.table.put("shared", "v")
            self.run_in_child(lambda: self.assertEqual(next_value(watch), "v"))
            self.assertEqual(pool.submit(next_value, watch).result(20), "v")

    def test_child_takes_no_chunks_from_its_parent(self):
        value = os.urandom(MIB)
        self.table.put("download", value)
        chunks = self.table.get_stream("download")
        first = next(chunks)

        def finish():
            self.assertTrue(first + b"".join(chunks) == value)
        self.run_in_child(finish)
        with ThreadPoolExecutor() as pool:
            pool.submit(finish).result(20)

    def test_tables_entries_and_errors_can_be_pickled(self):
        self.table.put("pickled", "v")
        client, table = pickled((self.client, self.table))
        self.addCleanup(client.close)
        self.assertEqual(pickled(table.get("pickled")).text(), "v")
        with self.assertRaises(NotFoundError) as caught:
            client.table("missing").info()
        self.assertEqual(pickled(caught.exception).status, 404)

    def test_https_client_can_be_pickled(self):
        address = self.client.address.replace("http", "https")
        self.assertEqual(pickled(Client(address)).address, address)

    def test_timeout_applies_to_a_live_node(self):
        client = Client(self.client.address, timeout=0.1, probe_interval=0.1, retry_timeout=0)
        with self.assertRaisesRegex(UnavailableError, "silent"):
            client.request("GET", "/v1/tables/python/watch")

    def test_timeout_of_zero_is_refused(self):
        self.assertRaises(ValueError, Client, self.client.address, timeout=0)

    def test_input_that_cannot_be_sent_is_refused(self):
        self.assertRaises(ValueError, self.client.request, "PUT", "/v1/tables/python/keys/a b")
        self.assertRaises(ValueError, self.table.count, index="n", equal=float("nan"))
        self.assertRaisesRegex(ValueError, "time zone", self.table.put, "k", "v", expires=datetime.now())

    def test_lost_lock_sets_its_event_and_fails_its_block_unless_that_has_failed(self):
        locks = self.client.table("python-locks").create(consistency="strong")
        with self.assertRaises(LockLostError), locks.lock("k", ttl=5) as lock:
            locks.delete("k")
            self.assertTrue(lock.lost.wait(60))
        with self.assertRaises(KeyError), locks.lock("k"):
            locks.delete("k")
            raise KeyError

    def test_refused_upload_says_why(self):
        with self.assertRaises(NotFoundError):
            self.client.table("missing").put_stream("k", [bytes(MIB)] * 4)

    def test_streams_do_not_keep_the_value_in_memory(self):
        file = self.enterContext(tempfile.TemporaryFile())
        file.truncate(64 * MIB)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        self.table.put_stream("large", file)
        self.assertEqual(sum(map(len, self.table.get_stream("large"))), 64 * MIB)
        self.assertLess(tracemalloc.get_traced_memory()[1], 2 * MIB)
