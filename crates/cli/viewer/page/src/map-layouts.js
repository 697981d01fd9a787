// The ways to arrange many nodes. None puts two nodes at one place, so each can be selected at some zoom.

/** @import { Point } from "#layout" */
/** @import { Run } from "#run" */
/** @import { Tree } from "#tree" */
import { graphPlaces } from "#layout";
import { addTo } from "#sorted";

/** @typedef {{places: Map<number, Point>, spacing: number}} Arrangement In pixels. `spacing` is the room for one node. */

const FULL_TURN = 2 * Math.PI;
const MARGIN = 20;

/** A graph's nodes move to the nearest free cell of a grid, which has this many cells for each. */
const CELLS_PER_NODE = 4;

/**
 * @param {Point} size
 * @param {number} turn Clockwise from the top, from 0 to 1.
 * @param {number} radius From 0 to 1.
 * @returns {Point}
 */
function onCircle([width, height], turn, radius) {
  const length = radius * (Math.min(width, height) / 2 - MARGIN);
  return [width / 2 + length * Math.sin(FULL_TURN * turn), height / 2 - length * Math.cos(FULL_TURN * turn)];
}

/** @param {Point} size */
function circumference(size) {
  return FULL_TURN * Math.max(1, Math.min(...size) / 2 - MARGIN);
}

/**
 * Row by row, in the order of the ring or of the numbers.
 * @param {Run} run
 * @param {Point} size
 * @returns {Arrangement}
 */
export function gridLayout({ order }, [width, height]) {
  const columns = Math.ceil(Math.sqrt((order.length * width) / height));
  const spacing = Math.min(width / columns, height / Math.ceil(order.length / columns));
  const places = new Map();
  order.forEach(({ number }, index) => {
    places.set(number, [((index % columns) + 0.5) * spacing, (Math.floor(index / columns) + 0.5) * spacing]);
  });
  return { places, spacing };
}

/**
 * In the order of the identifiers, but evenly apart, because random ones can be arbitrarily close.
 * @param {Run} run
 * @param {Point} size
 * @returns {Arrangement}
 */
export function ringLayout({ order }, size) {
  const places = new Map(order.map(({ number }, index) => [number, onCircle(size, index / order.length, 1)]));
  return { places, spacing: circumference(size) / order.length };
}

/** @type {WeakMap<Run, Map<number, Point>>} */
const graphs = new WeakMap();

/**
 * @param {Run} run
 * @param {Point} size
 * @returns {Arrangement}
 */
export function graphLayout(run, [width, height]) {
  const wanted = graphs.get(run) ?? graphPlaces(run);
  graphs.set(run, wanted);
  const spacing = Math.min(width, height, Math.sqrt((width * height) / (CELLS_PER_NODE * run.size)));
  const columns = Math.floor(width / spacing);
  const free = new Set(Array.from({ length: columns * Math.floor(height / spacing) }, (_, cell) => cell));
  /** @type {(cell: number) => Point} */
  const placeOf = (cell) => [
    ((cell % columns) + 0.5) * spacing,
    (Math.floor(cell / columns) + 0.5) * spacing,
  ];
  const places = new Map();
  for (const [node, [x, y]] of wanted) {
    let [nearest, least] = [0, Infinity];
    for (const cell of free) {
      const [cellX, cellY] = placeOf(cell);
      const distance = (cellX - ((x + 1) * width) / 2) ** 2 + (cellY - ((y + 1) * height) / 2) ** 2;
      if (distance < least) [nearest, least] = [cell, distance];
    }
    free.delete(nearest);
    places.set(node, placeOf(nearest));
  }
  return { places, spacing };
}

/**
 * The origin is in the centre, with a circle for each hop. Each node has the sector of its leaves, so no edges cross.
 * The outermost circle has the nodes that were never reached.
 * @param {Tree} tree
 * @param {Point} size
 * @returns {Arrangement}
 */
export function treeLayout(tree, size) {
  /** @type {Map<number, number[]>} */
  const children = new Map();
  for (const { from, to } of tree.arrivals) addTo(children, from, to);
  const depths = new Map([...tree.origins].map((node) => [node, tree.origins.size > 1 ? 1 : 0]));
  // A map's iteration includes the entries that are added meanwhile.
  for (const [node, depth] of depths)
    for (const child of children.get(node) ?? []) depths.set(child, depth + 1);
  const nodes = [...depths.keys()];
  /** @type {Map<number, number>} */
  const leaves = new Map();
  /** @param {Iterable<number>} some */
  const leavesOf = (some) => [...some].reduce((sum, node) => sum + (leaves.get(node) ?? 0), 0);
  for (const node of nodes.toReversed()) leaves.set(node, leavesOf(children.get(node) ?? []) || 1);

  const others = tree.run.order.filter(({ number }) => !depths.has(number));
  const total = leavesOf(tree.origins);
  const circles = Math.max(1, (depths.get(nodes[nodes.length - 1]) ?? 0) + (others.length > 0 ? 1 : 0));
  const places = new Map(
    others.map(({ number }, index) => [number, onCircle(size, index / others.length, 1)]),
  );
  /** @type {[Iterable<number>, number][]} Siblings, and the number of leaves before them. */
  const open = [[tree.origins, 0]];
  for (const [siblings, first] of open) {
    let before = first;
    for (const node of siblings) {
      const own = leaves.get(node) ?? 1;
      // The outer circles have most nodes, so the inner ones get more than their share of the radius.
      places.set(
        node,
        onCircle(size, (before + own / 2) / total, ((depths.get(node) ?? 0) / circles) ** 0.75),
      );
      if (children.has(node)) open.push([children.get(node) ?? [], before]);
      before += own;
    }
  }
  const around = circumference(size) / Math.max(1.3 * total, others.length);
  return { places, spacing: Math.min(around, circumference(size) / FULL_TURN / circles) };
}
