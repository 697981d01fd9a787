// Times, numbers and lists of nodes as text.

export const SECOND = 1e6;
export const MILLISECOND = 1e3;

/** Further nodes of a list are only counted. */
const MAX_LISTED_NODES = 8;

/** @param {number} time */
export function seconds(time, digits = 3) {
  return `${(time / SECOND).toFixed(digits)} s`;
}

/** @param {number} length */
export function duration(length) {
  if (length >= SECOND) return `${Number((length / SECOND).toFixed(2))} s`;
  if (length >= MILLISECOND) return `${Number((length / MILLISECOND).toFixed(1))} ms`;
  return `${Math.round(length)} µs`;
}

/** @param {number} number */
export function count(number) {
  return number.toLocaleString("en-US");
}

/**
 * @param {number} number
 * @param {string} noun
 */
export function counted(number, noun) {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/**
 * A fraction that is neither none nor all never looks like it.
 * @param {number} part
 * @param {number} whole
 */
export function percent(part, whole) {
  const rounded = Math.round((100 * part) / whole);
  if (rounded === 0 && part > 0) return "<1 %";
  return rounded === 100 && part < whole ? ">99 %" : `${rounded} %`;
}

/**
 * The subject of a sentence with its verb: "Node 2 crashes", "Nodes 2, 3, 4 crash".
 * @param {number[]} nodes
 * @param {string} singular
 * @param {string} plural
 * @param {number} total More than the length, if the page lacks some of the nodes.
 */
export function nodesWith(nodes, singular, plural, total = nodes.length) {
  if (total > MAX_LISTED_NODES || total > nodes.length) {
    return total === 1 ? `One node ${singular}` : `${count(total)} nodes ${plural}`;
  }
  const listed = nodes.toSorted((a, b) => a - b).join(", ");
  return total === 1 ? `Node ${listed} ${singular}` : `Nodes ${listed} ${plural}`;
}

/**
 * @param {string} text
 * @param {number} length
 */
export function shortened(text, length) {
  return text.length > length ? `${text.slice(0, length - 1)}…` : text;
}
