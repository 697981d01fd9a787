// Finds a node, or a text in the messages, lines and states of a run.

/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
import { findNode } from "#names";
import { Tree } from "#tree";

/** @typedef {{at?: number, text: string, node?: number, message?: Message}} Hit A node itself has no time. */

/**
 * @typedef {object} Search
 * @property {string} words
 * @property {Hit[]} hits
 * @property {Tree | null} tree Of the messages among them.
 * @property {number} current The index of the hit that was shown last; -1: none.
 */

/**
 * A field of a state is found as `status=leader`.
 * @param {Run} run
 * @param {(text: string) => boolean} matches
 * @returns {Hit[]}
 */
function findText(run, matches) {
  const { lines, errors, violations, faults } = run.data;
  /** @type {Hit[]} */
  const hits = [];
  let [lastTitle, isMatch] = ["", false];
  for (const message of run.messages) {
    // A node often sends one message to several others.
    if (message.title !== lastTitle) isMatch = matches(message.title) || matches(message.label);
    lastTitle = message.title;
    if (isMatch && !message.isQuiet) hits.push({ at: message.sent, text: message.title, message });
  }
  for (const { at, node, text } of [...lines, ...errors, ...violations]) {
    if (matches(text)) hits.push({ at, text, node: node ?? undefined });
  }
  for (const { from, text } of faults) if (matches(text)) hits.push({ at: from, text });
  for (const { number, snapshots } of run.nodes.values()) {
    for (const { at, change } of snapshots) {
      for (const field in change) {
        const text = `${field}=${change[field] ?? "nil"}`;
        if (matches(text)) hits.push({ at, node: number, text });
      }
    }
  }
  return hits.sort((a, b) => (a.at ?? 0) - (b.at ?? 0));
}

/**
 * Whole words come first, so that the tree of `m1` has nothing of `m10`. The server has the same test, in `columns.rs`.
 * @param {Run} run
 * @param {string} words
 * @returns {Search}
 */
export function search(run, words) {
  const node = findNode(run, words);
  /** @type {Hit[]} */
  const named = node === undefined ? [] : [{ node, text: `Node ${node}` }];
  if (node !== undefined && /^node/i.test(words)) {
    const own = run.messagesOf(node).map((message) => ({ at: message.sent, text: message.title, message }));
    return { words, hits: [...named, ...own], tree: null, current: -1 };
  }
  const text = words.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");
  const whole = new RegExp(`${/^\w/.test(words) ? "\\b" : ""}${text}${/\w$/.test(words) ? "\\b" : ""}`, "i");
  const part = new RegExp(text, "i");
  let hits = findText(run, (other) => whole.test(other));
  // The server only finds whole words, so parts of words are only looked for in a page that has every message.
  if (hits.length === 0 && run.isWhole) hits = findText(run, (other) => part.test(other));
  const messages = hits.map((hit) => hit.message).filter((message) => message !== undefined);
  const tree = messages.length > 0 ? new Tree(run, messages, null) : null;
  return { words, hits: [...named, ...hits], tree, current: -1 };
}
