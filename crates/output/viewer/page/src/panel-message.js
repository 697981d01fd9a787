// The panel of the selected message, and lists of messages.

/** @import { App } from "#app" */
/** @import { Message, Run } from "#run" */
import { html } from "#dom";
import { duration, seconds } from "#format";

/** Further messages of a list are only counted. */
const MAX_LISTED = 8;

/**
 * A link that sets the clock.
 * @param {App} app
 * @param {number} time
 */
export function timeLink(app, time, text = seconds(time)) {
  return html("button", { class: "link", onclick: () => app.seek(time) }, text);
}

/**
 * A row with a time, nodes and a text.
 * @param {[number, string, string]} columns
 * @param {() => void} onclick
 */
export function row([at, nodes, text], onclick) {
  const parts = [
    html("span", { class: "dim" }, seconds(at)),
    html("span", { class: "dim" }, nodes),
    html("code", {}, text),
  ];
  return html("li", {}, html("button", { class: "row", onclick }, parts));
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {Message[]} messages
 */
export function messageList(app, run, messages) {
  const rows = messages
    .slice(0, MAX_LISTED)
    .map((message) =>
      row([message.sent, `${message.from} → ${message.to}`, message.title], () =>
        app.select({ run, message }),
      ),
    );
  const more =
    messages.length > MAX_LISTED && html("li", { class: "dim" }, `and ${messages.length - MAX_LISTED} more`);
  return html("ul", { class: "rows" }, rows, more);
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {Message} message
 */
export function messagePanel(app, run, message) {
  const { from, to, sent, arrives, lostAt, isAnswer } = message;
  /** @type {(title: string, messages: Message[], otherwise: string) => HTMLElement[]} */
  const section = (title, messages, otherwise) => [
    html("h3", {}, title),
    messages.length > 0 ? messageList(app, run, messages) : html("p", { class: "dim" }, otherwise),
  ];
  const lost = lostAt === "network" ? " and lost on its way." : ` and lost: node ${to} does not run.`;
  const fate = lostAt
    ? [lost]
    : [", arrives at ", timeLink(app, arrives), `, after ${duration(arrives - sent)}.`];
  const partners = (run.calls.get(message.call) ?? []).filter((other) => other.isAnswer !== isAnswer);
  const noCause =
    message.cause < 0 ? "A message that this page lacks." : `A timer of node ${from}, or its start.`;
  const noEffect = run.hasAllMessages(arrives) ? "No message." : "None in the sample that this page has.";
  return [
    html(
      "h2",
      {},
      `${isAnswer ? "Answer" : message.call >= 0 ? "Call" : "Message"} from node ${from} to node ${to}`,
    ),
    html("pre", { class: "content" }, message.title),
    html("p", {}, "Sent at ", timeLink(app, sent), fate),
    ...(message.call >= 0 && !isAnswer ? section("Its answer", partners, "None.") : []),
    ...section("Because of", run.causesOf(message), noCause),
    ...section("It caused", run.effectsOf(message), noEffect),
  ];
}
