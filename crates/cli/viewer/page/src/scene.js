// One run at the present time: the last event of its summary, its picture, and for many nodes their counts.

/** @import { App } from "#app" */
/** @import { Run } from "#run" */
import { fill, html, withCode } from "#dom";
import { count, percent, seconds } from "#format";
import { NodeMap } from "#map";
import { Overlay } from "#overlay";
import { MAX_NAMED_NODES } from "#run";
import { latest } from "#sorted";

export class Scene {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
    this.picture = run.size > MAX_NAMED_NODES ? new NodeMap(app, run) : new Overlay(app, run);
    this.caption = html("p", { class: "last-event" });
    this.counts = run.size > MAX_NAMED_NODES ? html("table", { class: "counts" }) : null;
    const title = app.runs.length > 1 && html("h2", {}, run.data.title ?? "As it was");
    this.element = html("div", { class: "scene" }, title, this.caption, this.counts, this.picture.element);
  }

  draw() {
    const { app, run } = this;
    const event = latest(app.summaryOf(run), app.time);
    const simultaneous = app.summaryOf(run).filter(({ at }) => at === event?.at);
    const texts = simultaneous.map(({ text }) => text.split("\n")[0]);
    // A sentence stays while its counts change, so it has its time.
    fill(
      this.caption,
      event && html("span", { class: "dim" }, `${seconds(event.at, 2)} `),
      withCode(texts.join(" · ")),
    );
    this.caption.title = texts.join("\n");
    if (this.counts) this.drawCounts(this.counts);
    this.picture.draw();
  }

  /** @param {HTMLTableElement} table */
  drawCounts(table) {
    const { census, size } = this.run;
    const { at, counts, finished } = census.at(this.app.time);
    table.dataset.at = String(Math.floor(at));
    const rows = census.rows.map(({ name, style }, row) =>
      html(
        "tr",
        {},
        html("th", {}, html("i", { class: `status ${style}` }), name),
        html("td", {}, count(counts[row])),
        html("td", { class: "dim" }, percent(counts[row], size)),
      ),
    );
    const ended = finished > 0 ? `; ${count(finished)} of them have ended` : "";
    fill(table, html("caption", {}, `All ${count(size)} nodes at ${seconds(at)}${ended}`), rows);
  }
}
