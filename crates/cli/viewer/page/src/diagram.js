// The space-time diagram: a line for each node, time from left to right, and the messages between the lines.

/** @import { App } from "#app" */
/** @import { Box } from "#labels" */
/** @import { Point } from "#layout" */
/** @import { Message } from "#messages" */
/** @import { Node, Run } from "#run" */
import { Canvas, TEXT_HEIGHT } from "#canvas";
import { SECOND, duration, shortened } from "#format";
import { broadcasts, placeLabels } from "#labels";
import { chooseRows, hasDiagram } from "#rows";
import { MAX_LABELLED_NODES, MAX_NAMED_NODES } from "#run";
import { clamp } from "#sorted";
import { DOWN, OFFLINE, isStrong } from "#styles";
import { roundStep } from "#time-axis";

/** Space for the numbers of the nodes and for the times, in pixels like all lengths here. */
const MARGIN = { left: 52, right: 22, top: 22, bottom: 8 };

const ANSWER_DASHES = [4, 3];
const CONNECTION_DASHES = [1, 4];

/** The least distance between two labels of the time axis. */
const TICK_DISTANCE = 64;

/** The pointer hits a message within this distance. */
const REACH = 7;

/** A message that the network loses ends after this fraction of its way, but never closer to another line than to its receiver's. */
const LOSS = 0.8;

/** Lower rows have no line of their own. */
const MIN_LINE_HEIGHT = 2.5;

/** With more messages in the window, they are thin and have neither arrows nor labels. */
const MAX_DETAILED_MESSAGES = 250;

const OPACITY = { plain: 0.8, dense: 0.25, dimmed: 0.1, future: 0.4, fault: 0.14 };
const MAX_LABELS = 100;
const MAX_LABEL_LETTERS = 28;
const BADGE_RADIUS = 8;
const WHEEL_ZOOM = 1.15;

export class Diagram {
  /**
   * @param {App} app
   * @param {Run} run
   */
  constructor(app, run) {
    this.app = app;
    this.run = run;
    /** @type {number[]} */
    this.order = [];
    /** @type {Map<number, number>} */
    this.rows = new Map();
    /** @type {Message[]} Those that are drawn. */
    this.messages = [];
    this.canvas = new Canvas(
      "diagram",
      "Space-time diagram: a line for each node, and the messages between them",
    );
    this.element = this.canvas.element;
    /** The pointer was pressed on no message and no node. */
    this.isSeeking = false;
    this.canvas.onHover((point) => {
      const message = this.messageAt(point);
      this.element.style.cursor = message ? "pointer" : "";
      return message ? `${message.from} → ${message.to}  ${shortened(message.title, 200)}` : "";
    });
    this.canvas.onDrag((point, isMove) => this.press(point, isMove));
    this.element.addEventListener("wheel", (event) => this.turnWheel(event), { passive: false });
  }

  get plotWidth() {
    return this.canvas.width - MARGIN.left - MARGIN.right;
  }

  get rowHeight() {
    return (this.canvas.height - MARGIN.top - MARGIN.bottom) / this.order.length;
  }

  /** @param {number} time */
  x(time) {
    return MARGIN.left + this.app.player.fractionAt(time) * this.plotWidth;
  }

  /** @param {number} node */
  y(node) {
    return MARGIN.top + ((this.rows.get(node) ?? 0) + 0.5) * this.rowHeight;
  }

  /** @param {number} x */
  timeAt(x) {
    return this.app.player.timeAt((x - MARGIN.left) / this.plotWidth);
  }

  /**
   * @param {Message} message
   * @param {number} fraction
   * @returns {Point}
   */
  placeOnWay({ from, to, sent, arrives }, fraction) {
    const [x, y] = [this.x(sent), this.y(from)];
    return [x + fraction * (this.x(arrives) - x), y + fraction * (this.y(to) - y)];
  }

  /** @param {Message} message */
  endOf(message) {
    const rows = Math.abs(this.y(message.to) - this.y(message.from)) / this.rowHeight;
    return this.placeOnWay(message, message.lostAt === "network" ? Math.max(LOSS, 1 - 0.3 / rows) : 1);
  }

  draw() {
    const { canvas, app, run } = this;
    this.element.hidden = !hasDiagram(app, run);
    if (!canvas.begin()) return;
    const from = this.timeAt(MARGIN.left);
    const to = app.isFutureHidden ? app.time : this.timeAt(canvas.width);
    const { nodes, dots, note, ...chosen } = chooseRows(app, run, [from, to]);
    if (nodes !== this.order) {
      this.order = nodes;
      this.rows = new Map(nodes.map((node, row) => [node, row]));
      this.element.ariaLabel = `Space-time diagram of ${nodes.length <= MAX_NAMED_NODES ? `nodes ${nodes.join(", ")}` : `${nodes.length} nodes`}`;
    }
    this.drawAxis(from, to);
    const bands = this.drawFaults();
    for (const number of this.rowHeight < MIN_LINE_HEIGHT ? [] : nodes) {
      const node = run.nodes.get(number);
      if (node) this.drawLife(node, from, to);
    }
    const arrivals = dots.map((message) => this.placeOnWay(message, 1));
    canvas.shapes(arrivals, 0.8, [], { colour: "plain" });
    const messages = chosen.messages.filter((message) => message.from !== message.to);
    this.messages = messages;
    const unfolded = new Set(messages.filter((message) => !app.player.axis.pieceAt(message.sent).isFolded));
    const isDense = unfolded.size > MAX_DETAILED_MESSAGES;
    messages.forEach((message) => this.drawMessage(message, isDense || !unfolded.has(message)));
    const tree = app.focusedTree(run);
    const path = tree && isDense && app.selection.message ? tree.pathTo(app.selection.message) : [];
    for (const message of path.slice(-MAX_DETAILED_MESSAGES)) this.drawMessage(message, false);
    this.drawMarks();
    this.drawLabels(
      [...unfolded]
        .filter((message) => app.focus?.has(message) ?? !isDense)
        .slice(0, isDense ? 0 : MAX_LABELS),
      this.drawFaultLabels(bands, this.drawBadges()),
    );
    const now = this.x(app.time);
    if (app.isFutureHidden) canvas.rectangle([now, 0, canvas.width, canvas.height], "card");
    canvas.rectangle([now - 0.6, MARGIN.top - 6, 1.2, canvas.height], "text");
    this.drawNumbers();
    canvas.text(note, [canvas.width - 6, MARGIN.top + TEXT_HEIGHT / 2], "text", "right");
  }

  /**
   * @param {number} from
   * @param {number} to
   */
  drawAxis(from, to) {
    const { canvas, app } = this;
    let free = MARGIN.left - 4;
    /** @type {(text: string, left: number, limit: number) => void} */
    const label = (text, left, limit) => {
      if (left < free || left + canvas.textWidth(text) > Math.min(limit, canvas.width)) return;
      canvas.text(text, [left, TEXT_HEIGHT - 3], "dim");
      free = left + canvas.textWidth(text) + 6;
    };
    for (const { at, length, isFolded } of app.player.axis.pieces) {
      const [left, right] = [this.x(at), this.x(at + length)];
      if (at > to || at + length < from) continue;
      if (isFolded) {
        canvas.rectangle([left, MARGIN.top - 4, right - left, canvas.height], "fold");
        const text = `· ${duration(length)} ·`;
        label(text, (left + right - canvas.textWidth(text)) / 2, right);
        continue;
      }
      const step = Math.max(1, roundStep((TICK_DISTANCE * length) / (right - left)));
      for (
        let time = Math.ceil(Math.max(at, from) / step) * step;
        time < Math.min(at + length, to);
        time += step
      ) {
        canvas.rectangle([this.x(time), MARGIN.top - 4, 1, canvas.height], "line");
        label(`${time / SECOND} s`, this.x(time) + 3, right);
      }
    }
  }

  /** A fault is a band on the lines of its nodes, or across all lines if it names none. Returns the bands. */
  drawFaults() {
    const { canvas, run, rowHeight } = this;
    return run.bands.flatMap(({ from, to, nodes, kind }) => {
      const left = this.x(from);
      const width = Math.max(3, this.x(to ?? run.end) - left);
      const bands = nodes
        .filter((node) => this.rows.has(node))
        .map((node) => [this.y(node) - rowHeight / 2, rowHeight]);
      if (nodes.length === 0) bands.push([MARGIN.top, canvas.height]);
      return bands.map(([top, height]) => {
        canvas.rectangle([left, top, width, height], DOWN, OPACITY.fault);
        return {
          kind,
          left: Math.max(left, MARGIN.left),
          right: Math.min(left + width, canvas.width),
          top,
          height,
        };
      });
    });
  }

  /**
   * Names each band that has room, at its first free place. Returns the obstacles and the new labels.
   * @param {ReturnType<Diagram["drawFaults"]>} bands
   * @param {Box[]} obstacles
   */
  drawFaultLabels(bands, obstacles) {
    const { canvas } = this;
    const high = bands.filter((band) => band.height > 2 * TEXT_HEIGHT);
    const labels = high.map(({ kind, left, right, top }) => {
      const width = canvas.textWidth(kind) + 6;
      const places = Array.from({ length: Math.floor((right - left) / width) }, (_, index) => ({
        x: left + (index + 0.5) * width,
        y: top + TEXT_HEIGHT / 2,
        width,
        height: TEXT_HEIGHT,
      }));
      return { item: kind, places };
    });
    const placed = placeLabels(labels, obstacles);
    for (const { item, box } of placed) canvas.text(item, [box.x, box.y], DOWN, "center");
    return [...obstacles, ...placed.map(({ box }) => box)];
  }

  /**
   * The line of a node has the colour of its status, and is absent while the node is down.
   * @param {Node} node
   * @param {number} from
   * @param {number} to
   */
  drawLife(node, from, to) {
    const { canvas, run } = this;
    const thick = clamp(this.rowHeight * 0.4, 1, run.size > MAX_NAMED_NODES ? 2.5 : 7);
    const y = this.y(node.number);
    for (const [start, end] of node.lives) {
      if (end !== null) this.drawEnd(node, end);
      const [first, last] = [Math.max(start, from), Math.min(end ?? node.finishedAt(run.end) ?? run.end, to)];
      const changes = node.snapshots.filter(
        ({ at, change }) => at > first && at < last && run.census.field in change,
      );
      const absences = node.absences.flat().filter((at) => at !== null && at > first && at < last);
      const times =
        first < last ? [first, ...changes.map((snapshot) => snapshot.at), ...absences.map(Number)] : [];
      times.sort((a, b) => a - b);
      times.forEach((time, index) => {
        const style = run.styleOf(node, time);
        if (style === DOWN) {
          if (index > 0) this.drawEnd(node, time);
          return;
        }
        if (style === OFFLINE) {
          canvas.line([this.x(time), y], [this.x(times[index + 1] ?? last), y], {
            colour: style,
            dashes: [2, 4],
          });
          return;
        }
        const height = isStrong(style) ? thick : Math.min(2, thick);
        const width = Math.max(1, this.x(times[index + 1] ?? last) - this.x(time));
        canvas.rectangle([this.x(time), y - height / 2, width, height], style, isStrong(style) ? 1 : 0.7);
      });
    }
  }

  /**
   * @param {Node} node
   * @param {number} time
   */
  drawEnd(node, time) {
    const radius = clamp(this.rowHeight / 2, 2, 5);
    this.canvas.cross([this.x(time), this.y(node.number)], radius, { colour: DOWN, width: radius / 2 });
  }

  /**
   * @param {Message} message
   * @param {boolean} isDense
   */
  drawMessage(message, isDense) {
    const { canvas, app } = this;
    const isInFocus = app.focus?.has(message) ?? false;
    // If the diagram shows nothing but hundreds of messages of a tree, they needn't stand out.
    const isFocused = isInFocus && !(isDense && this.run.size > MAX_LABELLED_NODES);
    const usual = app.focus && !isInFocus ? OPACITY.dimmed : isDense ? OPACITY.dense : OPACITY.plain;
    const opacity = isFocused ? 1 : usual * (message.sent > app.time ? OPACITY.future : 1);
    const colour = message.lostAt ? DOWN : message.style;
    const pen = { colour, opacity, width: isFocused ? 2 : isDense ? 0.8 : 1.2 };
    const [start, end] = [this.placeOnWay(message, 0), this.endOf(message)];
    if (message.hasTimedOut && isInFocus) {
      const expiry = this.x(message.awaitedUntil ?? message.sent);
      canvas.rectangle([start[0], start[1] - 2, expiry - start[0], 4], DOWN, 0.5);
    }
    if (message === app.selection.message)
      canvas.line(start, end, { colour: "mark", width: 9, opacity: 0.3 });
    canvas.line(start, end, { ...pen, dashes: message.isAnswer ? ANSWER_DASHES : [] });
    if (isDense && !isFocused) return;
    if (message.lostAt) canvas.cross(end, 3, pen);
    else canvas.arrowHead(start, end, pen);
  }

  /** Connections, lines of output, violations, and the time from which a branch differs. */
  drawMarks() {
    const { canvas, app, run } = this;
    const { connections, lines, violations } = run.data;
    if (run.size <= MAX_NAMED_NODES) {
      for (const { from, to, opened } of connections) {
        if (!this.rows.has(from) || !this.rows.has(to)) continue;
        const pen = { colour: "mark", opacity: 0.6, dashes: CONNECTION_DASHES };
        canvas.line([this.x(opened), this.y(from)], [this.x(opened), this.y(to)], pen);
      }
      for (const { at, node } of lines) {
        if (!this.rows.has(node ?? 0)) continue;
        const [x, y] = [this.x(at), this.y(node ?? 0) - 5];
        canvas.arrowHead([x, y - 1], [x, y], { colour: "text" });
      }
    }
    for (const { at } of violations)
      canvas.rectangle([this.x(at) - 1.5, MARGIN.top - 4, 3, canvas.height], DOWN);
    if (app.divergence !== null)
      canvas.rectangle([this.x(app.divergence) - 1, MARGIN.top - 4, 2, canvas.height], "mark");
  }

  /** Each line of an explanation has its number at its place. Returns the boxes of the numbers. */
  drawBadges() {
    const lines = this.run === this.app.run ? this.app.explanationLines : [];
    const size = 2 * BADGE_RADIUS;
    const badges = lines.map((line, index) => {
      const lost = line.kind === "lost" ? this.run.byPacket.get(line.messages[0]) : undefined;
      const [x, y] = lost ? this.endOf(lost) : [this.x(line.at), this.y(line.nodes[0])];
      const offsets = [
        [0, -1],
        [0, 1],
        [1, -1],
        [1, 1],
        [-1, -1],
        [-1, 1],
        [0, -2],
        [0, 2],
      ];
      const places = offsets.map(([dx, dy]) => ({
        x: x + dx * (size + 3),
        y: y + dy * (size - 3),
        width: size,
        height: size,
      }));
      return { item: index + 1, places };
    });
    return placeLabels(badges, []).map(({ item, box }) => {
      this.canvas.disc([box.x, box.y], BADGE_RADIUS, "text");
      this.canvas.text(String(item), [box.x, box.y + 0.5], "card", "center");
      return box;
    });
  }

  /**
   * @param {Message[]} messages
   * @param {Box[]} obstacles
   */
  drawLabels(messages, obstacles) {
    const { canvas, app, run } = this;
    if (run.size > MAX_LABELLED_NODES && !app.focus) return;
    const labels = broadcasts(messages).map((group) => {
      const text = shortened(group[0].label, MAX_LABEL_LETTERS);
      const places = group.flatMap((message) =>
        [0.5, 0.3, 0.7].map((fraction) => {
          const [x, y] = this.placeOnWay(message, fraction);
          return { x, y, width: canvas.textWidth(text) + 4, height: TEXT_HEIGHT };
        }),
      );
      return { item: { text, style: group[0].style }, places };
    });
    for (const { item, box } of placeLabels(labels, obstacles)) {
      canvas.rectangle([box.x - box.width / 2, box.y - box.height / 2, box.width, box.height], "card", 0.85);
      canvas.text(item.text, [box.x, box.y], item.style, "center");
    }
  }

  drawNumbers() {
    const { canvas, app, run } = this;
    canvas.rectangle([0, 0, MARGIN.left - 4, canvas.height], "card");
    const selected = app.selection.run === run ? app.selection.node : undefined;
    const step = Math.ceil(TEXT_HEIGHT / this.rowHeight);
    const numbers = new Set([
      ...(selected ? [selected] : []),
      ...this.order.filter((_, row) => row % step === 0),
    ]);
    const labels = [...numbers].map((item) => ({
      item,
      places: [{ x: 0, y: this.y(item), width: 1, height: 8 }],
    }));
    for (const { item, box } of placeLabels(labels, [])) {
      const twin = run.twinOf(item);
      const name = run.size <= MAX_LABELLED_NODES ? `node ${item}` : String(item);
      const text = twin === undefined ? name : `${item} = ${twin}`;
      canvas.text(text, [MARGIN.left - 8, box.y], item === selected ? "mark" : "dim", "right");
    }
  }

  /**
   * The nearest message within reach. Those that stand out come first.
   * @param {Point} point
   */
  messageAt([x, y]) {
    const { app } = this;
    const near = this.messages.flatMap((message) => {
      const [[x1, y1], [x2, y2]] = [this.placeOnWay(message, 0), this.placeOnWay(message, 1)];
      const [dx, dy] = [x2 - x1, y2 - y1];
      const along = Math.max(0, Math.min(1, ((x - x1) * dx + (y - y1) * dy) / (dx * dx + dy * dy || 1)));
      const distance = Math.hypot(x - x1 - along * dx, y - y1 - along * dy);
      const rank = app.focus?.has(message) ? distance : distance + REACH;
      return distance < REACH ? [{ message, rank }] : [];
    });
    return near.sort((a, b) => a.rank - b.rank).at(0)?.message;
  }

  /**
   * @param {Point} point
   * @param {boolean} isMove
   */
  press([x, y], isMove) {
    const { app, run } = this;
    const message = this.messageAt([x, y]);
    if (!isMove) this.isSeeking = x >= MARGIN.left && !message;
    if (this.isSeeking) app.seek(this.timeAt(x), true);
    else if (!isMove && message) app.select({ run, message });
    else if (!isMove) app.select({ run, node: this.order[Math.floor((y - MARGIN.top) / this.rowHeight)] });
  }

  /** @param {WheelEvent} event */
  turnWheel(event) {
    const { player } = this.app;
    const fraction = (event.offsetX - MARGIN.left) / this.plotWidth;
    event.preventDefault();
    this.app.update(() => {
      if (event.ctrlKey || event.metaKey)
        player.zoom(event.deltaY < 0 ? WHEEL_ZOOM : 1 / WHEEL_ZOOM, fraction);
      else player.pan((event.deltaX || event.deltaY) / this.plotWidth);
    });
  }
}
