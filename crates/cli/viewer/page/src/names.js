// The ways to name a node: its number, its address and its identifier.

/** @import { Run } from "#run" */

/** A shorter number in a text is more likely a counter than an identifier. */
const MIN_ID_LETTERS = 5;

const ADDRESS = /^10\.(\d+)\.(\d+)\.(\d+)(?::\d+)?$/;

/** A string, an address, "node 3", or a word that may be an identifier. */
const NAMES = /"(?:[^"\\]|\\.)*"|\b10\.\d+\.\d+\.\d+(?::\d+)?|\b[Nn]ode \d+\b|(?<![\w.])\w+(?!\w|\.\d)/g;

/** @typedef {{text: string, node?: number, isString?: boolean}} Part */

/**
 * The node that a part of a program's text names. There, a plain number is no node.
 * @param {Run} run
 * @param {string} text
 */
function namedNode(run, text) {
  const [, a, b, c] = ADDRESS.exec(text)?.map(Number) ?? [];
  const number = a === undefined ? Number(/^node\s*(\d+)$/i.exec(text)?.[1]) : (a << 16) + (b << 8) + c;
  if (number >= 1 && number <= run.size) return number;
  return text.length >= MIN_ID_LETTERS ? run.byId.get(text.toLowerCase()) : undefined;
}

/**
 * The node that a user means: a number, an address, an identifier, or the beginning of only one identifier.
 * @param {Run} run
 * @param {string} words
 */
export function findNode(run, words) {
  const name = words.toLowerCase().replace(/^node\s*/, "");
  const id = name.replace(/^id\s+/, "");
  const node =
    (id === name ? (namedNode(run, `node ${name}`) ?? namedNode(run, name)) : undefined) ?? run.byId.get(id);
  if (node !== undefined || id.length < MIN_ID_LETTERS) return node;
  const beginning = [...run.byId].filter(([other]) => other.startsWith(id));
  return beginning.length === 1 ? beginning[0][1] : undefined;
}

/**
 * Splits a text into the names of nodes, strings, and the rest.
 * @param {Run} run
 * @param {string} text
 * @returns {Part[]}
 */
export function splitNames(run, text) {
  /** @type {Part[]} */
  const parts = [];
  let end = 0;
  for (const { 0: name, index } of text.matchAll(NAMES)) {
    const isString = name.startsWith('"');
    const node = namedNode(run, isString ? name.slice(1, -1) : name);
    if (node === undefined && !isString) continue;
    parts.push({ text: text.slice(end, index) }, { text: name, node, isString });
    end = index + name.length;
  }
  return [...parts, { text: text.slice(end) }];
}
