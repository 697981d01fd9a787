import assert from "node:assert/strict";
import test from "node:test";
import { summarize } from "#summary";
import { all, runOf, seeded } from "./support.js";

const texts = (run) =>
  summarize(run)
    .slice(1)
    .map((event) => event.text);

test("equal changes merge, and later ones do not", () => {
  const changes = [2, 4, 3].map((node, index) => [1e6 + index, node, "changing"]);
  const run = runOf(5, [...all(5, "normal"), ...changes, [2e6, 1, "changing"]]);
  assert.deepEqual(texts(run), ["Nodes 2, 3, 4 become changing.", "Node 1 becomes changing."]);
  assert.equal(summarize(run)[1].at, 1e6 + 2);
});

test("the changes of one node keep their order", () => {
  const run = runOf(3, [...all(3, "a"), [10, 1, "b"], [11, 1, "c"], [12, 2, "b"]]);
  assert.deepEqual(texts(run), ["Node 1 becomes b.", "Node 1 becomes c.", "Node 2 becomes b."]);
});

test("a crash is a sentence, also of several nodes and in a program's own status", () => {
  const crash = (from, nodes) => ({
    from,
    to: null,
    kind: "crash",
    text: "crash",
    nodes,
    count: nodes.length,
    isOfNodes: true,
    twins: [],
  });
  const changes = [...all(5, "follower"), [1e6, 1, "leader"], [2e6, 1, "down"], [4e6, 4, "down"]];
  const lives = { 1: [[0, 2e6]], 2: [[0, 3e6]], 3: [[0, 3e6]] };
  const run = runOf(5, changes, { faults: [crash(2e6, [1]), crash(3e6, [2, 3])], lives });
  assert.deepEqual(texts(run).slice(1), [
    "Node 1 crashes. It was leader.",
    "Nodes 2, 3 crash.",
    "Node 4 crashes. It was follower.",
  ]);
});

test("a large run tells the end of a crash", () => {
  const fault = {
    from: 1e6,
    to: 2e6,
    kind: "crash",
    text: "crash {2, 3}",
    nodes: [2, 3],
    count: 2,
    twins: [],
  };
  assert.ok(texts(runOf(100, all(100, "up"), { faults: [fault] })).includes("End of crash {2, 3}."));
});

test("both instances of a twinned node are named, and have no band", () => {
  const fault = { from: 0, to: null, kind: "twin", text: "twin", nodes: [2, 5], count: 2, twins: [[2, 5]] };
  const run = runOf(5, all(5, "replica"), { faults: [fault] });
  assert.ok(
    summarize(run).some(({ text }) => text === "Nodes 2 and 5 are twins: to the others, both are node 2."),
  );
  assert.deepEqual(
    [1, 2, 5].map((number) => run.twinOf(number)),
    [undefined, 5, 2],
  );
  assert.deepEqual(run.bands, []);
});

test("a node that starts differently is explained, in the program's words if it has some", () => {
  const changes = [...all(4, "member"), [0, 5, "spare"], [9e6, 5, "member"]];
  assert.deepEqual(texts(runOf(5, changes)), ["Node 5 starts as spare.", "Node 5 becomes member."]);
  const story = { "start spare": "{n} waits as {status}.", "spare>member": "" };
  assert.deepEqual(texts(runOf(5, changes, { words: { story } })), ["5 waits as spare."]);
});

test("a node that has ended runs no more, and keeps its status", () => {
  const exits = { 1: [[2e6, 0]], 2: [[2.04e6, 0]], 3: [[3e6, 7]] };
  const run = runOf(3, all(3, "done"), { exits, lives: { 3: [[0, 3e6]] } });
  assert.deepEqual(texts(run), ["Nodes 1, 2 end (the first at 2.00 s).", "Node 3 exits with status 7."]);
  const node = run.nodes.get(1);
  assert.deepEqual([run.isRunning(node, 1e6), run.isRunning(node, 2e6)], [true, false]);
  assert.equal(run.describe(node, 2e6), "done, ended");
});

test("changes of many nodes within a moment are one sentence", () => {
  const changes = all(60, "idle").map(([, node]) => [5e5 + node, node, "voting"]);
  assert.deepEqual(texts(runOf(60, [...all(60, "idle"), ...changes, [9e5, 1, "voting"]])).slice(1, -1), [
    "60 of 60 nodes: voting; 0 of 60 nodes: idle.",
  ]);
});

test("each count in a sentence is true at its time", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const random = seeded(seed * 7919);
    const pick = (length) => Math.floor(random() * length);
    const changes = all(60, "clean");
    for (let step = 1; step < 300; step++)
      changes.push([step * 2000, 1 + pick(60), ["clean", "poisoned", "odd"][pick(3)]]);
    const run = runOf(60, changes);
    const told = summarize(run).flatMap(({ at, text }) =>
      [...text.matchAll(/(\d+) of 60 nodes: (\w+)/g)].map((found) => [at, found]),
    );
    assert.ok(told.length > 8, `seed ${seed}`);
    for (const [at, [, count, status]] of told) {
      const nodes = [...run.nodes.values()].filter((node) => run.status(node, at) === status);
      assert.equal(Number(count), nodes.length, `seed ${seed}: ${status} at ${at}`);
    }
  }
});
