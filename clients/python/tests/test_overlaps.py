"""The reports of overlaps. It starts a node with users, from the binary in KVNODE."""

import os
import re
import subprocess
import tempfile
import unittest

from kvnode import AccessError, Client


class OverlapsTest(unittest.TestCase):
    def setUp(self):
        folder, binary = self.enterContext(tempfile.TemporaryDirectory()), os.environ["KVNODE"]
        tokens = [
            subprocess.check_output([binary, "user", "add", name, role, "*", "--token", "--users=u.yaml"], cwd=folder)
            for name, role in [("root", "--admin"), ("anna", "--write"), ("ben", "--write")]
        ]
        command = [binary, "start", "--users=u.yaml", "--http=127.0.0.1:0", "--route=127.0.0.1:0", "--data=data"]
        node = self.enterContext(subprocess.Popen(
            command, cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        ))
        self.addCleanup(node.kill)
        address = next(match[1] for line in node.stdout if (match := re.search(r"HTTP on ([\d.:]+)", line)))
        self.root, self.anna, self.ben = [
            self.enterContext(Client(address, token=token.decode().strip())) for token in tokens
        ]

    def test_loser_is_told_until_she_dismisses(self):
        self.root.table("boards").create(documents=True).put("k", {"cards": [{"id": "c7", "due": "Mon"}]})
        annas, bens = self.anna.table("boards"), self.ben.table("boards")
        seen = bens.get("k")
        annas.save(annas.get("k"), {"cards": [{"id": "c7", "due": "Tue"}]})
        bens.save(seen, {"cards": []})

        [report] = self.anna.overlaps()
        self.assertEqual((report.key, report.place, report.outcome), ("k", ["cards", {"id": "c7"}], "lost"))
        self.assertEqual((report.loser.user, report.loser.value), ("anna", {"id": "c7", "due": "Tue"}))
        self.assertEqual((report.winner.user, report.winner.removed), ("ben", True))
        self.assertEqual(self.root.overlaps(user="anna"), [report])
        with self.assertRaises(AccessError):
            self.ben.overlaps(user="anna")
        self.anna.dismiss([report])
        self.assertEqual(self.anna.overlaps(), [])
