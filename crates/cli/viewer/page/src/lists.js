// The building blocks of the panels: links, rows of messages, and lists of any length.

/** @import { App } from "#app" */
/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
import { fill, html } from "#dom";
import { count, duration, seconds } from "#format";
import { splitNames } from "#names";

/** The rows that a list shows at first, and those that one click adds. */
const FIRST_ROWS = 30;
const MORE_ROWS = 1000;

/** A longer string is data and no identifier. */
const MAX_FOLLOWED_LETTERS = 200;

/** @typedef {{isOpen: boolean, range?: [number, number]}} ListState It outlasts the redrawing of a panel. */

/**
 * A link that sets the clock.
 * @param {App} app
 * @param {number} time
 */
export function timeLink(app, time, text = seconds(time)) {
  return html("button", { class: "link", onclick: () => app.seek(time) }, text);
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {number} node
 */
export function nodeLink(app, run, node, text = `node ${node}`) {
  return html(
    "button",
    { class: "link name", title: `Node ${node}`, onclick: () => app.select({ run, node }) },
    text,
  );
}

/**
 * A program's text, with a link for each node that it names.
 * @param {App} app
 * @param {Run} run
 * @param {string} text
 * @param {boolean} followsStrings A click on a string searches for it.
 */
export function withLinks(app, run, text, followsStrings = false) {
  return splitNames(run, text).map(({ text: part, node, isString }) => {
    if (node !== undefined) return nodeLink(app, run, node, part);
    if (!isString || !followsStrings || part.length > MAX_FOLLOWED_LETTERS) return part;
    return html(
      "button",
      { class: "link name", title: "Follow this value", onclick: () => app.find(part) },
      part,
    );
  });
}

/**
 * A row with a time, nodes, a text and a remark.
 * @param {[number | undefined, string, string, string?]} columns
 * @param {() => void} onclick
 */
export function row([at, nodes, text, remark], onclick, isCurrent = false) {
  const parts = [
    html("span", { class: "dim" }, at !== undefined && seconds(at)),
    html("span", { class: "dim" }, nodes),
    html("code", {}, text),
    remark && html("small", { class: "dim" }, remark),
  ];
  const title = at === undefined ? undefined : seconds(at, 6);
  return html(
    "li",
    {},
    html("button", { class: "row", onclick, title, "aria-current": isCurrent && "true" }, parts),
  );
}

/**
 * What became of a message, in a few words; empty: nothing special.
 * @param {Run} run
 * @param {Message} message
 */
export function fateOf(run, { lostAt, to, sent, arrives, handled, hasTimedOut, awaitedUntil }) {
  const receiver = run.nodes.get(to);
  const fates = [
    lostAt === "network" && "lost on its way",
    lostAt === "receiver" &&
      receiver &&
      `lost: node ${to} is ${receiver.isOffline(arrives) ? "offline" : "not running"}`,
    lostAt === "unread" && `lost: node ${to} never read it`,
    !lostAt && handled === null && "still in flight at the end",
    handled !== null &&
      handled > arrives + 1 &&
      `handled at ${seconds(handled)}, ${duration(handled - arrives)} late`,
    hasTimedOut && `timed out after ${duration((awaitedUntil ?? sent) - sent)}`,
  ];
  return fates.filter(Boolean).join("; ");
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {Message} message
 * @param {{at?: number, remark?: string, onclick?: () => void}} more Another time than that of sending, and words before its fate.
 */
export function messageRow(app, run, message, { at = message.sent, remark = "", onclick } = {}) {
  const remarks = [remark, fateOf(run, message)].filter(Boolean).join("; ");
  const select = onclick ?? (() => app.select({ run, message }));
  const item = row(
    [at, `${message.from} → ${message.to}`, message.title, remarks],
    select,
    message === app.selection.message,
  );
  item.classList.toggle("lost", Boolean(message.lostAt) || message.hasTimedOut);
  return item;
}

/**
 * A list that can be folded, and that shows more of its items on request.
 * @template T
 * @param {App} app
 * @param {string} title
 * @param {T[]} items
 * @param {(item: T) => HTMLElement} render
 * @param {{isOpen?: boolean, around?: number, rows?: number, className?: string}} options `around` is the index of an item to show at first.
 */
export function pagedList(
  app,
  title,
  items,
  render,
  { isOpen = true, around = 0, rows = FIRST_ROWS, className = "rows" } = {},
) {
  if (items.length === 0) return null;
  const state = app.lists.get(title) ?? { isOpen };
  app.lists.set(title, state);
  const list = html("ul", { class: className });
  const show = () => {
    const first = Math.max(0, Math.min(around - rows / 2, items.length - rows));
    const [from, to] = state.range ?? [first, first + rows];
    /** @type {(hidden: number, word: string, range: [number, number]) => HTMLElement | false} */
    const more = (hidden, word, range) => {
      const onclick = () => {
        state.range = range;
        show();
      };
      const text = hidden > MORE_ROWS ? `${count(MORE_ROWS)} of ${count(hidden)}` : count(hidden);
      return (
        hidden > 0 &&
        html("li", { class: "more" }, html("button", { class: "link", onclick }, `Show ${text} ${word}`))
      );
    };
    fill(
      list,
      more(from, "earlier", [Math.max(0, from - MORE_ROWS), to]),
      items.slice(from, to).map(render),
      more(items.length - to, "more", [from, to + MORE_ROWS]),
    );
  };
  const onclick = () => {
    state.isOpen = !details.open;
    if (state.isOpen) show();
  };
  const summary = html("summary", { onclick }, `${title} (${count(items.length)})`);
  const details = html("details", { class: "list", open: state.isOpen }, summary, list);
  if (state.isOpen) show();
  return details;
}

/**
 * Says that the page lacks some messages, and how to get them.
 * @param {App} app
 * @param {Run} run
 * @param {string} lack
 */
export function lackNote(app, run, lack) {
  const remedy = run.data.served
    ? app.fetchStatus
    : "Write the page with --from and --to for another period, or serve a recording with splay replay --page.";
  return html("p", { class: "omissions" }, `${lack} ${remedy}`);
}
