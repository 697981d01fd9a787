// What became of a job and its instances, in the same words as in the terminal (`testbed/outcome.rs` in the `splay` command).

import { h } from "./dom.js";

/** @import { Instance, JobSummary } from "./types.js" */

/**
 * The API counts a job at its time limit as killed, but that is the usual way to end a measurement.
 * @param {{state: string, kill_cause?: string}} job
 */
export function shownState({ state, kill_cause }) {
  return state === "killed" && kill_cause === "time_limit" ? "ended" : state;
}

/** @param {JobSummary} job */
export const hasFailures = (job) => job.failed > 0 || job.thread_errors > 0;

/**
 * A job's outcome and verdict: `ended with failures, checks violated`.
 * @param {JobSummary} job
 */
function label(job) {
  const state = shownState(job);
  const isTroubled = hasFailures(job) && (state === "running" || state === "ended");
  const outcome = isTroubled ? `${state} with failures` : state.replace("_", " ");
  if (job.verdict === "none" || job.started_at === null) return outcome;
  return `${outcome}, ${job.verdict === "unchecked" ? job.verdict : `checks ${job.verdict}`}`;
}

/**
 * The class that colours a job's outcome. A job is only green if no instance has failed, and its checks leave no doubt.
 * @param {JobSummary} job
 */
function colourOf(job) {
  const state = shownState(job);
  if (job.verdict === "violated") return "violated";
  if (state === "running" && hasFailures(job)) return "running troubled";
  if (state !== "ended") return state;
  if (hasFailures(job)) return "failed";
  return job.verdict === "none" ? "ended" : job.verdict;
}

/** @param {JobSummary} job */
export const jobState = (job) => h("span", { class: `state ${colourOf(job)}` }, label(job));

/** @param {number} count */
const threadDeaths = (count) =>
  count === 1 ? "a thread died of an error" : `${count} threads died of errors`;

/**
 * What became of a job's instances: `20 instances, 18 finished, 2 failed`.
 * @param {JobSummary} job
 */
export function instanceCounts(job) {
  const counts = [`${job.instances} ${job.instances === 1 ? "instance" : "instances"}`];
  for (const what of /** @type {const} */ (["running", "finished", "failed"])) {
    if (job[what] > 0) counts.push(`${job[what]} ${what}`);
  }
  const hasRun = job.started_at !== null && ["ended", "killed"].includes(job.state);
  if (hasRun && !hasFailures(job) && job.finished < job.instances) counts.push("none failed");
  // A running instance has only reported its first error.
  const deaths = threadDeaths(job.thread_errors);
  if (job.thread_errors > 0)
    counts.push(job.running > 0 ? `at least ${deaths.replace(/^a /, "one ")}` : deaths);
  return counts.join(", ");
}

/**
 * Why a job is in its state, unless that only repeats the counts of its instances.
 * @param {JobSummary} job
 */
export const reason = (job) => (job.why.replace(":", ",") === instanceCounts(job) ? "" : job.why);

/**
 * Whether the list shows each of the filter's words in this job's row. Any failure counts as `failed`, and `none failed` doesn't.
 * @param {JobSummary} job
 * @param {string} filter
 */
export function matches(job, filter) {
  const counts = instanceCounts(job).replace("none failed", "");
  const shown = [job.name, job.id, job.owner, label(job), counts, reason(job)];
  if (hasFailures(job)) shown.push("failed");
  const text = shown.join(" ").toLowerCase();
  const words = filter.toLowerCase().split(/\s+/);
  return words.every((word) => text.includes(word));
}

/**
 * Why an instance has failed. If it was stopped after a thread had died, the cause is that thread's error.
 * @param {Instance} instance
 */
export function cause({ detail, ending, thread_error: error, usage }) {
  const exit = detail.split("\n")[0] || (ending ?? "").replace("_", " ");
  const deaths = usage?.thread_errors ?? 0;
  if (error === undefined && deaths === 0) return exit;
  const threads = error === undefined ? threadDeaths(deaths) : `a thread died: ${error}`;
  const isOwnFailure = ["exit_code", "error", "limit", "lost"].includes(ending ?? "");
  return isOwnFailure ? `${exit}; ${threads}` : threads;
}
