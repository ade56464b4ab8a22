"""The blocking client and the asyncio client have the same interface."""

import inspect
import subprocess
import sys
import unittest

import kvnode
import kvnode.asyncio

PROTOCOLS = {"__aenter__": "__enter__", "__aexit__": "__exit__", "__aiter__": "__iter__", "__anext__": "__next__"}


def interface(cls):
    """Return the documentation and the parameters of each public member."""
    members = {}
    for name, member in vars(cls).items():
        if not name.startswith("_") or name in ("__init__", *PROTOCOLS, *PROTOCOLS.values()):
            parameters = inspect.signature(member).parameters.values() if callable(member) else ()
            members[PROTOCOLS.get(name, name)] = member.__doc__, [(p.name, p.kind, p.default) for p in parameters]
    return members


class InterfaceTest(unittest.TestCase):
    def test_both_have_the_same_classes_and_members(self):
        blocking = [name for name in kvnode.__all__ if "_blocking" in getattr(kvnode, name).__module__]
        self.assertCountEqual(blocking, kvnode.asyncio.__all__)
        for name in blocking:
            self.assertEqual(interface(getattr(kvnode, name)), interface(getattr(kvnode.asyncio, name)))

    def test_blocking_client_does_not_import_asyncio(self):
        subprocess.run([sys.executable, "-c", "import kvnode, sys; assert 'asyncio' not in sys.modules"], check=True)
