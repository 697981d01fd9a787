// The picture of a run with few nodes: the nodes, their links, and the messages in flight.

/** @import { App } from "#app" */
/** @import { Box } from "#labels" */
/** @import { Point } from "#layout" */
/** @import { Message } from "#messages" */
/** @import { Node, Run } from "#run" */
import { fill, html, svg } from "#dom";
import { SECOND, shortened } from "#format";
import { broadcasts, placeLabels } from "#labels";
import { circlePlaces, graphPlaces, isGraph, linkKinds, linkTargets } from "#layout";
import { MAX_LABELLED_NODES } from "#run";
import { DOWN, LINK_STYLES, OFFLINE, groupCorners } from "#styles";

/** The radius of a node in pixels, by the number of nodes. */
const SIZES = [
  { name: "large", nodes: MAX_LABELLED_NODES, radius: 24, dot: 6 },
  { name: "medium", nodes: Infinity, radius: 11, dot: 3.6 },
];

/** Space around the nodes. Large ones have words beside them. */
const MARGIN = { large: { x: 190, y: 36 }, narrow: { x: 44, y: 80 }, other: { x: 24, y: 20 } };

/** In a narrower picture, the words are above or below their node. */
const MIN_WIDE_PIXELS = 560;

/** A circle of large nodes is stretched to use a wide picture, up to this factor. */
const MAX_STRETCH = 1.7;

/** A line of the words beside a node, and its most letters. */
const WORDS = { height: 15, most: 22 };

/** As in the style sheet. */
const FONTS = { status: "600 14px system-ui, sans-serif", label: "600 12.5px system-ui, sans-serif" };

const BLOCK = { width: 14, height: 13, most: 7 };

/** Further messages in flight are not drawn. */
const MAX_MESSAGES = 400;

/** The length of a message's trail, and the place at which a lost one disappears, as fractions of its way. */
const TRAIL = 0.22;
const LOSS = 0.75;

/** `misc.time` at the start of a simulation: 2000-01-01. */
const EPOCH_SECONDS = 946684800;

export class Overlay {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
    this.size = SIZES.find((size) => run.size <= size.nodes) ?? SIZES[0];
    this.isLarge = this.size.name === "large";
    this.links = linkKinds(run);
    this.order = run.order.map((node) => node.number);
    this.graph = isGraph(run) ? graphPlaces(run) : undefined;
    /** @type {Map<number, Point>} In pixels from the centre. */
    this.places = new Map();
    this.radius = 0;
    this.area = "";
    this.width = 0;
    this.ruler = /** @type {CanvasRenderingContext2D} */ (html("canvas").getContext("2d"));
    const description = `${run.size} nodes, their links and their messages`;
    this.element = svg("svg", {
      class: `overlay ${this.size.name}`,
      role: "group",
      "aria-label": description,
    });
    // Playing replaces the shapes between the press of a button and its release.
    this.element.addEventListener("pointerdown", (event) => {
      const { node, message } = /** @type {Element} */ (event.target).closest("g")?.dataset ?? {};
      if (node) app.select({ run, node: Number(node) });
      if (message) app.select({ run, message: run.byPacket.get(Number(message)) });
    });
  }

  /** Computes the places again if the picture has another size. */
  arrange() {
    const { clientWidth: width, clientHeight: height } = this.element;
    if (this.area === `${width} ${height}`) return;
    this.area = `${width} ${height}`;
    this.element.setAttribute("viewBox", `${-width / 2} ${-height / 2} ${this.area}`);
    this.width = width;
    const forWords = width < MIN_WIDE_PIXELS ? MARGIN.narrow : MARGIN.large;
    const margin = this.isLarge ? forWords : MARGIN.other;
    const least = 2 * this.size.radius;
    const [x, y] = [Math.max(least, width / 2 - margin.x), Math.max(least, height / 2 - margin.y)];
    this.radius = Math.min(x, y);
    const isRound = this.run.hasRing || !(this.isLarge || this.graph);
    const radii = isRound
      ? [this.radius, this.radius]
      : [Math.min(x, MAX_STRETCH * y), Math.min(y, MAX_STRETCH * x)];
    const places = this.graph ?? circlePlaces(this.run, (least + 5) / this.radius);
    this.places = new Map(
      [...places].map(([node, place]) => [node, [place[0] * radii[0], place[1] * radii[1]]]),
    );
  }

  /**
   * @param {string} text
   * @param {string} font
   */
  widthOf(text, font) {
    this.ruler.font = font;
    return this.ruler.measureText(text).width;
  }

  /** @param {number} node */
  placeOf(node) {
    return this.places.get(node) ?? [0, 0];
  }

  draw() {
    this.arrange();
    const nodes = [...this.run.nodes.values()].map((node) => this.drawNode(node));
    const ring = this.run.hasRing && !this.graph && svg("circle", { class: "ring", r: this.radius });
    const traffic = this.drawMessages(nodes.flatMap((node) => node.boxes));
    fill(
      this.element,
      ring,
      this.drawLinks(),
      traffic,
      nodes.map((node) => node.shape),
    );
  }

  /**
   * Returns the shape of a node, and the boxes that it covers.
   * @param {Node} node
   */
  drawNode(node) {
    const { run, app } = this;
    const { radius } = this.size;
    const [x, y] = this.placeOf(node.number);
    const isSelected = app.selection.run === run && app.selection.node === node.number;
    const hasFault = run.faultsOf(node, app.time).some((fault) => fault.kind !== "crash");
    const hasEnded = node.finishedAt(app.time) !== undefined;
    const words = this.isLarge ? this.drawWords(node) : undefined;
    const arm = 0.7 * radius;
    const corners = groupCorners(run.groups.indexOf(node.group))
      .flat()
      .map((length) => length * radius);
    const shape = svg(
      "g",
      {
        class: `node ${run.styleOf(node, app.time)} ${hasEnded ? "ended" : ""}`,
        transform: `translate(${x} ${y})`,
        "data-node": node.number,
      },
      svg("title", {}, `Node ${node.number} ${run.describe(node, app.time)}`),
      isSelected && svg("circle", { class: "halo", r: radius + 10 }),
      hasFault && svg("circle", { class: "faulty", r: radius + 3 }),
      run.twinOf(node.number) !== undefined && svg("circle", { class: "twinned", r: radius + 4 }),
      this.isLarge && this.drawTimer(node),
      corners.length > 0
        ? svg("polygon", { class: "body", points: corners.join(" ") })
        : svg("circle", { class: "body", r: radius }),
      run.styleOf(node, app.time) === DOWN &&
        svg("path", { class: "cross", d: `M${-arm} ${-arm}L${arm} ${arm}M${-arm} ${arm}L${arm} ${-arm}` }),
      svg("text", { class: "number", dy: ".35em" }, String(node.number)),
      words?.shapes,
    );
    /** @type {Box[]} */
    const boxes = [{ x, y, width: 2 * radius, height: 2 * radius }];
    if (words) boxes.push({ ...words.box, x: x + words.box.x, y: y + words.box.y });
    return { shape, boxes };
  }

  /**
   * The status, the caption and the blocks, on the outer side of a node.
   * @param {Node} node
   */
  drawWords(node) {
    const { run, app } = this;
    const state = node.isLive(app.time) ? node.state(app.time) : {};
    const field = run.words.caption ?? "label";
    const fault = run.faultsOf(node, app.time).find((one) => one.isOfNodes && one.kind !== "crash");
    const value = field in state ? `${field === "label" ? "" : `${field} `}${state[field]}` : "";
    const twin = run.twinOf(node.number);
    const notes = [twin && `twin of ${twin}`, fault ? `${twin ? "" : "fault: "}${fault.kind}` : value];
    const texts = [run.describe(node, app.time), notes.filter(Boolean).join(", ")];
    const [status, caption] = texts.map((text) => shortened(text, WORDS.most));
    const all = String(state[run.words.blocks ?? ""] ?? "")
      .split(" ")
      .filter(Boolean);
    const blocks = all.slice(-BLOCK.most);
    const final = Number(state[run.words.sure ?? ""] ?? 0) - (all.length - blocks.length);

    const height = WORDS.height * [status, caption, blocks.length].filter(Boolean).length;
    const width = Math.max(
      this.widthOf(status, FONTS.status),
      this.widthOf(caption, FONTS.label),
      blocks.length * BLOCK.width,
    );
    const [nodeX, nodeY] = this.placeOf(node.number);
    const side = nodeX < -1 ? -1 : 1;
    const anchor = side < 0 ? "end" : "start";
    let x = side * (this.size.radius + 12);
    let top = -height / 2;
    if (this.width < MIN_WIDE_PIXELS) {
      x = side * Math.min(-width / 2, this.width / 2 - Math.abs(nodeX) - width);
      top = nodeY < 0 ? -this.size.radius - 8 - height : this.size.radius + 8;
    }
    const blocksLeft = side < 0 ? x - blocks.length * BLOCK.width : x;
    const shapes = [
      svg("text", { class: "status", x, y: top + 11, "text-anchor": anchor }, status),
      svg(
        "text",
        { class: "caption", x, y: top + 11 + (status ? WORDS.height : 0), "text-anchor": anchor },
        caption,
      ),
      ...blocks.flatMap((block, index) => {
        const [left, y] = [blocksLeft + index * BLOCK.width, top + height - BLOCK.height];
        const look = index < final ? "block final" : "block";
        return [
          svg("rect", { class: look, x: left, y, width: BLOCK.width - 2, height: BLOCK.height, rx: 2 }),
          svg("text", { class: "block", x: left + BLOCK.width / 2 - 1, y: y + 10 }, shortened(block, 2)),
        ];
      }),
    ];
    return { shapes, box: { x: x + (side * width) / 2, y: top + height / 2, width, height } };
  }

  /**
   * A ring that shrinks until the time in the program's field `timer`.
   * @param {Node} node
   */
  drawTimer(node) {
    const { run, app } = this;
    const deadline = Number(node.state(app.time)[run.words.timer ?? ""]);
    const left = (deadline >= EPOCH_SECONDS ? deadline - EPOCH_SECONDS : deadline) - app.time / SECOND;
    if (!(left > 0) || [DOWN, OFFLINE, "has"].includes(run.styleOf(node, app.time))) return null;
    const dashes = `${Math.min(1, left / (run.words.patience ?? 1))} 1`;
    const r = this.size.radius + 5;
    return svg("circle", {
      class: "timer",
      r,
      pathLength: 1,
      "stroke-dasharray": dashes,
      transform: "rotate(-90)",
    });
  }

  drawLinks() {
    const { run, app } = this;
    const selected = app.selection.run === run ? app.selection.node : undefined;
    const live = [...run.nodes.values()].filter((node) => node.isLive(app.time));
    const ofKinds = this.links.flatMap(({ field, isAlwaysShown }, kind) =>
      live
        .filter((node) => isAlwaysShown || node.number === selected)
        .flatMap((node) =>
          linkTargets(node.state(app.time)[field])
            .filter((target) => target !== node.number && run.nodes.has(target))
            .map((target) => this.drawLink(node.number, target, `kind-${Math.min(kind, LINK_STYLES - 1)}`)),
        ),
    );
    const pairs = new Map(run.connections(app.time).map(({ from, to }) => [`${from} ${to}`, [from, to]]));
    const hops = this.isLarge ? [] : (app.focusedTree(run)?.arrivals ?? []);
    return [
      ...ofKinds,
      ...hops.map(({ from, to }) => this.drawLink(from, to, "hop")),
      ...[...pairs.values()].map(([from, to]) => this.drawLink(from, to, "connection")),
    ];
  }

  /**
   * A link to the next node of a ring follows the ring. Others bend towards the centre.
   * @param {number} from
   * @param {number} to
   * @param {string} style
   */
  drawLink(from, to, style) {
    const [[ax, ay], [bx, by]] = [this.placeOf(from), this.placeOf(to)];
    const next = this.order[(this.order.indexOf(from) + 1) % this.order.length];
    if (this.run.hasRing && !this.graph && next === to && style !== "connection") {
      const isLong = ax * by - ay * bx < 0;
      const arc = `A${this.radius} ${this.radius} 0 ${Number(isLong)} 1 ${bx} ${by}`;
      return svg("path", { class: `link ${style} next`, d: `M${ax} ${ay}${arc}` });
    }
    const bend = this.graph ? 0.5 : 0.38;
    return svg("path", {
      class: `link ${style}`,
      d: `M${ax} ${ay}Q${(ax + bx) * bend} ${(ay + by) * bend} ${bx} ${by}`,
    });
  }

  /**
   * The place of a message after a fraction of its way. Messages keep to their right, so opposite ones pass each other.
   * @param {Message} message
   * @param {number} fraction
   * @returns {Point}
   */
  placeOnWay(message, fraction) {
    const [[ax, ay], [bx, by]] = [this.placeOf(message.from), this.placeOf(message.to)];
    const [dx, dy] = [bx - ax, by - ay];
    const length = Math.hypot(dx, dy) || 1;
    const gap = Math.min(0.4, (this.size.radius + this.size.dot) / length);
    const along = gap + fraction * (1 - 2 * gap);
    const aside = (3 + 2 * along * (1 - along) * Math.min(26, length / 9)) / length;
    return [ax + dx * along - dy * aside, ay + dy * along + dx * aside];
  }

  /** @param {Box[]} obstacles */
  drawMessages(obstacles) {
    const { run, app } = this;
    const { time, focus } = app;
    const messages = run.inFlight(time, time).filter((message) => message.from !== message.to);
    /** @param {Message} message */
    const progress = ({ sent, arrives }) => (time - sent) / (arrives - sent || 1);
    /** @param {Message} message */
    const classOf = (message) => {
      const style = message.lostAt && progress(message) > LOSS ? "lost" : message.style;
      const emphasis =
        message === app.selection.message ? "selected" : focus && !focus.has(message) ? "dimmed" : "";
      return `message ${style} ${message.isAnswer ? "answer" : ""} ${emphasis}`;
    };
    const dots = messages.slice(0, MAX_MESSAGES).map((message) => {
      const [x2, y2] = this.placeOnWay(message, progress(message));
      const [x1, y1] = this.placeOnWay(message, Math.max(0, progress(message) - TRAIL));
      return svg(
        "g",
        { class: classOf(message), "data-message": message.packet },
        svg("line", { x1, y1, x2, y2 }),
        svg("circle", { cx: x2, cy: y2, r: this.size.dot }),
      );
    });

    const selected = messages.filter((message) => message === app.selection.message);
    const others = this.isLarge ? messages.filter((message) => !focus || focus.has(message)) : [];
    const labels = broadcasts([...new Set([...selected, ...others])]).map((group) => {
      const text = shortened(group[0].label, WORDS.most);
      const places = group.flatMap((message) => {
        const [x, y] = this.placeOnWay(message, progress(message));
        const [width, height] = [this.widthOf(text, FONTS.label), WORDS.height];
        return [-height, height].map((above) => ({ x, y: y + above, width, height }));
      });
      return { item: { text, message: group[0] }, places };
    });
    const texts = placeLabels(labels, obstacles).map(({ item, box }) =>
      svg(
        "g",
        { class: classOf(item.message), "data-message": item.message.packet },
        svg("text", { x: box.x, y: box.y, dy: ".35em" }, item.text),
      ),
    );
    return [...dots, ...texts];
  }
}
