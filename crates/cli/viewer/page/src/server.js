// Requests to `splay replay RECORDING --page`, which repeats the run for each question.

/** @import { App } from "#app" */
/** @import { Run } from "#run" */

/** The number of the branch that is shown beside the recorded run; 0: none. */
export function shownBranch() {
  return Number(new URLSearchParams(location.search).get("branch")) || 0;
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {string} path
 * @param {object} request
 */
async function post(app, run, path, request) {
  const body = JSON.stringify({ branch: run === app.run ? 0 : shownBranch(), ...request });
  const response = await fetch(path, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body,
  });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/**
 * Evaluates code in nodes, after everything that happens at the present time.
 * @param {App} app
 * @param {Run} run
 * @param {string} code
 * @param {number[]} instances
 * @returns {Promise<{instance: number, text: string}[]>}
 */
export function ask(app, run, code, instances) {
  return post(app, run, "ask", { at: Math.floor(app.time) + 1, code, instances });
}

/**
 * The values of an expression in a node over the whole run, each with its time.
 * @param {App} app
 * @param {Run} run
 * @param {string} code
 * @param {number} node
 * @returns {Promise<[number, string][]>}
 */
export function watch(app, run, code, node) {
  return post(app, run, "watch", { code, instances: [node] });
}

/**
 * @param {App} app
 * @param {Run} run
 * @param {import("#completion").Request} request
 * @returns {Promise<import("#data").MessageColumns>}
 */
export function fetchMessages(app, run, request) {
  return post(app, run, "messages", { request });
}

/**
 * Repeats a run with one more line of faults, and opens it beside the recorded one.
 * @param {App} app
 * @param {Run} run
 * @param {string} faults
 * @param {string} title
 */
export async function openBranch(app, run, faults, title) {
  const branch = await post(app, run, "branch", { faults, title });
  location.href = `?branch=${branch}${app.fragment}`;
}

/** The server ends when no page reads from it. Returns when it has ended. */
export async function keepServerAlive() {
  try {
    await (await fetch("live")).body?.pipeTo(new WritableStream());
  } catch {
    // The end of the server breaks the connection.
  }
}
