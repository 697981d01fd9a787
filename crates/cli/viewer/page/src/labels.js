// Places labels so that none covers another one, or a node.

/** @import { Message } from "#messages" */

/** @typedef {{x: number, y: number, width: number, height: number}} Box `x` and `y` are its centre. */

/** The least space between two boxes, in pixels. */
const GAP = 2;

/**
 * @param {Box} a
 * @param {Box} b
 */
export function overlap(a, b) {
  return (
    Math.abs(a.x - b.x) < (a.width + b.width) / 2 + GAP &&
    Math.abs(a.y - b.y) < (a.height + b.height) / 2 + GAP
  );
}

/**
 * Gives each label the first of its places that is free. A label without one is left out.
 * @template T
 * @param {{item: T, places: Box[]}[]} labels The most important first.
 * @param {Box[]} obstacles
 * @returns {{item: T, box: Box}[]}
 */
export function placeLabels(labels, obstacles) {
  const taken = [...obstacles];
  return labels.flatMap(({ item, places }) => {
    const box = places.find((place) => !taken.some((other) => overlap(place, other)));
    if (!box) return [];
    taken.push(box);
    return [{ item, box }];
  });
}

/**
 * Groups the messages that a node sends at one instant with one label. A broadcast needs that label once.
 * @param {Message[]} messages
 */
export function broadcasts(messages) {
  /** @type {Map<string, Message[]>} */
  const groups = new Map();
  for (const message of messages) {
    const key = `${message.from} ${message.sent} ${message.label}`;
    groups.set(key, [...(groups.get(key) ?? []), message]);
  }
  return [...groups.values()];
}
