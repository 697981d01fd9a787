// The picture of a run with many nodes, which can be zoomed: a grid, their ring, their links, or the selected tree.

/** @import { App } from "#app" */
/** @import { Point } from "#layout" */
/** @import { Arrangement } from "#map-layouts" */
/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */
/** @import { Tree } from "#tree" */
import { Canvas } from "#canvas";
import { fill, html } from "#dom";
import { count } from "#format";
import { isGraph, linkKinds, linkTargets } from "#layout";
import { graphLayout, gridLayout, ringLayout, treeLayout } from "#map-layouts";
import { MAX_NAMED_NODES } from "#run";
import { addTo, clamp } from "#sorted";
import { DOWN, LINK_STYLES, OFFLINE, groupCorners, isStrong } from "#styles";
import { Zoom } from "#zoom";

/** @typedef {"grid" | "ring" | "links" | "tree"} LayoutName */

/** Up to these numbers of nodes, a layout is the first one that the page shows. */
const MAX_FIRST = { ring: 100, links: 300 };

/** A graph's layout takes quadratic time, and more links than these nodes have would hide everything. */
const MAX_LINKED_NODES = 1000;

/** The radius of a node in pixels, and the one from which it shows its number. */
const RADIUS = { least: 1, most: 14, numbered: 7.5 };

/** At the greatest zoom, the room for one node is this many pixels. */
const MAX_SPACING = 90;

/** The pointer hits a node within this distance of its edge. */
const REACH = 6;

/** Further messages in flight are not drawn. */
const MAX_MESSAGES = 500;

const OPACITY = { rest: 0.45, dimmed: 0.2, later: 0.25 };

/** Links of further kinds share the last colour. */
const LINK_COLOURS = ["away", "third", "fourth", "sixth"];

export class NodeMap {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
    this.links = linkKinds(run);
    /** @type {LayoutName[]} */
    this.layouts = ["grid", "ring"];
    if (this.links.length > 0 && run.size <= MAX_LINKED_NODES) this.layouts.push("links");
    /** @type {LayoutName} The one that the user has chosen, apart from a tree. */
    this.plainLayout = "grid";
    if (isGraph(run) && run.size <= MAX_FIRST.links) this.plainLayout = "links";
    else if (run.size <= MAX_FIRST.ring) this.plainLayout = "ring";
    this.showsTree = false;
    /** @type {Tree | null} */
    this.tree = null;
    /** @type {unknown[]} The values from which the arrangement follows. */
    this.subject = [];
    /** @type {Arrangement} */
    this.arrangement = { places: new Map(), spacing: 1 };
    /** @type {number | undefined} */
    this.revealed = undefined;
    /** @type {[Message, Point][]} */
    this.dots = [];
    this.canvas = new Canvas("overlay", `${count(run.size)} nodes, their links and their messages`);
    this.zoom = new Zoom(
      this.canvas.element,
      () => this.draw(),
      (point) => app.select({ run, ...this.thingAt(point) }),
    );
    this.canvas.onHover((point) => {
      const { node, message } = this.thingAt(point);
      const shown = run.nodes.get(node ?? 0);
      if (message) return `${message.from} → ${message.to}  ${message.label}`;
      return node ? `Node ${node} ${shown ? run.describe(shown, app.time) : ""}` : "";
    });
    this.tools = html("div", { class: "buttons" });
    this.element = html("div", { class: "map" }, this.tools, this.canvas.element);
  }

  /** @returns {LayoutName} */
  get layout() {
    return this.showsTree ? "tree" : this.plainLayout;
  }

  get radius() {
    const least = this.run.size > MAX_LINKED_NODES ? RADIUS.least : 2 * RADIUS.least;
    return clamp(0.42 * this.arrangement.spacing * this.zoom.scale, least, RADIUS.most);
  }

  get selected() {
    return this.app.selection.run === this.run ? this.app.selection.node : undefined;
  }

  /**
   * On the screen; undefined: the picture lacks the node.
   * @param {number | undefined} node
   */
  placeOf(node) {
    const place = this.arrangement.places.get(node ?? 0);
    return place && this.zoom.show(place);
  }

  /**
   * The nearest node within reach, or else a message in flight.
   * @param {Point} point
   * @returns {{node?: number, message?: Message}}
   */
  thingAt([x, y]) {
    let [node, least] = [0, this.radius + REACH];
    for (const [number, place] of this.arrangement.places) {
      const [nodeX, nodeY] = this.zoom.show(place);
      const distance = Math.hypot(nodeX - x, nodeY - y);
      if (distance < least) [node, least] = [number, distance];
    }
    const dot = this.dots.find(
      ([, place]) => Math.hypot(place[0] - x, place[1] - y) < Math.min(REACH, least),
    );
    if (dot && least > this.radius) return { message: dot[0] };
    return node ? { node } : {};
  }

  /** Arranges the nodes again if the layout, the tree or the size has changed. */
  arrange() {
    const { run, canvas } = this;
    const tree = this.app.focusedTree(run) ?? (this.selected !== undefined ? this.tree : null);
    // A lookup's few hops say more in the overlay itself.
    if (tree !== this.tree) this.showsTree = tree !== null && tree.arrivals.length > MAX_NAMED_NODES;
    this.tree = tree;
    const size = /** @type {Point} */ ([canvas.width, canvas.height]);
    const subject = [this.layout, this.showsTree && tree, tree !== null, ...size];
    if (subject.every((value, index) => value === this.subject[index])) return;
    if (subject[0] !== this.subject[0] || subject[1] !== this.subject[1]) this.zoom.reset();
    this.subject = subject;
    const plain = { grid: gridLayout, ring: ringLayout, links: graphLayout, tree: gridLayout }[
      this.plainLayout
    ];
    this.arrangement = tree && this.showsTree ? treeLayout(tree, size) : plain(run, size);
    this.zoom.maxScale = Math.max(1, MAX_SPACING / this.arrangement.spacing);
    this.zoom.moveTo(this.zoom.corner);
    this.drawTools();
  }

  drawTools() {
    const { run } = this;
    /** @param {LayoutName} name */
    const layoutButton = (name) => {
      const onclick = () => {
        this.showsTree = name === "tree";
        if (name !== "tree") this.plainLayout = name;
        this.draw();
      };
      return html("button", { class: "quiet", onclick, "aria-pressed": String(name === this.layout) }, name);
    };
    /** @type {(text: string, label: string, factor: number) => HTMLElement} */
    const zoomButton = (text, label, factor) => {
      const onclick = () => this.zoom.zoom(factor, this.placeOf(this.selected) ?? this.zoom.centre);
      return html("button", { class: "quiet", onclick, title: label, "aria-label": label }, text);
    };
    const some = run.order.length < run.size ? `${count(run.order.length)} of the nodes, ` : "";
    const notes = {
      grid: `${some}${run.hasRing ? "along the ring" : "by number"}`,
      ring: `${some}${run.hasRing ? "by identifier" : "by number"}`,
      links: "",
      tree: "a circle for each hop",
    };
    fill(
      this.tools,
      this.layouts.map(layoutButton),
      this.tree && layoutButton("tree"),
      html("span", { class: "dim" }, notes[this.layout]),
      zoomButton("−", "Zoom out", 1 / 2),
      zoomButton("+", "Zoom in", 2),
    );
  }

  draw() {
    if (!this.canvas.begin()) return;
    this.arrange();
    const place = this.arrangement.places.get(this.selected ?? 0);
    if (place && this.selected !== this.revealed) this.zoom.reveal(place);
    this.revealed = this.selected;
    this.drawLinks();
    if (this.tree) this.drawTree(this.tree);
    this.drawNodes();
    this.drawMessages();
    for (const node of this.tree && this.tree.origins.size <= MAX_NAMED_NODES ? this.tree.origins : []) {
      this.drawHalo(node, "text");
    }
    this.drawHalo(this.selected, "mark");
  }

  /**
   * @param {{from: number, to: number}[]} edges
   * @returns {[Point, Point][]}
   */
  linesOf(edges) {
    return edges.flatMap(({ from, to }) => {
      const [start, end] = [this.placeOf(from), this.placeOf(to)];
      return start && end ? [/** @type {[Point, Point]} */ ([start, end])] : [];
    });
  }

  drawLinks() {
    const { run, app, selected } = this;
    const isOpen = ["ring", "links"].includes(this.layout) && run.size <= MAX_LINKED_NODES && !this.tree;
    /** @type {(nodes: number[], field: string) => [Point, Point][]} */
    const linesFrom = (nodes, field) =>
      nodes.flatMap((from) => {
        const node = run.nodes.get(from);
        const targets = node?.isLive(app.time) ? linkTargets(node.state(app.time)[field]) : [];
        return this.linesOf(targets.map((to) => ({ from, to })));
      });
    this.links.forEach(({ field, isAlwaysShown }, kind) => {
      const colour = LINK_COLOURS[Math.min(kind, LINK_STYLES - 1)];
      if (isOpen && isAlwaysShown)
        this.canvas.lines(linesFrom([...run.nodes.keys()], field), { colour, opacity: 0.6 });
      if (selected && !this.showsTree)
        this.canvas.lines(linesFrom([selected], field), { colour, width: 1.8 });
    });
  }

  /** @param {Tree} tree */
  drawTree(tree) {
    const { app, canvas } = this;
    // In any other layout, thousands of edges would cover the nodes.
    const edges = this.showsTree || tree.arrivals.length <= MAX_MESSAGES ? tree.arrivals : [];
    const past = edges.filter((message) => message.sent <= app.time);
    // Lines of one device pixel are much faster to draw than wider ones.
    const width = edges.length > MAX_MESSAGES ? 0.5 : 1.2;
    canvas.lines(this.linesOf(edges.filter((message) => message.sent > app.time)), {
      colour: "plain",
      width,
      opacity: OPACITY.later,
    });
    canvas.lines(this.linesOf(past), { colour: "plain", width, opacity: 0.8 });
    const missed = tree.lost.filter((message) => tree.missed.has(message.to)).slice(0, MAX_NAMED_NODES);
    if (!this.showsTree) canvas.lines(this.linesOf(missed), { colour: DOWN, width: 1.2, dashes: [4, 3] });
    const message = app.selection.message ?? tree.firsts[this.selected ?? 0];
    const path = message && tree.has(message) ? tree.pathTo(message).slice(-MAX_MESSAGES) : [];
    canvas.lines(this.linesOf(path.filter((step) => !step.lostAt)), { colour: "mark", width: 2.5 });
  }

  drawNodes() {
    const { run, app, canvas, radius, tree } = this;
    /** @type {Map<string, [number, Point][]>} By style, opacity and group. */
    const batches = new Map();
    for (const [number, own] of this.arrangement.places) {
      const place = this.zoom.show(own);
      if (place[0] < -radius || place[1] < -radius || place[0] > canvas.width + radius) continue;
      if (place[1] > canvas.height + radius) continue;
      const node = run.nodes.get(number);
      const style = node ? run.styleOf(node, app.time) : "away";
      const isPale = !isStrong(style) && style !== DOWN && style !== OFFLINE;
      let opacity = isPale || node?.finishedAt(app.time) !== undefined ? OPACITY.rest : 1;
      const isMissedAsDown = tree?.missed.has(number) && (style === DOWN || style === OFFLINE);
      if (tree)
        opacity = tree.reaches(number) || isMissedAsDown || (this.showsTree && !isPale) ? 1 : OPACITY.dimmed;
      addTo(batches, `${style} ${opacity} ${run.groups.indexOf(node?.group ?? null)}`, [number, place]);
    }
    for (const [key, nodes] of batches) {
      const [style, opacity, group] = key.split(" ");
      const places = nodes.map(([, place]) => place);
      const pen = { colour: style, opacity: Number(opacity), width: clamp(radius / 3, 0.7, 2) };
      if (style === DOWN) canvas.crosses(places, 0.8 * radius, pen);
      else if (style === OFFLINE) canvas.rings(places, 0.85 * radius, pen);
      else canvas.shapes(places, radius, groupCorners(Math.max(0, Number(group))), pen);
      if (radius < RADIUS.numbered) continue;
      const ink = isStrong(style) && opacity === "1" ? "card" : "text";
      for (const [number, place] of nodes) canvas.fittedText(String(number), place, 1.9 * radius, ink);
    }
  }

  drawMessages() {
    const { run, app, canvas } = this;
    const isOwn = (/** @type {Message} */ { from, to }) => from === this.selected || to === this.selected;
    let messages = run.inFlight(app.time, app.time);
    if (app.focus) messages = messages.filter((message) => app.focus?.has(message));
    // A message that crosses a grid says nothing, unless it belongs to the selection.
    else if (this.selected || this.layout === "grid") messages = messages.filter(isOwn);
    this.dots = [];
    for (const message of this.showsTree ? [] : messages.slice(0, MAX_MESSAGES)) {
      const [start, end] = [this.placeOf(message.from), this.placeOf(message.to)];
      if (!start || !end) continue;
      const way = (app.time - message.sent) / (message.arrives - message.sent || 1);
      const place = /** @type {Point} */ (start.map((from, axis) => from + way * (end[axis] - from)));
      canvas.disc(place, clamp(this.radius / 3, 1.5, 3.5), message.lostAt ? DOWN : message.style);
      this.dots.push([message, place]);
    }
  }

  /**
   * Circles a node, and names it if it is too small for its number.
   * @param {number | undefined} node
   * @param {string} colour
   */
  drawHalo(node, colour) {
    const { canvas, radius } = this;
    const place = this.placeOf(node);
    if (!place) return;
    canvas.rings([place], radius + 4, { colour, width: 2 });
    if (radius >= RADIUS.numbered) return;
    const width = canvas.textWidth(String(node)) + 6;
    const x = clamp(place[0], width / 2, canvas.width - width / 2);
    const y = place[1] + (place[1] > 30 ? -1 : 1) * (radius + 13);
    canvas.rectangle([x - width / 2, y - 7, width, 14], colour);
    canvas.text(String(node), [x, y + 0.5], "card", "center");
  }
}
