// Elements, and how things are written.

/** An element: properties (on... for what it does, class, others as attributes), then what is in it. Text is text, never markup. */
export function h(tag, properties, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(properties ?? {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value === true) element.setAttribute(name, "");
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  element.append(...children.flat().filter((child) => child != null && child !== false));
  return element;
}

/** A table of rows of cells; numbers and what follows a `>` in a title are aligned to the right. */
export function table(titles, rows) {
  const right = titles.map((title) => title.startsWith(">"));
  const cell = (tag) => (content, at) => h(tag, right[at] ? { class: "number" } : null, content);
  const head = titles.map((title, at) => cell("th")(title.replace(/^>/, ""), at));
  const body = rows.map((row) => h("tr", null, row.map(cell("td"))));
  return h("div", { class: "scrolls" }, h("table", null, h("thead", null, h("tr", null, head)), h("tbody", null, body)));
}

export const state = (name) => h("span", { class: `state ${name}` }, name.replace("_", " "));

/**
 * The API counts such a job as killed, but a time limit is the usual way to end a measurement.
 * @param {{state: string, why: string}} job
 */
export const isAtTimeLimit = (job) => job.state === "killed" && job.why.startsWith("it reached its time limit");

/**
 * @typedef {{state: string, why: string, verdict: string, started_at: ?number, instances: number, running: number,
 *   finished: number, failed: number, thread_errors: number}} JobSummary
 */

/** @param {JobSummary} job */
const hasFailures = (job) => job.failed > 0 || job.thread_errors > 0;

/**
 * What became of a job. `outcome_text` in the `splay` command uses the same words.
 * @param {JobSummary} job
 */
export function outcome(job) {
  if (job.state !== "ended" && !isAtTimeLimit(job)) return job.state.replace("_", " ");
  return hasFailures(job) ? "ended with failures" : "ended";
}

/**
 * What became of a job's instances: `20 instances, 18 finished, 2 failed`.
 * `instances_text` in the `splay` command uses the same words.
 * @param {JobSummary} job
 */
export function instanceCounts(job) {
  const counts = ["running", "finished", "failed"].filter((what) => job[what] > 0).map((what) => `${job[what]} ${what}`);
  const hasRun = job.started_at != null && ["ended", "killed"].includes(job.state);
  if (hasRun && job.failed === 0 && job.finished < job.instances) counts.push("none failed");
  return [`${job.instances} ${job.instances === 1 ? "instance" : "instances"}`, ...counts].join(", ");
}

/**
 * Why a job is in its state, unless that only repeats the counts of its instances.
 * @param {JobSummary} job
 */
export const reason = (job) => (job.why.replace(":", ",") === instanceCounts(job) ? "" : job.why);

/**
 * The class that colours a job's outcome. A job is only green if no instance has failed, and its checks leave no doubt.
 * @param {JobSummary} job
 */
function colourOf(job) {
  if (job.verdict === "violated") return "violated";
  if (job.state === "running" && hasFailures(job)) return "running troubled";
  if (job.state !== "ended" && !isAtTimeLimit(job)) return job.state;
  if (hasFailures(job)) return "failed";
  return job.verdict === "none" ? "ended" : job.verdict;
}

/**
 * A job's outcome and verdict.
 * @param {JobSummary} job
 */
export function jobState(job) {
  const hasVerdict = job.verdict !== "none" && job.started_at != null;
  const verdict = job.verdict === "unchecked" ? job.verdict : `checks ${job.verdict}`;
  return h("span", { class: `state ${colourOf(job)}` }, hasVerdict ? `${outcome(job)}, ${verdict}` : outcome(job));
}

/** `12.4 MB` */
export function size(bytes) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  let unit = 0;
  while (bytes >= 1000 && unit < units.length - 1) [bytes, unit] = [bytes / 1000, unit + 1];
  return `${unit === 0 || bytes >= 100 ? Math.round(bytes) : bytes.toFixed(1)} ${units[unit]}`;
}

/** `3 min 20 s`, of seconds. */
export function span(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  if (seconds < 10 && seconds >= 0) return `${seconds.toFixed(1)} s`;
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  if (whole < 172800) return `${Math.floor(whole / 3600)} h ${Math.floor(whole / 60) % 60} min`;
  return `${Math.floor(whole / 86400)} days`;
}

/** `3 min 20 s ago` */
export const ago = (at) => `${span(Date.now() / 1000 - at)} ago`;

export const when = (at) => new Date(at * 1000).toLocaleString();

const TIME_OF_DAY = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit", fractionalSecondDigits: 3 });

/** The time zone of the browser, such as `Europe/Zurich`. */
export const zone = TIME_OF_DAY.resolvedOptions().timeZone;

/**
 * `14:49:41.250`, in that zone.
 * @param {number} at Seconds since 1970.
 */
export const clock = (at) => TIME_OF_DAY.format(at * 1000);

/** Skips rendering if nothing has changed, and keeps the tables' scroll positions otherwise. */
export function shower(main) {
  let shown;
  return (key, make) => {
    const text = JSON.stringify(key);
    if (text === shown) return;
    shown = text;
    const tables = () => [...main.querySelectorAll(".scrolls")];
    const positions = tables().map((box) => box.scrollLeft);
    main.replaceChildren(...[make()].flat().filter(Boolean));
    tables().forEach((box, index) => (box.scrollLeft = positions[index] ?? 0));
  };
}
