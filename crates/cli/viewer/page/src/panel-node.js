// The panel of the selected node: its present state, its messages, its lines and its connections.

/** @import { App } from "#app" */
/** @import { Connection, Note, Wait } from "#data" */
/** @import { Message } from "#messages" */
/** @import { Node, Run } from "#run" */
import { html } from "#dom";
import { count, duration, seconds } from "#format";
import { lackNote, messageRow, nodeLink, pagedList, row, timeLink, withLinks } from "#lists";
import { countUntil } from "#sorted";

/** The last lines and connections, and the messages around the present time, that a list shows at first. */
const MAX_LISTED = 8;

/** A value stands out for this number of typical messages after its change. */
const FRESH_LATENCIES = 3;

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
      ...messageLists(app, run, number),
    ];
  const status = run.describe(node, time);
  const chip = status && html("span", { class: `chip ${run.styleOf(node, time)}` }, status);
  const twin = run.twinOf(node.number);
  const faults = run
    .faultsOf(node, time)
    .map((fault) => html("p", { class: "failed" }, `Fault: ${fault.text}`));

  const lines = [...run.data.lines, ...run.data.errors]
    .filter((line) => line.node === number && line.at <= time)
    .sort((a, b) => a.at - b.at);
  /** @param {Note} line */
  const lineRow = (line) =>
    html("li", {}, timeLink(app, line.at), " ", html("code", {}, withLinks(app, run, line.text)));
  const connections = run.connections(time).filter(({ from, to }) => from === number || to === number);
  /** @param {Connection} connection */
  const connectionRow = ({ from, to, opened, bytes }) =>
    row([opened, `${from} → ${to}`, `in all ${bytes[0]} bytes there, ${bytes[1]} back`], () =>
      app.seek(opened),
    );

  return [
    html("h2", {}, `Node ${number} at ${seconds(time)}`, chip),
    node.id !== null && html("p", { class: "dim" }, `Its identifier is ${node.id}.`),
    node.group !== null && html("p", { class: "dim" }, `It is in the group ${node.group}.`),
    twin !== undefined &&
      html(
        "p",
        { class: "failed" },
        "It has the address and the key of its twin, ",
        nodeLink(app, run, twin),
        ".",
      ),
    ...faults,
    !node.isLive(time) && html("h3", {}, "Its last state"),
    stateTable(app, run, node),
    time > run.census.exactUntil &&
      node.snapshots.length > 0 &&
      html("p", { class: "dim" }, "This state is from a snapshot, and may have changed since."),
    ...messageLists(app, run, number),
    pagedList(app, "Output", lines, lineRow, {
      rows: MAX_LISTED,
      around: lines.length,
      className: "rows output",
    }),
    pagedList(app, "Connections", connections, connectionRow, {
      rows: MAX_LISTED,
      around: connections.length,
    }),
  ];
}

/**
 * The calls that a node is waiting for at the present time, and its messages in the whole run.
 * @param {App} app
 * @param {Run} run
 * @param {number} number
 */
function messageLists(app, run, number) {
  const { time } = app;
  const all = run.messagesOf(number);
  const sent = all.filter((message) => message.from === number);
  const coming = all.filter((message) => message.to === number);
  /** @type {(title: string, messages: Message[], timeOf: (message: Message) => number) => HTMLElement | null} */
  const list = (title, messages, timeOf) => {
    const sorted = messages.toSorted((a, b) => timeOf(a) - timeOf(b));
    const render = (/** @type {Message} */ message) => messageRow(app, run, message, { at: timeOf(message) });
    return pagedList(app, title, sorted, render, {
      rows: MAX_LISTED,
      around: countUntil(sorted, time, timeOf),
    });
  };
  const lack = run.lackOfNode(number);
  const lacking = Number.isFinite(lack) ? `${count(lack)} of its ${count(all.length + lack)}` : "some of its";
  return [
    lack > 0 && lackNote(app, run, `This page lacks ${lacking} messages.`),
    ...waitingList(app, run, number, sent),
    pagedList(
      app,
      "In flight to it",
      coming.filter(
        (message) => message.sent <= time && time < (message.handled ?? message.arrives) && !message.lostAt,
      ),
      (message) => messageRow(app, run, message),
    ),
    list("Sent", sent, (message) => message.sent),
    list(
      "Received",
      coming.filter((message) => message.handled !== null),
      (message) => message.handled ?? 0,
    ),
    list(
      "Lost on the way to it",
      coming.filter((message) => message.lostAt),
      (message) => message.sent,
    ),
  ];
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {number} number
 * @param {Message[]} sent
 */
function waitingList(app, run, number, sent) {
  const { time } = app;
  const own = run.waits.filter(([from]) => from === number);
  const listed = new Set(own.map(([, , , , packet]) => packet));
  /** @type {Wait[]} */
  const plain = sent
    .filter((call) => call.awaitedUntil !== null && !listed.has(call.packet))
    .map((call) => [number, call.to, call.sent, call.awaitedUntil, call.packet, null]);
  // A crash ends the waits of a node.
  const [born, died] = run.nodes.get(number)?.lives.findLast(([start]) => start <= time) ?? [0, null];
  const waiting = [...own, ...plain]
    .filter(
      ([, , began, ended]) =>
        born <= began && began <= time && time < Math.min(ended ?? Infinity, died ?? Infinity),
    )
    .sort((a, b) => a[2] - b[2]);
  /** @param {Wait} wait */
  const render = ([, to, began, , packet, title]) => {
    const message = run.byPacket.get(packet);
    const remark = `for ${duration(time - began)} so far${message && message.sent <= time ? "" : "; not sent yet"}`;
    if (message && title === null) return messageRow(app, run, message, { at: began, remark });
    const select = () => (message ? app.select({ run, message }) : app.select({ run, node: to }));
    return row([began, `${number} → ${to}`, title ?? "a call", remark], select);
  };
  const [from, to] = run.data.messages.lacksWaits ?? [Infinity, Infinity];
  const lack = "This page lacks some calls that weren't sent at this time. Choose it with --from and --to.";
  return [
    from <= time && time < to && html("p", { class: "omissions" }, lack),
    pagedList(app, "Waiting for", waiting, render),
  ];
}

/**
 * The value of a field, with a link for each node that it names.
 * @param {App} app
 * @param {Run} run
 * @param {string} field
 * @param {string} text
 */
function valueOf(app, run, field, text) {
  if (text === "") return "–";
  if (!["parent", ...run.data.links, ...run.data.nodeFields].includes(field))
    return withLinks(app, run, text);
  return text.split(/( )/).map((part) => {
    const node = Number(part);
    return Number.isInteger(node) && node >= 1 && node <= run.size ? nodeLink(app, run, node, part) : part;
  });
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
      html("td", {}, valueOf(app, run, field, String(state[field]))),
      html("td", {}, timeLink(app, since, since > 0 ? `since ${seconds(since, 2)}` : "from the start")),
    );
  });
  return html("table", { class: "state" }, rows);
}
