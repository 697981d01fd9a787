// The picture of a large run: a cell for each node that the page has, in the order of their numbers or of their ring.

/** @import { App } from "#app" */
/** @import { Point } from "#layout" */
/** @import { Run } from "#run" */
import { Canvas, TEXT_HEIGHT } from "#canvas";
import { count } from "#format";
import { nodeOrder } from "#layout";
import { DOWN, isStrong } from "#styles";

const TITLE_HEIGHT = 2 * TEXT_HEIGHT;

/** A status at rest is pale, so that the others stand out. */
const REST_OPACITY = 0.4;

export class Grid {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
    this.order = nodeOrder(run);
    this.columns = 1;
    this.cell = 1;
    const which =
      this.order.length < run.size
        ? `${count(this.order.length)} of the ${count(run.size)} nodes`
        : "each node";

    this.title = `Cells show ${which}, ${run.hasRing ? "along the ring" : "by number"}`;
    this.canvas = new Canvas("overlay", this.title);
    this.element = this.canvas.element;
    this.canvas.onHover((point) => {
      const node = this.nodeAt(point);
      return node ? `Node ${node.number} ${run.describe(node, app.time)}` : "";
    });
    this.canvas.onDrag((point) => app.select({ run, node: this.nodeAt(point)?.number }));
  }

  /** @param {Point} point */
  nodeAt([x, y]) {
    const [column, row] = [Math.floor(x / this.cell), Math.floor((y - TITLE_HEIGHT) / this.cell)];
    return column >= 0 && column < this.columns && row >= 0
      ? this.order[row * this.columns + column]
      : undefined;
  }

  draw() {
    const { app, run, canvas, order } = this;
    if (!canvas.begin()) return;
    const height = Math.max(1, canvas.height - TITLE_HEIGHT);
    this.columns = Math.ceil(Math.sqrt((order.length * canvas.width) / height));
    this.cell = Math.min(canvas.width / this.columns, height / Math.ceil(order.length / this.columns));
    const { cell, columns } = this;
    const side = cell - Math.min(2, cell / 6);
    canvas.text(this.title, [0, TEXT_HEIGHT], "dim");
    order.forEach((node, index) => {
      const [x, y] = [(index % columns) * cell, TITLE_HEIGHT + Math.floor(index / columns) * cell];
      const style = run.styleOf(node, app.time);
      if (app.selection.run === run && app.selection.node === node.number) {
        canvas.rectangle([x - 2, y - 2, side + 4, side + 4], "text");
        canvas.rectangle([x, y, side, side], "card");
      }
      if (style === DOWN) canvas.cross([x + side / 2, y + side / 2], side / 3, { colour: DOWN, width: 1.5 });
      else canvas.rectangle([x, y, side, side], style, isStrong(style) ? 1 : REST_OPACITY);
    });
  }
}
