import assert from "node:assert/strict";
import { test } from "node:test";
import { placeBars } from "#timeline";

/** All events are at one time, so only their order can place them. */
const operation = (from, to) => ({ called: { at: 5, order: from }, answered: to && { at: 5, order: to } });

test("bars overlap only if their operations did, however many events lie between them", () => {
  assert.deepEqual(placeBars([operation(1, 3), operation(2, 900), operation(901, 902)]), [
    [0, 0.4],
    [0.2, 0.6],
    [0.8, 1],
  ]);
});

test("an operation without an answer reaches past all others", () => {
  assert.deepEqual(placeBars([operation(1, null), operation(2, 3), operation(4, null)]), [
    [0, 1],
    [0.25, 0.5],
    [0.75, 1],
  ]);
});
