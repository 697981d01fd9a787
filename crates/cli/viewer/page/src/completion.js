// A served page asks its server for the messages that it lacks, as soon as the user looks at them.

/** @import { App } from "#app" */
/** @import { Run } from "#run" */
import { MAX_DIAGRAM_NODES } from "#run";
import { fetchMessages } from "#server";

/** It waits for a pause in typing or scrolling. */
const DELAY_MILLISECONDS = 150;

/** @typedef {{chain: number} | {node: number} | {words: string} | {period: [number, number]}} Request See `excerpt.rs`. */

/**
 * @param {App} app
 * @param {Run} run
 * @returns {Request[]}
 */
function lacks(app, run) {
  const { node, message } = app.selection;
  if (run.isWhole) return [];
  if (app.missingPacket) return [{ chain: app.missingPacket }];
  if (message) {
    const causes = [message.parent, message.cause].filter(
      (packet) => packet > 0 && !run.byPacket.has(packet),
    );
    // Any message of a chain names it, so the first one keeps the request the same.
    const own = run.lackOf(message.chain) > 0 ? [app.tree?.messages[0]?.packet ?? message.packet] : [];
    return [...own, ...causes].map((chain) => ({ chain }));
  }
  if (node) return run.lackOfNode(node) > 0 ? [{ node }] : [];
  if (app.search) return [{ words: app.search.words }];
  const [from, to] = [Math.floor(app.player.timeAt(0)), Math.ceil(app.player.timeAt(1))];
  const isShown = run.size <= MAX_DIAGRAM_NODES && !app.player.isPlaying;
  return isShown && !run.hasAllMessages(from, to) ? [{ period: [from, to] }] : [];
}

/** @param {App} app */
export function completeFromServer(app) {
  const asked = new Set();
  let timer = 0;
  let isBusy = false;
  const fetchNext = async () => {
    const { run } = app.selection;
    /** @param {Request} request */
    const keyOf = (request) => JSON.stringify([app.runs.indexOf(run), request]);
    const request = lacks(app, run).find((one) => !asked.has(keyOf(one)));
    if (!request || isBusy) return;
    isBusy = true;
    app.update(() => (app.fetchStatus = "Fetching the rest …"));
    try {
      const columns = await fetchMessages(app, run, request);
      app.fetchStatus = columns.isComplete
        ? ""
        : "The server can't send them all: narrow the period with --from and --to.";
      if ("words" in request && columns.isComplete) app.completeSearches.add(request.words);
      run.addMessages(columns);
    } catch (error) {
      app.fetchStatus = `The server didn't send them: ${error instanceof Error ? error.message : error}`;
    }
    asked.add(keyOf(request));
    isBusy = false;
    app.takeNewMessages();
  };
  app.listeners.push(() => {
    clearTimeout(timer);
    timer = setTimeout(fetchNext, DELAY_MILLISECONDS);
  });
}
