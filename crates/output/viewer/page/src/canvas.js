// Drawing on canvases, which the views with thousands of shapes use.

import { html, showTip } from "#dom";

/** @typedef {import("#layout").Point} Point */

/** @typedef {{colour: string, width?: number, opacity?: number, dashes?: number[]}} Pen */

export const FONT = "11px system-ui, sans-serif";
export const TEXT_HEIGHT = 12;

/** Pixels for one of the screen, at least: enough for a zoomed page and for paper. */
const MIN_RESOLUTION = 2;

const ARROW = { length: 6, width: 2.6 };

export class Canvas {
  /**
   * @param {string} className
   * @param {string} description For a screen reader.
   */
  constructor(className, description) {
    this.element = html("canvas", { class: className, role: "img", "aria-label": description });
    this.context = /** @type {CanvasRenderingContext2D} */ (this.element.getContext("2d"));
    this.width = 0;
    this.height = 0;
    /** @type {Map<string, string>} */
    this.colours = new Map();
  }

  /** Empties it. Returns false if it is not visible. */
  begin() {
    const { element, context } = this;
    [this.width, this.height] = [element.clientWidth, element.clientHeight];
    const resolution = Math.max(MIN_RESOLUTION, devicePixelRatio);
    const [width, height] = [Math.round(this.width * resolution), Math.round(this.height * resolution)];
    if (element.width !== width || element.height !== height)
      [element.width, element.height] = [width, height];
    context.setTransform(resolution, 0, 0, resolution, 0, 0);
    context.clearRect(0, 0, this.width, this.height);
    context.font = FONT;
    context.textBaseline = "middle";
    this.colours.clear();
    return this.width > 0;
  }

  /**
   * Sets a colour of the style sheet for the next shapes.
   * @param {string} name
   */
  use(name, opacity = 1) {
    const colour = this.colours.get(name) ?? getComputedStyle(this.element).getPropertyValue(`--${name}`);
    this.colours.set(name, colour);
    Object.assign(this.context, { fillStyle: colour, strokeStyle: colour, globalAlpha: opacity });
  }

  /**
   * @param {[number, number, number, number]} box Left, top, width and height.
   * @param {string} colour
   */
  rectangle(box, colour, opacity = 1) {
    this.use(colour, opacity);
    this.context.fillRect(...box);
  }

  /**
   * @param {Point} from
   * @param {Point} to
   * @param {Pen} pen
   */
  line(from, to, { colour, width = 1, opacity = 1, dashes = [] }) {
    const { context } = this;
    this.use(colour, opacity);
    context.lineWidth = width;
    context.setLineDash(dashes);
    context.beginPath();
    context.moveTo(...from);
    context.lineTo(...to);
    context.stroke();
  }

  /**
   * @param {Point[]} points
   * @param {string} colour
   */
  polygon(points, colour, opacity = 1) {
    this.use(colour, opacity);
    this.context.beginPath();
    points.forEach((point) => this.context.lineTo(...point));
    this.context.fill();
  }

  /**
   * @param {Point} centre
   * @param {number} radius
   * @param {string} colour
   */
  disc(centre, radius, colour) {
    this.use(colour);
    this.context.beginPath();
    this.context.arc(...centre, radius, 0, 2 * Math.PI);
    this.context.fill();
  }

  /**
   * @param {Point} centre
   * @param {number} radius
   * @param {Pen} pen
   */
  cross([x, y], radius, pen) {
    this.line([x - radius, y - radius], [x + radius, y + radius], pen);
    this.line([x - radius, y + radius], [x + radius, y - radius], pen);
  }

  /**
   * @param {Point} from
   * @param {Point} to
   * @param {Pen} pen
   */
  arrowHead([x1, y1], [x, y], { colour, opacity }) {
    const length = Math.hypot(x - x1, y - y1) || 1;
    const [dx, dy] = [(x - x1) / length, (y - y1) / length];
    /** @type {(side: number) => Point} */
    const barb = (side) => [x - ARROW.length * dx - side * dy, y - ARROW.length * dy + side * dx];
    this.polygon([[x, y], barb(ARROW.width), barb(-ARROW.width)], colour, opacity);
  }

  /**
   * @param {string} text
   * @param {Point} at
   * @param {string} colour
   * @param {CanvasTextAlign} align
   */
  text(text, at, colour, align = "left") {
    this.use(colour);
    this.context.textAlign = align;
    this.context.fillText(text, ...at);
  }

  /** @param {string} text */
  textWidth(text) {
    return this.context.measureText(text).width;
  }

  /**
   * Calls a function when a button is pressed, and while the pointer moves with it.
   * @param {(point: Point, isMove: boolean) => void} listener
   */
  onDrag(listener) {
    const { element } = this;
    element.addEventListener("pointerdown", (event) => {
      element.setPointerCapture(event.pointerId);
      listener([event.offsetX, event.offsetY], false);
    });
    element.addEventListener("pointermove", (event) => {
      if (element.hasPointerCapture(event.pointerId)) listener([event.offsetX, event.offsetY], true);
    });
  }

  /** @param {(point: Point) => string} tipAt The text for a point; empty: none. */
  onHover(tipAt) {
    const { element } = this;
    element.addEventListener("pointermove", (event) => {
      showTip(event.buttons ? "" : tipAt([event.offsetX, event.offsetY]), event);
    });
    element.addEventListener("pointerleave", (event) => showTip("", event));
  }
}
