import assert from "node:assert/strict";
import test from "node:test";
import { broadcasts, placeLabels } from "#labels";
import { spreadAngles } from "#layout";
import { seeded } from "./support.js";

test("no label covers another one or an obstacle", () => {
  const random = seeded(12345);
  const box = () => ({ x: 200 * random(), y: 200 * random(), width: 10 + 50 * random(), height: 14 });
  const obstacles = [box()];
  const labels = Array.from({ length: 80 }, (_, item) => ({ item, places: [box(), box()] }));
  const boxes = [...obstacles, ...placeLabels(labels, obstacles).map((label) => label.box)];
  assert.ok(boxes.length > 15 && boxes.length < 80);
  const isApart = (a, b, axis, size) => a[axis] + a[size] / 2 < b[axis] - b[size] / 2;
  for (const [index, a] of boxes.entries()) {
    for (const b of boxes.slice(0, index)) {
      const sides = [
        ["x", "width"],
        ["y", "height"],
      ];
      assert.ok(sides.some((side) => isApart(a, b, ...side) || isApart(b, a, ...side)));
    }
  }
});

test("a broadcast has one label", () => {
  const messages = [2, 3, 4].map((to) => ({ from: 1, to, sent: 5, label: "prepare" }));
  const groups = broadcasts([...messages, { ...messages[0], sent: 6 }, { ...messages[0], from: 2 }]);
  assert.deepEqual(
    groups.map((group) => group.length),
    [3, 1, 1],
  );
});

test("nodes with close identifiers move apart on the ring, and others stay", () => {
  const angles = spreadAngles([1, 1.01, 4], 0.5);
  assert.ok(Math.abs(angles[1] - angles[0] - 0.5) < 1e-9);
  assert.equal(angles[2], 4);
});
