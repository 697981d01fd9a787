// The part of a panel that says where some messages went.

/** @import { App } from "#app" */
/** @import { Message } from "#messages" */
/** @import { Tree } from "#tree" */
import { html } from "#dom";
import { count, counted, duration, seconds } from "#format";
import { lackNote, messageRow, nodeLink, pagedList } from "#lists";

/** Up to this number of messages, the list of all of them is open. */
const MAX_OPEN_MESSAGES = 30;

/** @param {[number, number]} logged */
const beyondLog = ([from, to]) =>
  `Only the messages from ${seconds(from)} to ${seconds(to)} are known, so it may have started earlier or gone further. ` +
  "Choose another period with --from and --to.";

/** @param {Tree} tree */
function sentence(tree) {
  const { arrivals, origins, run } = tree;
  const last = arrivals.at(-1);
  if (!last) return "It reached no other node.";
  const hops = arrivals.reduce((most, message) => Math.max(most, tree.hopOf(message)), 0);
  const reached = `${count(arrivals.length)} of the ${count(run.size - origins.size)} other nodes`;
  return `It reached ${reached} within ${duration((last.handled ?? 0) - tree.start)} and ${counted(hops, "hop")}.`;
}

/**
 * @param {App} app
 * @param {Tree} tree
 * @param {Message} [selected]
 */
export function treePanel(app, tree, selected) {
  const { run, messages, origins } = tree;
  /** @type {(message: Message, at?: number) => HTMLElement} */
  const hopRow = (message, at = message.handled ?? message.sent) => {
    const hop = tree.carries(message) ? `hop ${tree.hopOf(message)}, ` : "";
    const remark = `${hop}${message.link === "retry" ? "retry, " : ""}+${duration(at - tree.start)}`;
    return messageRow(app, run, message, { at, remark });
  };
  /** @param {number} node */
  const unreachedItem = (node) => {
    const shown = run.nodes.get(node);
    const status = shown && !run.isRunning(shown, tree.start) && run.describe(shown, tree.start);
    const remark = status || (tree.missed.has(node) && "missed");
    return html(
      "li",
      {},
      nodeLink(app, run, node, String(node)),
      remark && html("small", { class: "dim" }, ` ${remark}`),
    );
  };
  const lacking = tree.chain === null ? 0 : run.lackOf(tree.chain);
  const isSmall = messages.length <= MAX_OPEN_MESSAGES;
  const around = selected ? messages.indexOf(selected) : 0;
  const path = selected && !isSmall ? tree.pathTo(selected) : [];
  const [origin] = origins;
  const closed = { isOpen: false };
  return [
    html("h3", {}, "Where it went"),
    lacking > 0 && lackNote(app, run, `This page lacks ${counted(lacking, "message")} of this chain.`),
    run.data.logged && html("p", { class: "omissions" }, beyondLog(run.data.logged)),
    html(
      "p",
      { class: "reach" },
      origins.size === 1 && ["It started at ", nodeLink(app, run, origin), ". "],
      origins.size > 1 && `It started at ${count(origins.size)} nodes. `,
      sentence(tree),
    ),
    pagedList(app, "Path to this message", path, (message) => hopRow(message), { around: path.length }),
    pagedList(app, "First arrivals", tree.arrivals, (message) => hopRow(message), closed),
    pagedList(app, "Duplicates", tree.duplicates, (message) => hopRow(message), closed),
    pagedList(app, "Lost", tree.lost, (message) => hopRow(message), closed),
    pagedList(app, "Timeouts", tree.timeouts, (message) => hopRow(message), closed),
    pagedList(app, "Never reached", tree.unreached(), unreachedItem, { ...closed, className: "names" }),
    selected &&
      pagedList(app, "All messages", messages, (message) => hopRow(message, message.sent), {
        isOpen: isSmall,
        around,
      }),
  ];
}
