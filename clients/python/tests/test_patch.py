"""The codec of patches, and the bound on remembered values."""

import base64
import json
import random
import unittest
from pathlib import Path

from kvnode._patch import PatchError, apply_patch, make_patch
from kvnode._remembered import Remembered

VECTORS = Path(__file__).parents[3] / "internal/base/format/patch/testdata/vectors.json"


def shapes(count, seed=1):
    rng = random.Random(seed)
    style = {"strokeColor": "#1e1e1e", "backgroundColor": "transparent", "fillStyle": "solid", "locked": False}
    return [{"id": f"{rng.getrandbits(64):x}", "x": rng.randrange(2000), **style} for _ in range(count)]


class PatchTest(unittest.TestCase):
    def test_vectors(self):
        for vector in json.loads(Path(VECTORS).read_text()):
            source, patch = base64.b64decode(vector["source"]), base64.b64decode(vector["patch"])
            with self.subTest(vector["name"]):
                if "result" not in vector:
                    self.assertRaises(PatchError, apply_patch, source, patch)
                    continue
                result = base64.b64decode(vector["result"])
                self.assertEqual(apply_patch(source, patch), result)
                self.assertEqual(apply_patch(source, make_patch(source, result)), result)

    def test_a_patch_costs_what_has_changed(self):
        old = shapes(7000)
        edits = {
            "two moved": ([s | {"x": 12345} if i in (9, 3509) else s for i, s in enumerate(old)], 80),
            "100 moved": ([s | {"x": 12345} if i % 70 == 0 else s for i, s in enumerate(old)], 2000),
            "inserted": (shapes(1, 2) + old[:3000] + shapes(3, 3) + old[3000:-1], 700),
            "deleted": (old[1:2000] + old[4000:-1], 100),
            "reordered": (old[5000:] + old[2000:5000] + old[:2000], 150),
        }
        source = json.dumps(old).encode()
        for name, (new, most) in edits.items():
            with self.subTest(name):
                result = json.dumps(new).encode()
                patch = make_patch(source, result)
                self.assertLess(len(patch), most)
                self.assertEqual(apply_patch(source, patch), result)

    def test_random_edits(self):
        rng = random.Random(1)
        for _ in range(300):
            source = bytes(rng.choices(range(rng.choice([1, 2, 256])), k=rng.randrange(4000, 8000)))
            result = bytearray(source)
            for _ in range(rng.randrange(6)):
                at, other = rng.randrange(len(result)), rng.randrange(len(source))
                result[at:at + rng.randrange(200)] = rng.choice([rng.randbytes(9), source[other:other + 300], b""])
            self.assertEqual(apply_patch(source, make_patch(source, bytes(result))), result)

    def test_no_patch_unless_it_saves_half(self):
        rng = random.Random(1)
        self.assertIsNone(make_patch(rng.randbytes(100_000), rng.randbytes(100_000)))
        self.assertIsNone(make_patch(bytes(511), bytes(511)))

    def test_remembered_values_are_bounded(self):
        for size, kept in (512, 256), (1 << 20, 16):
            remembered, value = Remembered(), bytes(size)
            for i in range(300):
                remembered.put("t", b"%d" % i, "", value)
            self.assertEqual([i for i in range(300) if remembered.get("t", b"%d" % i)], list(range(300 - kept, 300)))
