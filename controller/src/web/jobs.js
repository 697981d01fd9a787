// The list of jobs.

import { get } from "./api.js";
import { ago, h, instanceCounts, jobState, outcome, reason, shower, span, table } from "./page.js";

/** Jobs on a page. */
const SHOWN = 100;

/** A filter searches this many of the latest jobs. */
const SEARCHED = 5000;

/** While the page is looked at, this often. */
const EVERY_MS = 1500;

/** Calls `look` now and then until the reader leaves the page. */
export async function often({ signal, attempt }, look) {
  while (!signal.aborted) {
    if (!document.hidden) await attempt(look);
    await new Promise((next) => setTimeout(next, EVERY_MS));
  }
}

function row(job) {
  const took = job.started_at == null ? "" : span((job.ended_at ?? Date.now() / 1000) - job.started_at);
  return [
    h("a", { href: `#/jobs/${job.id}` }, job.name || job.id), jobState(job),
    h("span", { class: job.failed > 0 && "failed" }, instanceCounts(job)),
    h("span", { class: "wrap" }, reason(job)), job.owner, ago(job.submitted_at), took,
  ];
}

/** The latest jobs, or those that were submitted before another one. */
export async function jobs(page, before) {
  const [head, list] = [h("div"), h("div")];
  const [showHead, show] = [shower(head), shower(list)];
  const filter = h("input", { type: "search", placeholder: "Filter by name, owner, state or verdict", "aria-label": "Filter", class: "wide" });
  page.main.replaceChildren(head, h("p", { class: "row" }, filter), list);
  const look = async () => {
    const wanted = filter.value;
    const words = wanted.toLowerCase().split(" ").filter(Boolean);
    // One more than shown tells whether there are older ones.
    const query = { limit: words.length > 0 ? SEARCHED : SHOWN + 1, ...(before && { before }) };
    const [latest, health] = await Promise.all([get("/jobs", {}, query), get("/health")]);
    if (page.signal.aborted || filter.value !== wanted) return;
    const searched = (job) => `${job.id} ${job.name} ${job.owner} ${job.state} ${outcome(job)} ${job.verdict}`.toLowerCase();
    const all = latest.filter((job) => words.every((word) => searched(job).includes(word)));
    const found = all.slice(-SHOWN);
    const active = found.some((job) => job.ended_at == null);
    const older = all.length > SHOWN && h("a", { href: `#/jobs?before=${encodeURIComponent(found[0].id)}` }, "Older jobs");
    showHead(health.splayds_online, () => [
      h("div", { class: "row" }, h("h1", { class: "wide" }, before ? "Older jobs" : "Jobs"),
        h("span", { class: "dim" }, `${health.splayds_online} ${health.splayds_online === 1 ? "splayd" : "splayds"} online`)),
    ]);
    // Ages and durations move on while something runs.
    show([found, latest.length, active ? Date.now() : Math.round(Date.now() / 30_000)], () => [
      found.length === 0 && latest.length > 0 && h("p", null, `None of the latest ${latest.length} jobs matches.`),
      latest.length === 0 && before && h("p", null, "No job is older."),
      latest.length === 0 && !before
        && h("p", null, "No job yet. ", h("a", { href: "#/submit" }, "Submit one"), ", or type ",
          h("code", null, "splay submit chord -n 50"), "."),
      found.length > 0
        && table(["Job", "State", "Instances", "Why", "Owner", "Submitted", "Ran for"], [...found].reverse().map(row)),
      h("p", { class: "row" }, before && h("a", { href: "#/jobs" }, "Latest jobs"), older),
    ]);
  };
  filter.addEventListener("input", () => page.attempt(look));
  await often(page, look);
}
