// The panels without a selection: the event summary, the explanation of a violation, and the results of a search.

/** @import { App } from "#app" */
/** @import { Run } from "#run" */
/** @import { Search } from "#search" */
/** @import { SummaryEvent } from "#summary" */
import { command, html, withCode } from "#dom";
import { count, seconds } from "#format";
import { lackNote, messageRow, pagedList, row } from "#lists";
import { treePanel } from "#panel-tree";
import { shownBranch } from "#server";

/** Further events are only counted. */
const MAX_EVENTS = 2000;

/**
 * @param {App} app
 * @param {SummaryEvent[]} events
 */
function eventList(app, events) {
  const items = events.slice(0, MAX_EVENTS).map(({ at, kind, text }) => {
    const parts = [html("span", { class: "dim" }, seconds(at, 2)), html("span", {}, withCode(text))];
    return html("li", { class: kind, "data-at": at }, html("button", { onclick: () => app.seek(at) }, parts));
  });
  const more =
    events.length > MAX_EVENTS &&
    html("li", { class: "dim" }, `and ${count(events.length - MAX_EVENTS)} more`);
  return html("ol", { class: "events" }, items, more);
}

/** @param {App} app */
export function summaryPanel(app) {
  const { runs, run, divergence } = app;
  const hide = html("input", { type: "checkbox", checked: app.isFutureHidden });
  hide.addEventListener("change", () => app.update(() => (app.isFutureHidden = hide.checked)));
  const common = app.summaryOf(run).filter((event) => event.at < (divergence ?? Infinity));
  const apart = runs.flatMap((one) => {
    const own = app.summaryOf(one).filter((event) => event.at >= (divergence ?? Infinity));
    return divergence === null
      ? []
      : [html("h3", { class: "branch" }, one.data.title ?? "As it was"), eventList(app, own)];
  });
  const explain = () => app.setMode({ isExplaining: true });
  const omissions = run.data.omissions;
  return [
    Boolean(run.data.explanation?.lines.length) &&
      html("button", { class: "link", onclick: explain }, "‹ Explanation"),
    omissions && html("p", { class: "omissions" }, `On this page, ${omissions}.`),
    ...branchList(app),
    html("h2", {}, "Event summary", html("label", { class: "dim" }, hide, "hide later events")),
    eventList(app, common),
    ...apart,
    ...runs.flatMap((one) => trafficTable(one, runs.length > 1)),
    repetition(app),
  ];
}

/** @param {App} app */
export function explanationPanel(app) {
  const { run } = app;
  const lines = app.explanationLines.map(({ at, kind, text, changes, messages }, index) => {
    const message = run.byPacket.get(messages[0]);
    const words = [
      html("code", {}, text),
      changes.length > 0 && html("code", { class: "changes" }, changes.join(", ")),
    ];
    const when = html("span", { class: "dim" }, html("b", {}, String(index + 1)), seconds(at));
    return html(
      "li",
      { class: kind, "data-at": at },
      html("button", { onclick: () => app.select({ run, message }, at) }, when, html("span", {}, words)),
    );
  });
  return [
    ...run.data.violations
      .slice(0, 1)
      .map(({ text }) => html("p", { class: "failed verdict" }, withCode(`Violated: ${text}`))),
    html("h2", {}, "It follows from"),
    html("ol", { class: "events explanation" }, lines),
    ...(run.data.explanation?.difference ?? []).map((text) =>
      html("p", {}, withCode(`${text[0].toUpperCase()}${text.slice(1)}.`)),
    ),
    html(
      "button",
      { class: "link", onclick: () => app.setMode({ isExplaining: false }) },
      "Show the whole run ›",
    ),
    repetition(app),
  ];
}

/**
 * @param {App} app
 * @param {Search} search
 */
export function searchPanel(app, { words, hits, tree }) {
  const { run } = app;
  /** @param {number} index */
  const hitRow = (index) => {
    const { at, node, message, text } = hits[index];
    const nodes = node && at !== undefined ? `node ${node}` : "";
    if (message) return messageRow(app, run, message, { onclick: () => app.showHit(index) });
    return row([at, nodes, text], () => app.showHit(index));
  };
  const isComplete = run.isWhole || app.completeSearches.has(words);
  const found = pagedList(app, "Found", [...hits.keys()], hitRow);
  // A node that the words name comes before the tree of the messages that happen to contain them.
  const isNamed = hits.length > 0 && hits[0].at === undefined;
  return [
    html("h2", {}, `“${words}”`, html("span", { class: "dim" }, `${count(hits.length)} found`)),
    html("p", { class: "dim" }, "Enter goes to the next one. A state is found as status=leader."),
    !isComplete && lackNote(app, run, "This page has only some of the run's messages."),
    isNamed && found,
    ...(tree ? treePanel(app, tree) : []),
    !isNamed && found,
  ];
}

/**
 * @param {Run} run
 * @param {boolean} hasBranch
 */
function trafficTable(run, hasBranch) {
  const rows = run.data.traffic.kinds.map(({ name, sent, lost }) => {
    const total = sent.reduce((sum, messages) => sum + messages, 0);
    return html("tr", {}, html("th", {}, name), html("td", {}, count(total)), html("td", {}, count(lost)));
  });
  const header = html(
    "tr",
    {},
    ["kind", "sent", "dropped"].map((text) => html("td", { class: "dim" }, text)),
  );
  const which = hasBranch ? (run.data.title ? ": the new run" : ": as it was") : "";
  const title = html("h3", {}, `All messages, including replies${which}`);
  const table = html("table", { class: "traffic" }, html("thead", {}, header), html("tbody", {}, rows));
  const notes = [
    "“Dropped” counts the messages that the network lost, but not those that reached a stopped node.",
    run.data.traffic.kinds.some(({ name }) => name === "free") &&
      " “free” is how splay.urpc acknowledges a reply.",
  ];
  return rows.length > 0 ? [title, table, html("p", { class: "dim" }, notes)] : [];
}

/** @param {App} app */
function repetition(app) {
  const parts = app.runs.flatMap(({ data }) => [
    command(data.command),
    data.script && html("pre", {}, data.script),
  ]);
  const hash = html("p", { class: "dim" }, `Recording ${app.run.data.hash.slice(0, 12)}…`);
  return html("details", {}, html("summary", {}, "Repeat this run"), parts, hash);
}

/**
 * The runs that have branched off, and the fault script of the one that is shown.
 * @param {App} app
 */
function branchList(app) {
  if (app.branches.length === 0) return [];
  const links = ["As it was", ...app.branches].map((title, branch) => {
    const open = () => (location.href = `?branch=${branch}${app.fragment}`);
    return html(
      "li",
      {},
      html(
        "button",
        { class: "link", onclick: open, "aria-current": branch === shownBranch() && "page" },
        title,
      ),
    );
  });
  const data = app.runs.at(1)?.data;
  const file = data && {
    download: `${data.name}-branch-${shownBranch()}.faults`,
    href: `data:,${encodeURIComponent(data.script)}`,
  };
  return [
    html("h3", {}, "Runs"),
    html(
      "ul",
      { class: "branches" },
      links,
      file && html("li", {}, html("a", file, "Save its fault script")),
    ),
  ];
}
