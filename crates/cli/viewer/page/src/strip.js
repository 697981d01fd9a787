// The whole run as a strip: its traffic, the events of its summary, and a frame around the part that the diagram shows.

/** @import { App } from "#app" */
/** @import { SummaryEvent } from "#summary" */
import { Canvas } from "#canvas";
import { trafficTotals } from "#charts";
import { seconds } from "#format";
import { placeLabels } from "#labels";
import { clamp } from "#sorted";
import { DOWN } from "#styles";

/** Space at both ends and for the times, in pixels. */
const MARGIN = { side: 10, bottom: 14 };

/** The pointer hits an event within this distance. */
const REACH = 4;

export class Strip {
  /** @param {App} app */
  constructor(app) {
    this.app = app;
    this.totals = trafficTotals(app.run);
    this.canvas = new Canvas("strip", "The whole run: its traffic and its events");
    this.element = this.canvas.element;
    this.canvas.onDrag(([x]) => {
      const { axis } = app.player;
      app.seek(axis.time(clamp((x - MARGIN.side) / this.plotWidth, 0, 1) * axis.width));
    });
    this.canvas.onHover(
      ([x]) => this.events().find((event) => Math.abs(this.x(event.at) - x) < REACH)?.text ?? "",
    );
  }

  get plotWidth() {
    return this.canvas.width - 2 * MARGIN.side;
  }

  events() {
    const { app } = this;
    return app.summaryOf(app.run).filter((event) => !app.isFutureHidden || event.at <= app.time);
  }

  /** @param {number} time */
  x(time) {
    const { axis } = this.app.player;
    return MARGIN.side + (axis.position(time) / axis.width) * this.plotWidth;
  }

  /** @param {SummaryEvent} event */
  colourOf({ kind, nodes, at }) {
    const { run } = this.app;
    const node = run.nodes.get(nodes[0]);
    if (kind === "fault" || kind === "violation") return DOWN;
    return kind === "status" && node ? run.styleOf(node, at) : "dim";
  }

  draw() {
    const { app, canvas, totals } = this;
    if (!canvas.begin()) return;
    const { player, run } = app;
    const base = canvas.height - MARGIN.bottom;
    for (const { at, length } of player.axis.pieces.filter((piece) => piece.isFolded)) {
      canvas.rectangle([this.x(at), 2, this.x(at + length) - this.x(at), base - 2], "fold");
    }
    const [{ interval }, most] = [run.data.traffic, Math.max(...totals)];
    totals.forEach((messages, index) => {
      const [left, right] = [this.x(index * interval), this.x(Math.min((index + 1) * interval, run.end))];
      const height = Math.sqrt(messages / most) * (base - 10);
      if (!app.isFutureHidden || index * interval <= app.time) {
        canvas.rectangle([left, base - height, right - left, height], "plain", 0.35);
      }
    });
    canvas.rectangle([MARGIN.side, base, this.plotWidth, 1], "line");
    const events = this.events();
    events.forEach((event) =>
      canvas.rectangle([this.x(event.at) - 1, 3, 2.5, base - 3], this.colourOf(event)),
    );
    const hits = new Set(
      app.search?.hits.flatMap(({ at }) => (at === undefined ? [] : Math.round(this.x(at)))),
    );
    for (const x of hits) canvas.disc([x, 4], 2.2, "mark");

    const labels = [0, player.axis.end, ...events.map((event) => event.at)].map((time) => {
      const item = seconds(time, 2);
      const width = canvas.textWidth(item) + 6;
      const x = clamp(this.x(time), width / 2, canvas.width - width / 2);
      return { item, places: [{ x, y: base + MARGIN.bottom / 2 + 1, width, height: 1 }] };
    });
    placeLabels(labels, []).forEach(({ item, box }) => canvas.text(item, [box.x, box.y], "dim", "center"));

    const [left, right] = [this.x(player.timeAt(0)), this.x(player.timeAt(1))];
    canvas.use("dim");
    canvas.context.strokeRect(left, 1.5, right - left, base - 1);
    canvas.rectangle([this.x(app.time) - 1, 0, 2, base + 2], "text");
  }
}
