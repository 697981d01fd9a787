import assert from "node:assert/strict";
import { test } from "node:test";
import { findNode, splitNames } from "#names";
import { all, runOf } from "./support.js";

const run = runOf(300, all(300, "up"), { ids: { 7: 123456789, 8: "ABCDEF01", 9: "abcdef02", 10: 12 } });

test("a node is found by its number, its address and its identifier", () => {
  const cases = {
    150: 150,
    "Node 150": 150,
    "10.0.1.2:20000": 258,
    123456789: 7,
    12345: 7,
    abcdef01: 8,
    12: 12,
    "id 12": 10,
  };
  for (const [words, node] of Object.entries(cases)) assert.equal(findNode(run, words), node, words);
  for (const words of ["301", "0", "abcdef", "10.1.0.1", "m1"])
    assert.equal(findNode(run, words), undefined, words);
});

test("counters in a text are no nodes, and the text stays whole", () => {
  const text =
    'step(12, 123456789, {[10.0.0.3:20000] = 0.123456789}, "10.0.0.4:20000", "node 5 said") node 6';
  const parts = splitNames(run, text);
  assert.equal(parts.map((part) => part.text).join(""), text);
  assert.deepEqual(
    parts.flatMap((part) => part.node ?? []),
    [7, 3, 4, 6],
  );
});
