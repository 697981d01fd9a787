import { Run } from "#run";

const WORDS = { looks: {}, names: {}, story: {}, messages: [], quiet: [] };

/** Makes a run from `[time, node, status]`, and counts its statuses by brute force. */
export function runOf(size, changes, more = {}) {
  const values = [...new Set(changes.map(([, , status]) => status))];
  const times = [...new Set(changes.map(([at]) => at))].sort((a, b) => a - b);
  const numbers = Array.from({ length: size }, (_, index) => index + 1);
  const statusAt = (node, time) => changes.findLast(([at, of]) => of === node && at <= time)?.[2];
  const countsOf = (status) =>
    times.map((time) => numbers.filter((node) => statusAt(node, time) === status).length);
  const nodes = numbers.map((number) => ({
    number,
    group: null,
    ring: null,
    id: more.ids?.[number] ?? null,
    absences: more.absences?.[number] ?? [],
    exits: more.exits?.[number] ?? [],
    lives: more.lives?.[number] ?? [[0, null]],
    changes: changes.filter(([, of]) => of === number).map(([at, , status]) => [at, { status }]),
  }));
  const counts = [times.map(() => 0), countsOf(undefined), ...values.map(countsOf)];
  return new Run({
    size,
    end: times.at(-1),
    nodes,
    links: [],
    census: {
      field: "status",
      values,
      hasMore: false,
      times,
      counts,
      offline: times.map(() => 0),
      finished: times.map(() => 0),
      exactUntil: null,
    },
    messages: { sent: [], took: [], titles: [], waits: [], partial: [], whole: null },
    traffic: { kinds: [] },
    faults: [],
    lines: [],
    errors: [],
    violations: [],
    explanation: null,
    ...more,
    words: { ...WORDS, ...more.words },
  });
}

/** All nodes begin with one status. */
export function all(size, status) {
  return Array.from({ length: size }, (_, index) => [0, index + 1, status]);
}

/** Random numbers from 0 to 1 that follow from a seed. */
export function seeded(seed) {
  let state = seed;
  return () => (state = (state * 48271) % 2147483647) / 2147483647;
}
