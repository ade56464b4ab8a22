"""The base of the scenarios.

They use the JavaScript client if BRIDGE is set, the asyncio client if ASYNCIO is, and otherwise the blocking one.
"""

import os
import ssl
import unittest
import uuid
from contextlib import contextmanager

import kvnode
from adapter import Adapter
from bridge import Bridge

STRONG = {"consistency": "strong"}
CONTENT = {"copies": 1}
KINDS = {"eventual": {}, "strong": STRONG, "content": CONTENT, "sharded": STRONG | {"shards": {"max": 4}}}


class Scenario(unittest.TestCase):
    @classmethod
    def connector(cls, ca=None):
        """Return a function with the parameters of Client, whose clients trust this CA."""
        if "BRIDGE" in os.environ:
            return cls.enterClassContext(Bridge(ca)).connect
        context = ca and ssl.create_default_context(cafile=ca)
        connect = cls.enterClassContext(Adapter()).connect if "ASYNCIO" in os.environ else kvnode.Client
        return lambda *args, **options: cls.enterClassContext(connect(*args, ssl_context=context, **options))

    def new_table(self, **options):
        return self.client.table("t" + uuid.uuid4().hex).create(**options)

    def changes(self, table, **options):
        """Start a watch, and return its puts and deletes."""
        watch = table.watch(**options)
        self.addCleanup(watch.close)
        return (change for change in watch if change.entry)

    @contextmanager
    def fails(self, cls, code):
        with self.assertRaises(cls) as caught:
            yield caught
        self.assertEqual(caught.exception.code, code, caught.exception)


def on_each_kind(test):
    """Run a test with a new table of each kind."""
    def run(self):
        for kind, options in KINDS.items():
            with self.subTest(kind):
                test(self, self.new_table(**options))
    return run
