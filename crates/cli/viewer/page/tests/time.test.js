import assert from "node:assert/strict";
import test from "node:test";
import { percent } from "#format";
import { Player } from "#player";
import { TimeAxis, roundStep } from "#time-axis";

const folded = () =>
  new TimeAxis(10_000, 10, [
    [5_000, 5_100],
    [-20, 30],
    [5_050, 5_200],
  ]);

test("only quiet time is folded, and positions lead back to their times", () => {
  const axis = folded();
  assert.deepEqual(
    axis.pieces.map(({ at, isFolded }) => [at, isFolded]),
    [
      [0, false],
      [30, true],
      [5_000, false],
      [5_200, true],
    ],
  );
  assert.ok(Math.abs(axis.position(5_200) - axis.position(5_000) - 20) < 1e-9);
  assert.ok(axis.width < 60);
  for (let time = 0; time <= 10_000; time += 37)
    assert.ok(Math.abs(axis.time(axis.position(time)) - time) < 1e-6);
});

test("narrowed folds leave the other time its width", () => {
  const axis = folded().narrowFolds(0.2);
  assert.ok(Math.abs(axis.width - 1.2 * 23) < 1e-9);
  assert.ok(Math.abs(axis.position(5_200) - axis.position(5_000) - 20) < 1e-9);
  assert.equal(new TimeAxis(100, 10, null).narrowFolds(0.2).width, 10);
});

test("playing waits at each event, keeps the time in the window, and ends with the run", () => {
  const player = new Player(folded(), 10, [{ at: 5_050, text: "A crash." }]);
  const times = [];
  player.isPlaying = true;
  while (player.isPlaying) {
    player.advance(0.1);
    times.push(player.time);
    assert.ok(player.fractionAt(player.time) >= 0 && player.fractionAt(player.time) <= 1 + 1e-9);
  }
  assert.ok(times.filter((time) => time === 5_050).length > 3);
  assert.equal(times.at(-1), 10_000);
});

test("steps go to the neighbouring times", () => {
  const player = new Player(folded(), 10, []);
  const after = (direction) => (player.step([0, 7, 20], direction), player.time);
  assert.deepEqual([1, 1, 1, -1, -1, -1].map(after), [7, 20, 20, 7, 0, 0]);
});

test("numbers are round, but never none or all by rounding", () => {
  assert.deepEqual([0.9, 1, 1.2, 30, 700].map(roundStep), [1, 1, 2, 50, 1000]);
  assert.deepEqual(
    [0, 1, 500, 999, 1000].map((part) => percent(part, 1000)),
    ["0 %", "<1 %", "50 %", ">99 %", "100 %"],
  );
});
