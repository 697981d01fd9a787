// Builds the page from its data.

import { App } from "#app";
import { StatusChart, TrafficChart } from "#charts";
import { completeFromServer } from "#completion";
import { connectControls } from "#controls";
import { Diagram } from "#diagram";
import { byId, fill } from "#dom";
import { count } from "#format";
import { legend } from "#legend";
import { Panel } from "#panel";
import { Questions } from "#questions";
import { MAX_NAMED_NODES } from "#run";
import { Scene } from "#scene";
import { keepServerAlive } from "#server";
import { Strip } from "#strip";
import { timelines } from "#timeline";

/**
 * The views of the run over time. The more nodes it has, the more they show counts instead of messages.
 * @param {App} app
 */
function historyViews(app) {
  const { runs, run } = app;
  const diagrams = () => runs.map((one) => new Diagram(app, one));
  if (run.size <= MAX_NAMED_NODES) return [new Strip(app), ...diagrams()];
  const statuses = runs.map((one) => new StatusChart(app, one));
  const traffic = runs.map((one) => new TrafficChart(app, one));
  return [...statuses, ...traffic, ...diagrams()];
}

/** @param {App} app */
function showHeader({ run, runs }) {
  const { name, command } = run.data;
  byId("title").textContent = run.words.title ?? name;
  const twins = run.data.faults.flatMap((fault) => fault.twins).length;
  const withTwins = twins > 0 ? `, with ${twins} ${twins === 1 ? "twin" : "twins"}` : "";
  const nodes = run.size - twins;
  byId("about").textContent = `${count(nodes)} ${nodes === 1 ? "node" : "nodes"}${withTwins} · ${command}`;
  byId("about").title = command;
  byId("views").className = run.size > MAX_NAMED_NODES ? "counted" : "named";
  byId("views").style.setProperty("--rows", String(run.size));
  byId("views").style.setProperty("--runs", String(runs.length));
}

function main() {
  const data = JSON.parse(byId("data").textContent ?? "");
  // The server only waits a few seconds for a page that is loaded again, and a large one takes that long to build.
  if (data.runs[0].served) keepServerAlive().then(() => (byId("ended").hidden = false));
  const app = new App(data);
  const parts = {
    stage: app.runs.map((run) => new Scene(app, run)),
    history: historyViews(app),
    panel: [...timelines(app), new Panel(app), new Questions(app)],
  };
  showHeader(app);
  fill(byId("legend"), legend(app));
  for (const [id, views] of Object.entries(parts)) {
    fill(
      byId(id),
      views.map((view) => view.element),
    );
    app.listeners.push(() => views.forEach((view) => view.draw()));
  }
  connectControls(app);
  if (app.run.data.served) completeFromServer(app);
  app.open(location.hash);

  const redraw = () => app.update();
  new ResizeObserver(redraw).observe(byId("stage"));
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", redraw);
  matchMedia("print").addEventListener("change", redraw);
}

main();
