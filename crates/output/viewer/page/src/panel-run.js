// The panels without a selection: the event summary, the explanation of a violation, and the results of a search.

/** @import { App } from "#app" */
/** @import { Run } from "#run" */
/** @import { Hit } from "#search" */
/** @import { SummaryEvent } from "#summary" */
import { command, html } from "#dom";
import { count, seconds } from "#format";
import { row } from "#panel-message";
import { shownBranch } from "#server";

/** Further hits and events are only counted. */
const MAX_HITS = 200;
const MAX_EVENTS = 2000;

/**
 * @param {App} app
 * @param {SummaryEvent[]} events
 */
function eventList(app, events) {
  const items = events.slice(0, MAX_EVENTS).map(({ at, kind, text }) => {
    const parts = [html("span", { class: "dim" }, seconds(at, 2)), html("span", {}, text)];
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
  const lines = app.explanationLines.map(({ at, kind, text, changes }, index) => {
    const words = [
      html("code", {}, text),
      changes.length > 0 && html("code", { class: "changes" }, changes.join(", ")),
    ];
    const when = html("span", { class: "dim" }, html("b", {}, String(index + 1)), seconds(at));
    return html(
      "li",
      { class: kind, "data-at": at },
      html("button", { onclick: () => app.seek(at) }, when, html("span", {}, words)),
    );
  });
  return [
    ...run.data.violations
      .slice(0, 1)
      .map(({ text }) => html("p", { class: "failed verdict" }, `Violated: ${text}`)),
    html("h2", {}, "It follows from"),
    html("ol", { class: "events explanation" }, lines),
    ...(run.data.explanation?.difference ?? []).map((text) =>
      html("p", {}, `${text[0].toUpperCase()}${text.slice(1)}.`),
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
 * @param {{words: string, hits: Hit[]}} search
 */
export function searchPanel(app, { words, hits }) {
  const rows = hits.slice(0, MAX_HITS).map((hit) => {
    const nodes = hit.message
      ? `${hit.message.from} → ${hit.message.to}`
      : hit.node
        ? `node ${hit.node}`
        : "";
    return row([hit.at, nodes, hit.text], () => app.showHit(hit));
  });
  const where = app.run.data.omissions ? " in the details of this page" : "";
  return [
    html("h2", {}, `“${words}”`, html("span", { class: "dim" }, `${count(hits.length)} found${where}`)),
    html("p", { class: "dim" }, "Enter goes to the next one. A state is found as status=leader."),
    html("ul", { class: "rows" }, rows),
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
    ["kind", "sent", "lost"].map((text) => html("td", { class: "dim" }, text)),
  );
  const which = hasBranch ? (run.data.title ? ": the new run" : ": as it was") : "";
  const title = html("h3", {}, `All messages, including replies${which}`);
  const table = html("table", { class: "traffic" }, html("thead", {}, header), html("tbody", {}, rows));
  const notes = [
    "“Lost” counts the messages that the network lost, but not those that reached a stopped node.",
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
