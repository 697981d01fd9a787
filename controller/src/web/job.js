// One job: how far it is, its instances, what they write, what they leave.

import { download, follow, get, post, text } from "./api.js";
import { charts } from "./charts.js";
import { often } from "./jobs.js";
import { overlay } from "./overlay.js";
import { ago, clock, h, instanceCounts, isAtTimeLimit, jobState, reason, shower, size, span, table, when, zone } from "./page.js";

/** Lines kept on the page; the whole log can be downloaded. */
const MOST_LINES = 5000;

/** Failed instances with their errors; the cells show all. */
const MOST_FAILURES = 10;

/** Rows of running instances. */
const MOST_RUNNING = 5;

function figure(value, title) {
  return h("div", { class: "card" }, h("b", null, value), h("span", { class: "dim" }, title));
}

function figures(job) {
  const { start_skew: skew, churn } = job;
  const used = job.members.map((member) => member.current_usage ?? member.usage).filter(Boolean);
  const sum = (field) => used.reduce((total, usage) => total + usage[field], 0);
  const ms = (value) => `${value.toFixed(1)} ms`;
  return h("div", { class: "cards" },
    job.started_at && figure(span((job.ended_at ?? Date.now() / 1000) - job.started_at), job.ended_at ? "ran for" : "running for"),
    skew && figure(ms(skew.p99_ms), "start skew, 99th percentile"),
    churn && figure(`${churn.done} / ${churn.steps}`, "churn events"),
    churn?.lateness && figure(ms(churn.lateness.p99_ms), "churn delay, 99th percentile"),
    figure(job.logs.lines.toLocaleString(), "log lines"),
    used.length > 0 && figure(sum("calls_made").toLocaleString(), "remote calls"),
    used.length > 0 && figure(size(sum("sent_bytes")), "sent"));
}

/**
 * A line for each setting that tells the jobs of a sweep apart.
 * @param {{description: string, arguments: string[], environment: Record<string, string>}} submission
 */
function parameters({ description, arguments: words, environment }) {
  const quoted = words.map((word) => (/^\S+$/.test(word) ? word : JSON.stringify(word)));
  const links = environment.SPLAY_ACCESS?.split(",") ?? [];
  const access = (/** @type {string} */ name) => links.find((link) => link.startsWith(`${name}:`))?.slice(name.length) ?? "";
  const groups = environment.SPLAY_GROUPS?.replace(/([^,=]+)=(\d+)[^,]*/g, (_, name, members) => `${name}=${members}${access(name)}`);
  const lines = [["Description", description], ["Arguments", quoted.join(" ")], ["Groups", groups]];
  return lines.map(([title, value]) => value && h("div", { class: "wrap" }, h("span", { class: "dim" }, `${title}: `), value));
}

/**
 * The running instances with the most memory.
 * @param {{members: {position: number, splayd_name: string, current_usage?: Record<string, number>}[]}} job
 */
function running({ members }) {
  const all = members.filter((member) => member.current_usage);
  all.sort((one, other) => other.current_usage.memory_bytes - one.current_usage.memory_bytes);
  const row = ({ position, splayd_name: splayd, current_usage: usage }) => [
    position, splayd, span(usage.cpu_us / 1e6), size(usage.memory_bytes), size(usage.sent_bytes), size(usage.received_bytes),
  ];
  return all.length > 0 && h("section", { class: "usage" }, h("h2", null, "Running instances"),
    table(["Instance", "Splayd", ">CPU", ">Memory", ">Sent", ">Received"], all.slice(0, MOST_RUNNING).map(row)),
    all.length > MOST_RUNNING && h("p", { class: "dim" }, `and ${all.length - MOST_RUNNING} with less memory: point at their cells`));
}

/**
 * The checks behind the job's verdict.
 * @param {{id: string, verdict: string, removed_at?: number, checks: {name: string, state: string, outcome: string}[]}} job
 */
function checks({ id, verdict, removed_at: removed, checks: all }) {
  if (verdict === "unchecked" && !removed) {
    return h("div", { class: "dim" }, "The controller hasn't judged this job's checks. To see their current state, run ", h("code", null, `splay job ${id} --checks`), ".");
  }
  const rows = all.map(({ name, state, outcome }) => [name, h("span", { class: state }, outcome)]);
  return all.length > 0 && h("section", { class: "checks" }, h("h2", null, "Checks"), table(["Check", "Outcome"], rows));
}

/** A cell for each instance. */
function instances(job, choose) {
  const cell = (member) => {
    const ending = member.failed && member.ending === "finished" ? "failed" : member.ending;
    const how = member.state === "ended" ? ending ?? "ended" : member.state;
    const usage = member.current_usage ?? member.usage;
    const used = usage ? `\n${size(usage.memory_bytes)} of memory, ${size(usage.sent_bytes)} sent, ${size(usage.received_bytes)} received` : "";
    const title = `${member.position}: ${how.replace("_", " ")} on ${member.splayd_name}, ${member.ip}:${member.port} ${member.detail}${used}`;
    return h("i", { class: how, title, onclick: () => choose(member.position) });
  };
  return h("div", { class: "grid" }, job.members.map(cell));
}

/** The failed instances, each with the first line of its error. */
function failures(job, choose) {
  const failed = job.members.filter((member) => member.failed);
  const why = ({ detail, ending, usage }) => detail.split("\n")[0]
    || (usage?.thread_errors > 0 ? `${usage.thread_errors} of its threads died: see its log` : ending.replace("_", " "));
  const row = (member) => [
    h("button", { type: "button", class: "quiet", onclick: () => choose(member.position) }, `${member.position}`),
    member.splayd_name, h("span", { class: "wrap failed" }, why(member)),
  ];
  return failed.length > 0 && h("section", { class: "failures" }, h("h2", null, "Failed instances"),
    table(["Instance", "Splayd", "Error"], failed.slice(0, MOST_FAILURES).map(row)),
    failed.length > MOST_FAILURES && h("p", { class: "dim" }, `and ${failed.length - MOST_FAILURES} more`));
}

/** What the cells do not show already. */
const notable = ({ kind, ending }) =>
  kind !== "started" && !(kind === "instance_ended" && ["finished", "stopped", "churn"].includes(ending));

function happened({ at, kind, ...event }) {
  const told = {
    state: () => `${isAtTimeLimit(event) ? "ended" : event.state.replace("_", " ")}${event.why ? `: ${event.why}` : ""}`,
    instance_ended: () => `instance ${event.position} ended: ${event.ending.replace("_", " ")} ${event.detail}`,
    limit: () => `instance ${event.position} met ${event.limit}: ${event.reached}, allowed are ${event.allowed}`,
    moved: () => `instance ${event.position} moved from ${event.from} to ${event.to}`,
    note: () => event.text,
    fault: () => `${event.over ? "over: " : ""}${event.fault}`,
  }[kind];
  return [clock(at), told ? told() : kind];
}

/**
 * The beginnings and ends of an ended job's faults, as events of its history. Every machine reports each of them.
 * @param {{id: string, started_at: number}} job
 * @param {AbortSignal} signal
 */
async function faultsOf({ id, started_at: started }, signal) {
  const faults = new Map();
  await follow("/jobs/{id}/checks", { id }, "", signal, (reports) => {
    for (const { report, number, fault, over, due_us: due } of reports) {
      if (report === "fault") faults.set(number, { kind: "fault", at: started + due / 1e6, fault, over });
    }
  });
  return [...faults.values()];
}

/** The log, as it grows, with what the reader looks for. */
function log({ signal, attempt }, id) {
  const lines = h("div", { class: "log", tabindex: 0 });
  const position = h("input", { type: "number", min: 0, placeholder: "all instances" });
  const kind = h("select", null, ["all kinds", "out", "err", "debug", "notice", "warning", "error", "system"].map((name) => h("option", null, name)));
  const wanted = h("input", { placeholder: "containing", class: "wide" });
  let reading = new AbortController();
  const query = () => {
    const asked = new URLSearchParams({ tail: MOST_LINES });
    if (position.value) asked.set("position", position.value);
    if (kind.selectedIndex > 0) asked.set("kind", kind.value);
    if (wanted.value) asked.set("text", wanted.value);
    return `?${asked}`;
  };
  const line = ({ at_us: at, position: of, kind: what, text: written }) => Object.assign(h("div", { class: what },
    h("span", { class: "at" }, clock(at / 1e6)), h("span", { class: "of" }, ` [${of}] `), written), { at });
  // Splayds send their lines at different times.
  const insert = (added) => {
    let before = lines.lastChild;
    while (before && before.at > added.at) before = before.previousSibling;
    lines.insertBefore(added, before ? before.nextSibling : lines.firstChild);
  };
  const read = () => {
    reading.abort();
    reading = new AbortController();
    lines.replaceChildren();
    attempt(() => follow("/jobs/{id}/logs/follow", { id }, query(), AbortSignal.any([signal, reading.signal]), (heard) => {
      // A user who has scrolled up keeps the position.
      const below = lines.scrollHeight - lines.scrollTop - lines.clientHeight < 40;
      heard.slice(-MOST_LINES).map(line).forEach(insert);
      while (lines.childElementCount > MOST_LINES) lines.firstChild.remove();
      if (below) lines.scrollTop = lines.scrollHeight;
    }));
  };
  for (const field of [position, kind, wanted]) field.addEventListener("change", read);
  const save = h("button", { type: "button", class: "quiet", onclick: () => attempt(() => download("/jobs/{id}/logs", { id }, `${id}.log`)) }, "Download all");
  read();
  const choose = (number) => {
    position.value = number;
    read();
    lines.scrollIntoView({ block: "nearest" });
  };
  return { choose, part: h("section", null, h("h2", null, "Log ", h("small", { class: "dim" }, `times in ${zone}`)), h("div", { class: "row" }, position, kind, wanted, save), lines) };
}

function results(files, { files: missing, interrupted_splayds: interrupted }, id, attempt) {
  const row = ({ position, path, bytes, received_bytes: here }) => [
    h("button", { type: "button", class: "quiet", onclick: () => attempt(() => download("/jobs/{id}/results/{position}/{path}", { id, position, path }, `${position}-${path.replaceAll("/", "-")}`)) }, path),
    position, here < bytes ? `${size(here)} of ${size(bytes)}` : size(bytes),
  ];
  const rows = [...files.map(row), ...missing.map(({ position, path, why }) => [`${path} is not stored: ${why}`, position, ""])];
  const saveAll = () => attempt(() => download("/jobs/{id}/results.tar", { id }, `${id}.tar`));
  const warning = `${interrupted.join(", ")} failed or fell silent during the job: log lines and result files from there may be missing.`;
  return rows.length + interrupted.length > 0 && h("section", null, h("h2", null, "Results"),
    interrupted.length > 0 && h("p", { class: "failed" }, warning),
    files.length > 0 && h("button", { type: "button", class: "quiet", onclick: saveAll }, "Download results"),
    rows.length > 0 && table(["File", ">Instance", ">Size"], rows));
}

function actions(job, { me, attempt }) {
  if (me.role === "read-only") return false;
  const end = () => confirm(`End ${job.name || job.id}?`) && attempt(() => post("/jobs/{id}/kill", { id: job.id }));
  const again = () => attempt(async () => {
    location.hash = `#/jobs/${(await post("/jobs/{id}/resubmit", { id: job.id })).id}`;
  });
  return job.ended_at == null ? h("button", { type: "button", onclick: end }, "Kill") : h("button", { type: "button", onclick: again }, "Run again");
}

export async function job(page, id) {
  const head = h("div");
  const below = h("div");
  const { choose, part } = log(page, id);
  const code = h("details", { ontoggle: () => code.open && page.attempt(async () => { source.textContent = await text("/jobs/{id}/code", { id }); }) },
    h("summary", null, "Program"));
  const source = h("pre");
  code.append(source);
  const drawn = h("div", { class: "charts" });
  const shown = overlay(page, id);
  page.main.replaceChildren(head, drawn, shown.part, part, below, code);
  const [above, under] = [shower(head), shower(below)];
  const draw = charts(page, id);
  let drawnEnds = 0;
  let faults = [];
  await often(page, async () => {
    const [found, files] = await Promise.all([get("/jobs/{id}", { id }), get("/jobs/{id}/results", { id })]);
    if (page.signal.aborted) return;
    above([found, found.ended_at == null && Date.now()], () => [
      h("div", { class: "row" }, h("h1", null, found.name || id), jobState(found), h("span", { class: "dim wide" }, reason(found)), actions(found, page)),
      h("p", { class: found.failed > 0 ? "counts failed" : "counts" }, instanceCounts(found)),
      h("div", { class: "dim" }, `${id}, submitted by ${found.owner} on ${when(found.submitted_at)}, ${ago(found.submitted_at)}; seed ${found.seed}${found.private ? "" : "; public"}`),
      found.submission.exclusive && h("div", { class: "dim" }, "Exclusive: no other job runs on its machines."),
      ...parameters(found.submission), checks(found), figures(found), failures(found, choose), instances(found, choose), running(found),
    ]);
    // An ended job is drawn some times more, until its last reports and samples are there.
    if (found.ended_at != null) drawnEnds += 1;
    if (drawnEnds < 4) {
      if (found.started_at && found.ended_at && found.submission.faults) faults = await faultsOf(found, page.signal);
      drawn.replaceChildren(...await draw(found, faults));
      await shown.draw(found);
    }
    const events = [...found.history.filter(notable), ...faults].sort((one, other) => one.at - other.at);
    under([found.history.at(-1)?.number, faults.length, files, found.missing_results], () => [
      results(files, found.missing_results, id, page.attempt),
      h("section", null, h("h2", null, "What happened"), table([`Time (${zone})`, "Event"], events.slice(-200).map(happened))),
    ]);
  });
}
