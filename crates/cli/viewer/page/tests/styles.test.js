import assert from "node:assert/strict";
import test from "node:test";
import { App } from "#app";
import { messageWords } from "#styles";
import { all, runOf } from "./support.js";

const CHANGES = [
  ...all(5, "follower"),
  [10, 1, "candidate"],
  [40, 1, "leader"],
  [50, 1, "follower"],
  [99, 2, "follower"],
];
const stylesOf = (words) => {
  const { census } = runOf(5, CHANGES, { words });
  return ["leader", "candidate", "follower"].map((status) => census.styleOf(status));
};

test("the rarest status has the strongest colour, whichever comes first", () => {
  assert.deepEqual(stylesOf({}), ["has", "wants", "rest"]);
});

test("a status without a given style gets a free one", () => {
  assert.deepEqual(stylesOf({ looks: { candidate: "has" } }), ["wants", "has", "rest"]);
});

test("a status has one colour in a run and in its branch", () => {
  const branch = [...all(5, "leader"), [80, 1, "follower"], [98, 2, "learner"], [99, 3, "leader"]];
  const { runs } = new App({
    runs: [CHANGES, branch].map((changes) => runOf(5, changes).data),
    branches: [],
  });
  const styles = ["leader", "follower", "learner"].map((status) => runs[1].census.styleOf(status));
  assert.deepEqual(styles, ["has", "rest", "third"]);
});

test("only a star is special in a pattern", () => {
  const words = messageWords([["vote -> [1]*", "yes", "wants"]]);
  assert.equal(words("vote → [1], 2").label, "yes");
  assert.equal(words("vote → 1"), undefined);
});

test("between snapshots, counts have the time of the last one", () => {
  const { census } = runOf(5, CHANGES);
  assert.deepEqual(census.at(45), { at: 45, counts: [1, 0, 4], finished: 0 });
  census.exactUntil = 20;
  assert.deepEqual(census.at(45), { at: 40, counts: [1, 0, 4], finished: 0 });
});

/** Two nodes without a change of status, which send these kinds in turn at these times. */
function appWith(kinds, gaps) {
  const each = (value) => gaps.map(() => value);
  const messages = {
    ...{
      sent: gaps,
      took: each(10),
      from: each(1),
      to: each(2),
      title: each(0),
      call: each(-1),
      cause: each(0),
      packet: each(1),
      waited: each(0),
      pending: each(0),
      parent: each(0),
      link: each(0),
      chain: each(0),
    },
    kind: gaps.map((_, index) => index % kinds.length),
    kinds: kinds.map((kind) => [kind, false]),
    titles: [""],
    waits: [],
    partial: [],
    whole: null,
  };
  return new App({ runs: [runOf(2, all(2, "up"), { messages, end: 10_000 }).data], branches: [] });
}

test("each kind has its own colour", () => {
  const { messages } = appWith(["a", "b", "c", "d", "e"], Array(10).fill(10)).run;
  assert.equal(new Set(messages.map((message) => message.style)).size, 5);
  assert.equal(messages[1].style, messages[6].style);
});

test("only time without messages is quiet", () => {
  assert.equal(appWith(["a"], Array(500).fill(20)).player.axis.hasFolds, false);
  assert.equal(appWith(["a"], [20, 5000]).player.axis.hasFolds, true);
});
