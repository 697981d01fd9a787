// The event summary: the events of a run that are worth a sentence.

/** @import { CensusRow } from "#census" */
/** @import { Fault, State } from "#data" */
/** @import { Node, Run } from "#run" */
import { MILLISECOND, count, nodesWith, seconds } from "#format";
import { MAX_NAMED_NODES } from "#run";
import { addTo } from "#sorted";
import { DOWN, isStrong } from "#styles";

/** With more lines of output, none is in the summary. */
const MAX_LINES = 20;
const MAX_ALIKE_LINES = 5;

/** Further errors are only in the panels of their nodes. */
const MAX_ERRORS = 5;

/** The text of a fault that is longer lists too many nodes. */
const MAX_FAULT_LETTERS = 60;

/** Equal events merge if they lie within this number of typical messages. */
const MERGE_LATENCIES = 3;

/** A node starts again within this time of its restart. */
const RESTART_TIME = 10_000;

/** In a large run, a status gets a sentence when the fraction of its nodes passes one of these. */
const FRACTIONS = [0.1, 0.25, 0.5, 0.75, 0.9, 1];

/** It also gets one when it gains or loses this fraction at once, which is within `MAX_EVENT_TIME`. */
const JUMP = 0.2;
const MAX_EVENT_TIME = 10 * MILLISECOND;

/** @type {Record<string, [string, string]>} Verbs of faults, singular and plural. */
const FAULT_VERBS = {
  crash: ["crashes", "crash"],
  restart: ["restarts", "restart"],
  pause: ["is paused: it neither computes nor answers", "are paused: they neither compute nor answer"],
};

/**
 * @typedef {object} SummaryEvent
 * @property {number} at
 * @property {"start" | "fault" | "status" | "state" | "count" | "output" | "violation"} kind
 * @property {number[]} nodes
 * @property {string} text
 * @property {string} [plural] Its verb for several nodes. Events with the same one can merge.
 */

/**
 * @param {Run} run
 * @returns {SummaryEvent[]}
 */
export function summarize(run) {
  const { first } = run.census;
  const some = first < run.size ? ` of ${count(run.size)}` : "";
  const start =
    run.words.start ?? (run.size === 1 ? "One node starts." : `${count(first)}${some} nodes start.`);
  const nodes = [...run.nodes.values()];
  const ofNodes =
    run.size > MAX_NAMED_NODES
      ? countEvents(run)
      : [
          ...firstStatuses(run, nodes),
          ...nodes.flatMap((node) => [...lifeEvents(run, node), ...statusEvents(run, node)]),
          ...fieldEvents(run, nodes),
        ];
  /** @type {SummaryEvent[]} */
  const events = [
    { at: 0, kind: "start", nodes: [], text: start },
    ...run.data.faults.flatMap((fault) => faultEvents(run, fault)),
    ...ofNodes,
    ...noteEvents(run),
  ];
  events.sort((a, b) => a.at - b.at);
  return merged(events, MERGE_LATENCIES * run.latency);
}

/**
 * Joins equal events of different nodes. The joint event has the time of the last one, when it has become true.
 * @param {SummaryEvent[]} events
 * @param {number} window
 */
export function merged(events, window) {
  /** @type {Map<string, {first: number, event: SummaryEvent}>} */
  const open = new Map();
  /** @type {SummaryEvent[]} */
  const result = [];
  for (const event of events) {
    const group = event.plural === undefined ? undefined : open.get(event.plural);
    // A node's own events stay in their order.
    for (const [plural, other] of open) {
      if (event.nodes.some((node) => other.event.nodes.includes(node))) open.delete(plural);
    }
    if (event.plural !== undefined && group && open.has(event.plural) && event.at - group.first <= window) {
      const nodes = [...group.event.nodes, ...event.nodes];
      const begin = seconds(group.first, 2);
      const since = begin === seconds(event.at, 2) ? "" : ` (the first at ${begin})`;
      Object.assign(group.event, {
        at: event.at,
        nodes,
        text: `${nodesWith(nodes, "", event.plural)}${since}.`,
      });
    } else {
      const copy = { ...event };
      result.push(copy);
      if (event.plural !== undefined) open.set(event.plural, { first: event.at, event: copy });
    }
  }
  return result.sort((a, b) => a.at - b.at);
}

/**
 * The program's sentence for the first of these keys that has one; empty: it wants none.
 * @param {Run} run
 * @param {string[]} keys
 * @param {number} node
 * @param {State} state
 */
function ownSentence(run, keys, node, state) {
  const key = keys.find((candidate) => Object.hasOwn(run.words.story, candidate));
  if (key === undefined) return undefined;
  return run.words.story[key].replace(/\{(\w+)\}/g, (_, name) =>
    String(name === "n" ? node : (state[name] ?? "?")),
  );
}

/**
 * A program's own sentence is about one node, so it does not merge.
 * @param {string | undefined} own
 * @param {string} plain
 * @param {string | undefined} plural
 */
function sentence(own, plain, plural) {
  return own === undefined ? { text: plain, plural } : { text: own };
}

/**
 * @param {Run} run
 * @param {Fault} fault
 * @returns {SummaryEvent[]}
 */
function faultEvents(run, fault) {
  const { from, to, kind, nodes } = fault;
  if (kind === "twin") {
    return fault.twins.map(([node, twin]) => ({
      at: from,
      kind: "fault",
      nodes: [node, twin],
      text: `Nodes ${node} and ${twin} are twins: to the others, both are node ${node}.`,
    }));
  }
  const verbs = Object.hasOwn(FAULT_VERBS, kind) ? FAULT_VERBS[kind] : undefined;
  const node = fault.count === 1 ? run.nodes.get(nodes[0]) : undefined;
  const status = node && run.status(node, from - 1);
  const before =
    verbs && kind !== "pause" && status !== undefined ? ` It was ${run.census.nameOf(status)}.` : "";
  const name =
    fault.text.length > MAX_FAULT_LETTERS ? `${kind}, with ${count(fault.count)} nodes affected` : fault.text;
  const plain = verbs ? `${nodesWith(nodes, ...verbs, fault.count)}.${before}` : `Fault: ${name}.`;
  // The program's sentences for `restart` are about a node that is back.
  const keys = kind === "restart" ? [] : [`${kind} ${status}`, kind];
  const text = (node && ownSentence(run, keys, node.number, node.state(from - 1))) || plain;
  /** @type {SummaryEvent[]} */
  const events = [{ at: from, kind: "fault", nodes, text }];
  // In a small run, each node's start has its own sentence.
  if (to !== null && to - from > run.latency && (kind !== "crash" || run.size > MAX_NAMED_NODES)) {
    const end = kind === "pause" ? nodesWith(nodes, "continues", "continue", fault.count) : `End of ${name}`;
    events.push({ at: to, kind: "start", nodes, text: `${end}.` });
  }
  return events;
}

/**
 * Of many lines that differ only in their numbers, such as one warning from each node, only the first stays.
 * @param {import("#data").Note[]} lines
 */
function withoutRepetitions(lines) {
  /** @type {Map<string, typeof lines>} */
  const alike = new Map();
  for (const line of lines) addTo(alike, line.text.replace(/\d+/g, "0"), line);
  return [...alike.values()].flatMap((group) =>
    group.length > MAX_ALIKE_LINES
      ? { ...group[0], text: `${group[0].text} (and ${group.length - 1} similar lines)` }
      : group,
  );
}

/**
 * @param {Run} run
 * @returns {SummaryEvent[]}
 */
function noteEvents(run) {
  const { lines, errors, violations } = run.data;
  /**
   * @param {import("#data").Note} note
   * @param {SummaryEvent["kind"]} kind
   * @param {string} text
   */
  const event = ({ at, node }, kind, text) => ({ at, kind, nodes: node === null ? [] : [node], text });
  return [
    ...(lines.length <= MAX_LINES ? withoutRepetitions(lines) : []).map((line) => ({
      ...event(line, "output", `Node ${line.node} prints: ${line.text}`),
      plural: `print: ${line.text}`,
    })),
    ...errors
      .slice(0, MAX_ERRORS)
      .map((error) =>
        event(error, "violation", `Node ${error.node} has an error: ${error.text.split("\n")[0]}`),
      ),
    ...violations.map((violation) => event(violation, "violation", `Violated: ${violation.text}`)),
  ];
}

/**
 * Starts and ends that no fault explains.
 * @param {Run} run
 * @param {Node} node
 */
function lifeEvents(run, node) {
  const { number } = node;
  const faults = run.data.faults.filter((fault) => fault.nodes.includes(number));
  /** @type {(time: number, kinds: string[]) => boolean} */
  const follows = (time, kinds) =>
    faults.some(({ kind, from }) => kinds.includes(kind) && from <= time && time <= from + RESTART_TIME);
  /** @type {SummaryEvent[]} */
  const events = [];
  node.lives.forEach(([start, end], life) => {
    if (life > 0 && !follows(start, ["restart"])) {
      const own = ownSentence(run, ["restart"], number, node.state(start));
      events.push({
        at: start,
        kind: "start",
        nodes: [number],
        ...sentence(own, `Node ${number} starts again.`, "start again"),
      });
    } else if (life === 0 && start > 0) {
      events.push({
        at: start,
        kind: "start",
        nodes: [number],
        text: `Node ${number} joins.`,
        plural: "join",
      });
    }
    if (
      end !== null &&
      !node.isOffline(end) &&
      !follows(end, ["crash", "restart"]) &&
      !node.exits.some(([at]) => at === end)
    ) {
      events.push({ at: end, kind: "fault", nodes: [number], text: `Node ${number} stops.`, plural: "stop" });
    }
  });
  for (const [from, to] of node.absences) {
    events.push({
      at: from,
      kind: "fault",
      nodes: [number],
      text: `Node ${number} goes offline.`,
      plural: "go offline",
    });
    if (to !== null)
      events.push({
        at: to,
        kind: "start",
        nodes: [number],
        text: `Node ${number} is back online.`,
        plural: "are back online",
      });
  }
  for (const [at, status] of node.exits) {
    const [singular, plural] =
      status === 0 ? ["ends", "end"] : [`exits with status ${status}`, `exit with status ${status}`];
    events.push({
      at,
      kind: status === 0 ? "start" : "fault",
      nodes: [number],
      text: `Node ${number} ${singular}.`,
      plural,
    });
  }
  return events.filter((event) => event.text !== "");
}

/**
 * Names the nodes that begin with another status than most.
 * @param {Run} run
 * @param {Node[]} nodes
 * @returns {SummaryEvent[]}
 */
function firstStatuses(run, nodes) {
  /** @type {Map<string, Node[]>} */
  const byStatus = new Map();
  for (const node of nodes) {
    const status = run.status(node, 0);
    if (status !== undefined) addTo(byStatus, String(status), node);
  }
  const rare = [...byStatus].sort((a, b) => b[1].length - a[1].length).slice(1);
  return rare.map(([status, group]) => {
    const numbers = group.map((node) => node.number);
    const own = group.length === 1 && ownSentence(run, [`start ${status}`], numbers[0], group[0].state(0));
    const text = own || `${nodesWith(numbers, "starts", "start")} as ${run.census.nameOf(status)}.`;
    return { at: 0, kind: "status", nodes: numbers, text };
  });
}

/**
 * @param {Run} run
 * @param {Node} node
 */
function statusEvents(run, node) {
  const { field } = run.census;
  const { number } = node;
  // A start has its own sentence, and a node that stops has no status.
  const silent = new Set(node.lives.flat());
  /** @type {SummaryEvent[]} */
  const events = [];
  node.snapshots.forEach(({ at, state }, index) => {
    const [before, status] = [node.snapshots[index - 1]?.state[field], state[field]];
    if (status === undefined || status === before || silent.has(at) || !node.isLive(at)) return;
    const event = statusEvent(run, number, [before, status], state);
    if (event.text !== "") events.push({ at, nodes: [number], ...event });
  });
  return events;
}

/**
 * @param {Run} run
 * @param {number} node
 * @param {[unknown, unknown]} change The status before and after.
 * @param {State} state
 * @returns {Pick<SummaryEvent, "kind" | "text" | "plural">}
 */
function statusEvent(run, node, [before, status], state) {
  const { census } = run;
  /** @param {string[]} keys */
  const own = (...keys) => ownSentence(run, [`${before}>${status}`, ...keys], node, state);
  if (census.styleOf(status) === DOWN) {
    const was = before === undefined ? "" : ` It was ${census.nameOf(before)}.`;
    // The crash of a node with a rare status has a sentence of its own.
    const plural = isStrong(census.styleOf(before)) ? undefined : "crash";
    return {
      kind: "fault",
      ...sentence(own(String(status), `crash ${before}`, "crash"), `Node ${node} crashes.${was}`, plural),
    };
  }
  if (census.styleOf(before) === DOWN) {
    return { kind: "start", ...sentence(own("restart"), `Node ${node} starts again.`, "start again") };
  }
  const name = census.nameOf(status);
  const [singular, plural] = name.includes(" = ") ? ["has", "have"] : ["becomes", "become"];
  return {
    kind: "status",
    ...sentence(own(String(status)), `Node ${node} ${singular} ${name}.`, `${plural} ${name}`),
  };
}

/**
 * The program's sentences about a value that no node had before, and about the first value after a restart.
 * @param {Run} run
 * @param {Node[]} nodes
 */
function fieldEvents(run, nodes) {
  const changes = nodes.flatMap((node) => node.snapshots.map((snapshot) => ({ node, ...snapshot })));
  const told = new Set();
  /** @type {SummaryEvent[]} */
  const events = [];
  for (const { node, at, state, change } of changes.sort((a, b) => a.at - b.at)) {
    const life = node.lives.findLastIndex(([start]) => start <= at);
    if (at === 0 || node.lives[life]?.[0] === at) continue;
    for (const [field, value] of Object.entries(change).filter((entry) => entry[1] !== null)) {
      const occasions = [[`+${field}`, `${field} ${value}`]];
      if (life > 0) occasions.push([`restart ${field}`, `${node.number} ${life} ${field}`]);
      for (const [key, occasion] of occasions.filter((pair) => !told.has(pair[1]))) {
        const text = ownSentence(run, [key], node.number, state);
        if (text) events.push({ at, kind: "state", nodes: [node.number], text });
        told.add(occasion);
      }
    }
  }
  return events;
}

/**
 * Tells the counts at the start, at the end, and when one of them passes a fraction in a direction for the first time.
 * @param {Pick<Run, "census" | "size">} run
 */
export function countEvents({ census, size }) {
  /** @param {number} nodes */
  const level = (nodes) => Math.sign(nodes) + FRACTIONS.filter((fraction) => nodes >= fraction * size).length;
  const { times, rows } = census;
  // The status of most nodes at the start only loses what the others gain.
  const [commonest] = rows.filter((row) => row.style !== DOWN).sort((a, b) => b.counts[0] - a.counts[0]);
  const told = new Set();
  /** @type {SummaryEvent[]} */
  const events = [];
  let last = 0;
  times.forEach((at, index) => {
    const isEnd = index === 0 || index === times.length - 1;
    // Changes that follow each other at once are one event, unless that would never end.
    if (!isEnd && times[index + 1] - at < MILLISECOND && at - times[last + 1] < MAX_EVENT_TIME) return;
    /** @param {CensusRow} row */
    const gain = ({ counts }) => counts[index] - counts[last];
    const passing = rows.filter((row) => {
      const [before, now] = [level(row.counts[last]), level(row.counts[index])];
      const passage = `${row.name} ${now} ${now > before}`;
      const isNew = now !== before && !told.has(passage) && row !== commonest;
      if (isNew) told.add(passage);
      return isNew || Math.abs(gain(row)) >= JUMP * size;
    });
    const named = isEnd
      ? rows.filter((row) => row.counts[index] > 0)
      : passing.sort((a, b) => gain(b) - gain(a));
    const parts = named.map(({ name, counts }) => `${count(counts[index])} of ${count(size)} nodes: ${name}`);
    const prefix = index > 0 && isEnd ? "At the end, " : "";
    if (parts.length > 0)
      events.push({ at, kind: "count", nodes: [], text: `${prefix}${parts.join("; ")}.` });
    last = index;
  });
  return events;
}
