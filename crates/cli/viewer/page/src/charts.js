// Charts over the whole of a large run: the nodes by status, and the messages. Both count everything, and no sample.

/** @import { App } from "#app" */
/** @import { Point } from "#layout" */
/** @import { Run } from "#run" */
import { Canvas, TEXT_HEIGHT } from "#canvas";
import { SECOND, count, duration, seconds } from "#format";
import { hasDiagram } from "#rows";
import { clamp } from "#sorted";
import { DOWN, isStrong } from "#styles";
import { roundStep } from "#time-axis";

/** Space for the labels of the axes and for the title, in pixels. */
const MARGIN = { left: 58, right: 14, top: 24, bottom: 20 };

/** The least distance between two labels of the time axis. */
const TICK_DISTANCE = 70;

const REST_OPACITY = 0.35;

/** A chart with the time of the run from left to right. A click sets the clock. */
class Chart {
  /**
   * @param {App} app
   * @param {Run} run
   * @param {string} title
   * @param {number} most The value at the top.
   */
  constructor(app, run, title, most) {
    this.app = app;
    this.run = run;
    this.title = title;
    this.most = Math.max(most, 1);
    this.canvas = new Canvas("chart", title);
    this.element = this.canvas.element;
    this.canvas.onDrag(([x]) => app.seek(this.timeAt(x)));
  }

  /** @param {number} time */
  x(time) {
    return MARGIN.left + (time / this.app.player.axis.end) * (this.canvas.width - MARGIN.left - MARGIN.right);
  }

  /** @param {number} value */
  y(value) {
    return MARGIN.top + (1 - value / this.most) * (this.canvas.height - MARGIN.top - MARGIN.bottom);
  }

  /** @param {number} x */
  timeAt(x) {
    const { end } = this.app.player.axis;
    return clamp((x - MARGIN.left) / (this.x(end) - MARGIN.left), 0, 1) * end;
  }

  /** @param {() => void} drawData */
  drawWith(drawData) {
    const { canvas, app, run } = this;
    if (!canvas.begin()) return;
    const { end } = app.player.axis;
    const [top, bottom, right] = [this.y(this.most), this.y(0), this.x(end)];
    canvas.text(this.title, [MARGIN.left, TEXT_HEIGHT], "text");
    drawData();
    for (const value of new Set([0, Math.round(this.most / 2), this.most])) {
      canvas.line([MARGIN.left, this.y(value)], [right, this.y(value)], { colour: "dim", opacity: 0.3 });
      canvas.text(count(value), [MARGIN.left - 6, this.y(value)], "dim", "right");
    }
    const step = roundStep((TICK_DISTANCE * end) / Math.max(1, right - MARGIN.left));
    for (let time = 0; time <= end; time += step) {
      canvas.text(`${time / SECOND} s`, [this.x(time), bottom + TEXT_HEIGHT], "dim", "center");
    }
    for (const fault of run.data.faults)
      canvas.cross([this.x(fault.from), top], 4, { colour: DOWN, width: 2 });
    for (const { at } of run.data.violations) canvas.rectangle([this.x(at) - 1, top, 2, bottom - top], DOWN);
    const now = this.x(app.time);
    if (app.isFutureHidden) canvas.rectangle([now, top - 6, right - now + 6, bottom - top + 6], "card");
    canvas.rectangle([now - 1, top - 4, 2, bottom - top + 4], "text");
  }
}

export class StatusChart extends Chart {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    const { field, exactUntil } = run.census;
    const between = exactUntil < run.end ? `; after ${seconds(exactUntil, 1)}, lines join snapshots` : "";
    super(app, run, `Nodes by ${field}${between}`, run.size);
    this.canvas.onHover(([x]) => {
      const { at, counts } = run.census.at(this.timeAt(x));
      return [
        `at ${seconds(at)}`,
        ...run.census.rows.map(({ name }, row) => `${count(counts[row])} ${name}`),
      ].join("\n");
    });
  }

  draw() {
    const { times, rows, exactUntil } = this.run.census;
    /** @type {(tops: number[]) => Point[]} A step where each change is known, and a slope between two snapshots. */
    const outline = (tops) =>
      times.flatMap((time, i) => {
        const values = i > 0 && time <= exactUntil ? [tops[i - 1], tops[i]] : [tops[i]];
        return values.map((value) => /** @type {Point} */ ([this.x(time), this.y(value)]));
      });
    this.drawWith(() => {
      let below = times.map(() => 0);
      for (const { style, counts } of rows) {
        const tops = counts.map((nodes, i) => below[i] + nodes);
        const opacity = isStrong(style) || style === DOWN ? 1 : REST_OPACITY;
        this.canvas.polygon([...outline(tops), ...outline(below).reverse()], style, opacity);
        below = tops;
      }
    });
  }
}

/**
 * The number of messages in each interval, of all kinds.
 * @param {Run} run
 */
export function trafficTotals(run) {
  const { kinds } = run.data.traffic;
  const length = Math.max(0, ...kinds.map((kind) => kind.sent.length));
  return Array.from({ length }, (_, i) => kinds.reduce((sum, kind) => sum + (kind.sent[i] ?? 0), 0));
}

export class TrafficChart extends Chart {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    const { interval, kinds } = run.data.traffic;
    const totals = trafficTotals(run);
    super(app, run, `Messages sent in each ${duration(interval)}`, Math.max(0, ...totals));
    this.totals = totals;
    this.element.classList.add("traffic-chart");
    // It grows when the diagram below it goes.
    new ResizeObserver(() => this.draw()).observe(this.element);
    this.canvas.onHover(([x]) => {
      const index = Math.floor(this.timeAt(x) / interval);
      const period = `from ${seconds(index * interval)} to ${seconds((index + 1) * interval)}`;
      return [period, ...kinds.map(({ name, sent }) => `${count(sent[index] ?? 0)} ${name}`)].join("\n");
    });
  }

  draw() {
    this.element.hidden = hasDiagram(this.app, this.run);
    const { interval } = this.run.data.traffic;
    this.drawWith(() => {
      this.totals.forEach((messages, index) => {
        const [left, right] = [
          this.x(index * interval),
          this.x(Math.min((index + 1) * interval, this.run.end)),
        ];
        const top = this.y(messages);
        this.canvas.rectangle([left, top, Math.max(1, right - left), this.y(0) - top], "plain");
      });
    });
  }
}
