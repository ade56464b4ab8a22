// Tests of the logic behind the editor and the image viewer, which needs no browser.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { test } from "node:test";
import { toLines, usesCRLF } from "../static/lib/bytes.js";
import { withLineEnds, withSpacing } from "../static/lib/edits.js";
import { imageFormat } from "../static/lib/images.js";
import { indentJSON, tokensOf } from "../static/lib/json.js";

const DOCUMENTS = [
  '{"b":1.0,"a":[1e3,9007199254740993,{}],"a":"x, y: \\" z"}',
  '{"a": 1, "b": [2, 3]}\n', ' { "a" : [ ] , "b":1 }\r\n', "[]",
];

test("JSON that was only indented is stored as it was", () => {
  for (const original of DOCUMENTS) assert.equal(withSpacing(original, indentJSON(original)), original);
});

test("edited JSON has exactly the tokens that were typed", () => {
  const tokens = (text) => tokensOf(text).map(([token]) => token);
  for (const original of DOCUMENTS) {
    for (const edited of [...DOCUMENTS, "1", '"a b"', "[[]]"]) {
      assert.deepEqual(tokens(withSpacing(original, indentJSON(edited))), tokens(edited));
    }
  }
});

test("edited JSON keeps the spacing of the original", () => {
  for (const [original, want] of [
    ['{"a":1,"c":3}', '{"a":1,"b":[2,2],"c":3}'],
    ['{"a": 1}\n', '{"a": 1, "b": [2, 3]}\n'],
    ['{ "a" : 1 ,"b":2,  "c" : 3 }', '{ "a" : 5 ,"b":2,  "c" : 6 }'],
    ['{"a": 1, "b": 2, "c": 3}', '{"a": 1, "c": 3}'],
  ]) {
    assert.equal(withSpacing(original, indentJSON(want)), want);
  }
});

test("edited text keeps the end of each line, and new lines get the usual one", () => {
  for (const [original, want] of [
    ["a\r\nb\r\n", "a\r\nnew\r\nb\r\n"],
    ["a\r\nb", "a\r\nb\r\nc"],
    ["a\r\nb\nc\rd\r\n", "a\r\nb\nc\rd\r\n"],
    ["a\r\nb\nc\r\n", "a\r\nchanged\nc\r\n"],
    ["a\r\nb\nc\r\n", "first\r\na\r\nb\nc\r\nlast"],
    ["a\r\n", ""],
  ]) {
    assert.equal(withLineEnds(original, want.replace(/\r\n?/g, "\n")), want);
  }
});

test("a carriage return is visible only where it is a difference", () => {
  assert.deepEqual(toLines("a\r\nb", "Text"), ["a", "b"]);
  assert.deepEqual(toLines("a\r\nb\nc", "Text"), ["a\\r", "b", "c"]);
  assert.equal(usesCRLF(["a\r\n", "a\n"]), false);
});

test("only raster images are recognized", () => {
  const starts = {
    PNG: "\x89PNG\r\n\x1a\n", JPEG: "\xff\xd8\xff\xe0", GIF: "GIF89a",
    WebP: "RIFF\0\0\0\0WEBP", AVIF: "\0\0\0 ftypavif",
  };
  for (const [format, start] of Object.entries(starts)) assert.equal(imageFormat(Buffer.from(start, "latin1")), format);
  for (const other of ["<svg/>", "<?xml?>", "RIFF....WAVE", " GIF89a", ""]) assert.equal(imageFormat(other), undefined);
});
