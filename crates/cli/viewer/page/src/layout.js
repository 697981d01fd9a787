// The places of nodes in the picture, and the links between them. Places lie between -1 and 1.

/** @import { Run } from "#run" */
import { MAX_LABELLED_NODES } from "#run";
import { clamp } from "#sorted";

/** @typedef {[number, number]} Point */

/** @typedef {{field: string, isAlwaysShown: boolean}} LinkKind Otherwise only the selected node shows these links. */

const FULL_TURN = 2 * Math.PI;

/** With more links of a kind for each node, they would hide the nodes. On a ring, only the way round is shown. */
const MAX_LINKS = 8;
const MAX_RING_LINKS = 1.5;

/** Rounds in which neighbours on a ring push each other apart. */
const RING_ROUNDS = 300;

/** A graph settles within this many pairs of nodes in all rounds, which takes a fraction of a second. */
const GRAPH_PAIRS = 1e7;
const GRAPH_ROUNDS = { least: 30, most: 400 };

/** The longest move of a node in the first round, and the pull to the centre. */
const FIRST_MOVE = 0.08;
const GRAVITY = 0.05;

/** It spreads the first places evenly, like the seeds of a sunflower. */
const GOLDEN_ANGLE = 2.4;

/**
 * The nodes that a field of a state names.
 * @param {unknown} value
 */
export function linkTargets(value) {
  return String(value ?? "")
    .split(" ")
    .map(Number)
    .filter((node) => node > 0);
}

/**
 * @param {Run} run
 * @returns {LinkKind[]}
 */
export function linkKinds(run) {
  const nodes = [...run.nodes.values()];
  const hasParents = nodes.some((node) => node.snapshots.some(({ state }) => "parent" in state));
  return [...new Set([...run.data.links, ...(hasParents ? ["parent"] : [])])].map((field) => {
    const links = nodes.reduce((sum, node) => sum + linkTargets(node.state(run.end)[field]).length, 0);
    const isFew = links / nodes.length <= (run.hasRing ? MAX_RING_LINKS : MAX_LINKS);
    return { field, isAlwaysShown: isFew && field !== "predecessor" };
  });
}

/** @param {Run} run */
export function isGraph(run) {
  const hasLinks = !run.hasRing && run.size > MAX_LABELLED_NODES && run.data.links.length > 0;
  return (run.words.layout ?? (hasLinks ? "graph" : "circle")) === "graph";
}

/**
 * Angles on a ring, as near to the wanted ones as a least distance allows.
 * @param {number[]} wanted In ascending order.
 * @param {number} least
 */
export function spreadAngles(wanted, least) {
  const angles = [...wanted];
  const gap = Math.min(least, FULL_TURN / angles.length);
  for (let round = 0; round < RING_ROUNDS && angles.length > 1; round++) {
    angles.forEach((angle, index) => {
      const next = (index + 1) % angles.length;
      const lack = gap - (angles[next] - angle + (next === 0 ? FULL_TURN : 0));
      if (lack <= 0) return;
      angles[index] -= lack / 2;
      angles[next] += lack / 2;
    });
  }
  return angles;
}

/**
 * @param {Run} run
 * @param {number} leastAngle
 * @returns {Map<number, Point>}
 */
export function circlePlaces(run, leastAngle) {
  const { order } = run;
  const wanted = order.map((node) => FULL_TURN * (node.ring ?? (node.number - 1) / run.size));
  const angles = spreadAngles(wanted, leastAngle);
  return new Map(order.map((node, i) => [node.number, [Math.sin(angles[i]), -Math.cos(angles[i])]]));
}

/**
 * Each link with the fraction of the run for which it lasts.
 * @param {Run} run
 */
function lastingLinks(run) {
  /** @type {Map<number, {from: number, to: number, weight: number}>} */
  const links = new Map();
  const fields = linkKinds(run).map((kind) => kind.field);
  for (const { number, snapshots } of run.nodes.values()) {
    snapshots.forEach(({ at, state }, index) => {
      const weight = ((snapshots[index + 1]?.at ?? run.end) - at) / (run.end || 1);
      for (const target of fields.flatMap((field) => linkTargets(state[field]))) {
        const key = number * (run.size + 1) + target;
        const link = links.get(key) ?? { from: number - 1, to: target - 1, weight: 0 };
        links.set(key, { ...link, weight: link.weight + weight });
      }
    });
  }
  return [...links.values()].filter((link) => link.to < run.size);
}

/**
 * A force-directed layout: links pull, and all nodes push each other away. It holds for the whole run, so no node wanders.
 * @param {Run} run
 * @returns {Map<number, Point>}
 */
export function graphPlaces(run) {
  const { size } = run;
  const links = lastingLinks(run);
  const places = Array.from({ length: size }, (_, i) => {
    const radius = Math.sqrt((i + 1) / size);
    return [radius * Math.cos(GOLDEN_ANGLE * i), radius * Math.sin(GOLDEN_ANGLE * i)];
  });
  const idealDistance = 1.6 / Math.sqrt(size);
  const rounds = clamp(Math.round(GRAPH_PAIRS / size ** 2), GRAPH_ROUNDS.least, GRAPH_ROUNDS.most);
  for (let round = 0; round < rounds; round++) {
    const moves = places.map(([x, y]) => [-x * GRAVITY, -y * GRAVITY]);
    /** @type {(a: number, b: number, force: (distance: number) => number) => void} */
    const push = (a, b, force) => {
      const [dx, dy] = [places[a][0] - places[b][0], places[a][1] - places[b][1]];
      const factor = force(Math.sqrt(dx * dx + dy * dy) + Number.EPSILON);
      moves[a][0] += dx * factor;
      moves[a][1] += dy * factor;
      moves[b][0] -= dx * factor;
      moves[b][1] -= dy * factor;
    };
    /** @param {number} distance */
    const repulsion = (distance) => (idealDistance / distance) ** 2;
    for (let a = 0; a < size; a++) for (let b = 0; b < a; b++) push(a, b, repulsion);
    for (const { from, to, weight } of links)
      push(from, to, (distance) => (-weight * distance) / idealDistance);
    const longest = FIRST_MOVE * (1 - round / rounds);
    moves.forEach(([x, y], i) => {
      const scale = Math.min(1, longest / Math.hypot(x, y));
      places[i] = [places[i][0] + x * scale, places[i][1] + y * scale];
    });
  }
  const [width, height] = [0, 1].map(
    (axis) => Math.max(...places.map((place) => Math.abs(place[axis]))) || 1,
  );
  return new Map(places.map(([x, y], i) => [i + 1, [x / width, y / height]]));
}
