// Drawing on canvases, which the views with thousands of shapes use.

import { html, showTip } from "#dom";

/** @typedef {import("#layout").Point} Point */

/** @typedef {{colour: string, width?: number, opacity?: number, dashes?: number[]}} Pen */

export const FONT = "11px system-ui, sans-serif";
export const TEXT_HEIGHT = 12;

/** Pixels for one of the screen, at least: enough for a zoomed page and for paper. */
const MIN_RESOLUTION = 2;

/** A smaller shape is a square, which looks the same and is much faster. */
const MIN_SHAPE_RADIUS = 2.5;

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
  line(from, to, pen) {
    this.lines([[from, to]], pen);
  }

  /** @param {Pen} pen */
  usePen({ colour, width = 1, opacity = 1, dashes = [] }) {
    this.use(colour, opacity);
    this.context.lineWidth = width;
    this.context.setLineDash(dashes);
  }

  /**
   * @param {[Point, Point][]} lines
   * @param {Pen} pen
   */
  lines(lines, pen) {
    const { context } = this;
    this.usePen(pen);
    // One path with thousands of crossings is slower than as many paths.
    for (const [from, to] of lines) {
      context.beginPath();
      context.moveTo(from[0], from[1]);
      context.lineTo(to[0], to[1]);
      context.stroke();
    }
  }

  /**
   * @param {Point[]} centres
   * @param {number} radius
   * @param {Pen} pen
   */
  rings(centres, radius, pen) {
    const { context } = this;
    this.usePen(pen);
    for (const [x, y] of centres) {
      context.beginPath();
      context.arc(x, y, radius, 0, 2 * Math.PI);
      context.stroke();
    }
  }

  /**
   * @param {Point[]} centres
   * @param {number} radius
   * @param {Point[]} corners For a radius of 1; none: a disc.
   * @param {Pen} pen
   */
  shapes(centres, radius, corners, pen) {
    const { context } = this;
    this.usePen(pen);
    for (const [x, y] of centres) {
      if (radius < MIN_SHAPE_RADIUS) {
        context.fillRect(x - radius, y - radius, 2 * radius, 2 * radius);
        continue;
      }
      context.beginPath();
      if (corners.length === 0) context.arc(x, y, radius, 0, 2 * Math.PI);
      for (const [dx, dy] of corners) context.lineTo(x + dx * radius, y + dy * radius);
      context.fill();
    }
  }

  /**
   * @param {Point[]} centres
   * @param {number} radius
   * @param {Pen} pen
   */
  crosses(centres, radius, pen) {
    /** @type {[Point, Point][]} */
    const lines = [];
    for (const [x, y] of centres) {
      for (const dy of [-radius, radius]) {
        lines.push([
          [x - radius, y - dy],
          [x + radius, y + dy],
        ]);
      }
    }
    this.lines(lines, pen);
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
  cross(centre, radius, pen) {
    this.crosses([centre], radius, pen);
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

  /**
   * A centred text that is squeezed into a width.
   * @param {string} text
   * @param {Point} at
   * @param {number} width
   * @param {string} colour
   */
  fittedText(text, [x, y], width, colour) {
    this.use(colour);
    this.context.textAlign = "center";
    this.context.fillText(text, x, y + 0.5, width);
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
