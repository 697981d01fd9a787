// Chooses the nodes and messages of the diagram. Hundreds of lines can't be read, so it follows the selection.

/** @import { App } from "#app" */
/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
import { MAX_DIAGRAM_NODES, MAX_LABELLED_NODES, MAX_NAMED_NODES } from "#run";

/** With more messages of a tree in the window, the diagram shows only the first arrivals. */
const MAX_TREE_MESSAGES = 600;

/**
 * @typedef {object} Rows
 * @property {number[]} nodes From top to bottom.
 * @property {Message[]} messages
 * @property {Message[]} dots Of these, only the arrival is drawn.
 * @property {string} note Says what is shown, unless it is everything.
 */

/**
 * Whether the page shows a diagram of the run. Otherwise a chart of its traffic takes that place.
 * @param {App} app
 * @param {Run} run
 */
export function hasDiagram(app, run) {
  const isSelected = app.selection.run === run && app.selection.node !== undefined;
  return (
    run.size <= MAX_DIAGRAM_NODES ||
    isSelected ||
    app.focusedTree(run) !== null ||
    app.explanationLines.length > 0
  );
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {[number, number]} window
 * @returns {Rows}
 */
export function chooseRows(app, run, [from, to]) {
  /** @param {Message} message */
  const isShown = ({ sent, arrives, hasTimedOut, awaitedUntil }) =>
    sent <= to && ((hasTimedOut && awaitedUntil) || arrives) >= from;
  const tree = app.focusedTree(run);
  const { node, message } = app.selection;
  if (tree && run.size > MAX_LABELLED_NODES) {
    const nodes = tree.nodes;
    const all = tree.messages.filter(isShown);
    if (all.length <= MAX_TREE_MESSAGES) return { nodes, messages: all, dots: [], note: "" };
    const path = message ? tree.pathTo(message) : [];
    const arrivals = tree.arrivals.filter(isShown);
    const note = "First arrivals only; zoom in for the rest";
    if (arrivals.length > MAX_TREE_MESSAGES) return { nodes, messages: path, dots: arrivals, note };
    return { nodes, messages: [...new Set([...arrivals, ...path])], dots: [], note };
  }
  const note = run.hasAllMessages(from, to) ? "" : "The page lacks some messages of this period";
  if (node !== undefined && app.selection.run === run && run.size > MAX_NAMED_NODES) {
    const messages = run.messagesOf(node).filter((one) => isShown(one) && !one.isQuiet);
    const peers = [...new Set(messages.flatMap((one) => [one.from, one.to]))].filter((peer) => peer !== node);
    peers.sort((a, b) => a - b).splice(peers.length >> 1, 0, node);
    return { nodes: peers, messages, dots: [], note: run.lackOfNode(node) > 0 ? note : "" };
  }
  if (run.size > MAX_DIAGRAM_NODES) {
    const messages = app.explained.filter((one) => run.byPacket.get(one.packet) === one);
    const nodes = [
      ...app.explanationLines.flatMap((line) => line.nodes),
      ...messages.flatMap((one) => [one.from, one.to]),
    ];
    return { nodes: [...new Set(nodes)].sort((a, b) => a - b), messages, dots: [], note: "" };
  }
  return { nodes: run.order.map((one) => one.number), messages: run.inFlight(from, to), dots: [], note };
}
