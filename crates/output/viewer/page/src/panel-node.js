// The panel of the selected node at the present time: its state, its messages, its lines and its connections.

/** @import { App } from "#app" */
/** @import { Node, Run } from "#run" */
import { html } from "#dom";
import { SECOND, seconds } from "#format";
import { messageList, row, timeLink } from "#panel-message";

/** The last lines and connections, up to this number. */
const MAX_LISTED = 8;

/** A value stands out for this number of typical messages after its change. */
const FRESH_LATENCIES = 3;

/** An older call without an answer has been given up. */
const MAX_CALL_AGE = 0.6 * SECOND;

/**
 * @param {App} app
 * @param {Run} run
 * @param {number} number
 */
export function nodePanel(app, run, number) {
  const { time } = app;
  const node = run.nodes.get(number);
  if (!node)
    return [
      html("h2", {}, `Node ${number}`),
      html("p", { class: "dim" }, "The page has no states of this node."),
    ];
  const status = run.describe(node, time);
  const chip = status && html("span", { class: `chip ${run.styleOf(node, time)}` }, status);
  const twin = run.twinOf(node.number);
  const faults = run
    .faultsOf(node, time)
    .map((fault) => html("p", { class: "failed" }, `Fault: ${fault.text}`));

  const recent = run.inFlight(time - MAX_CALL_AGE, time);
  const waiting = recent.filter((message) => {
    const [first, ...others] = run.calls.get(message.call) ?? [];
    const isAnswered = others.some((other) => other.isAnswer && !other.lostAt && other.arrives <= time);
    return message === first && message.from === number && !message.isAnswer && !isAnswered;
  });
  const coming = recent.filter(
    (message) => message.to === number && message.arrives > time && !message.lostAt,
  );
  const lines = [...run.data.lines, ...run.data.errors]
    .filter((line) => line.node === number && line.at <= time)
    .sort((a, b) => a.at - b.at)
    .slice(-MAX_LISTED)
    .map((line) => html("li", {}, timeLink(app, line.at), " ", html("code", {}, line.text)));
  const connections = run
    .connections(time)
    .filter(({ from, to }) => from === number || to === number)
    .slice(-MAX_LISTED)
    .map(({ from, to, opened, bytes }) =>
      row([opened, `${from} → ${to}`, `in all ${bytes[0]} bytes there, ${bytes[1]} back`], () =>
        app.seek(opened),
      ),
    );

  /** @type {(title: string, items: unknown[], list: HTMLElement) => HTMLElement[]} */
  const section = (title, items, list) => (items.length > 0 ? [html("h3", {}, title), list] : []);
  return [
    html("h2", {}, `Node ${number} at ${seconds(time)}`, chip),
    node.group !== null && html("p", { class: "dim" }, `It is in the group ${node.group}.`),
    twin !== undefined &&
      html("p", { class: "failed" }, `It has the address and the key of its twin, node ${twin}.`),
    ...faults,
    !node.isLive(time) && html("h3", {}, "Its last state"),
    stateTable(app, run, node),
    ...section("Its calls without an answer", waiting, messageList(app, run, waiting)),
    ...section("In flight to it", coming, messageList(app, run, coming)),
    ...section("Output", lines, html("ul", { class: "rows output" }, lines)),
    ...section("Connections", connections, html("ul", { class: "rows" }, connections)),
  ];
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {Node} node
 */
function stateTable(app, run, node) {
  const state = node.state(app.time);
  const fields = Object.keys(state).filter((field) => field !== run.words.timer);
  if (fields.length === 0)
    return html("p", { class: "dim" }, "It shows no state: see view and check.expose.");
  const first = run.census.field;
  fields.sort((a, b) => Number(b === first) - Number(a === first) || a.localeCompare(b));
  const rows = fields.map((field) => {
    const since = node.since(field, app.time);
    const isFresh = since > 0 && app.time - since < FRESH_LATENCIES * run.latency;
    return html(
      "tr",
      { class: isFresh && "fresh" },
      html("th", {}, field),
      html("td", {}, String(state[field]) || "–"),
      html("td", {}, timeLink(app, since, since > 0 ? `since ${seconds(since, 2)}` : "from the start")),
    );
  });
  return html("table", { class: "state" }, rows);
}
