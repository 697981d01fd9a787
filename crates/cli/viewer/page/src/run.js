// One run: its nodes and messages, and the questions that the views ask about them.

/** @import { Change, MessageColumns, NodeData, RunData, State, Wait } from "#data" */
/** @import { Message } from "#messages" */
import { Census } from "#census";
import { readMessages } from "#messages";
import { countUntil, latest } from "#sorted";
import { DOWN, OFFLINE, PLAIN_MESSAGE, kindStyles } from "#styles";

/** Up to this number of nodes, the picture has room for words beside each. */
export const MAX_LABELLED_NODES = 8;

/** Above it, counts tell what happens instead of single nodes. */
export const MAX_NAMED_NODES = 24;

/** Above it, the diagram has room only for the nodes of the selection. */
export const MAX_DIAGRAM_NODES = 50;

/** The time of a message in a run that has none, and of one that is lost. */
const DEFAULT_LATENCY = 20_000;

/** @typedef {{at: number, state: State, change: Change}} Snapshot */

export class Node {
  /** @param {NodeData} data */
  constructor(data) {
    this.number = data.number;
    this.group = data.group;
    this.lives = data.lives;
    this.exits = data.exits;
    this.ring = data.ring;
    this.id = data.id;
    this.absences = data.absences;
    this.messageCount = data.messages;
    /** @type {Snapshot[]} */
    this.snapshots = [];
    this.setChanges(data.changes);
  }

  /** @param {[number, Change][]} changes */
  setChanges(changes) {
    /** @type {State} */
    let state = {};
    this.snapshots = changes.map(([at, change]) => {
      state = /** @type {State} */ ({ ...state, ...change });
      for (const field in change) if (change[field] === null) delete state[field];
      return { at, state, change };
    });
  }

  /**
   * Adds the values of an expression as a field.
   * @param {string} name
   * @param {[number, string][]} values
   */
  addField(name, values) {
    const changes = new Map(this.snapshots.map(({ at, change }) => [at, change]));
    for (const [at, value] of values) changes.set(at, { ...changes.get(at), [name]: value });
    this.setChanges([...changes].sort((a, b) => a[0] - b[0]));
  }

  /** @param {number} time */
  isLive(time) {
    return this.lives.some(([start, end]) => start <= time && (end === null || time < end));
  }

  /** @param {number} time */
  isOffline(time) {
    return this.absences.some(([start, end]) => start <= time && (end === null || time < end));
  }

  /**
   * The time at which its program has ended well, if it has not started since.
   * @param {number} time
   */
  finishedAt(time) {
    if (this.exits.length === 0) return undefined;
    const start = this.lives.findLast((life) => life[0] <= time)?.[0] ?? 0;
    return this.exits.find(([at, status]) => status === 0 && start <= at && at <= time)?.[0];
  }

  /**
   * @param {number} time
   * @returns {State}
   */
  state(time) {
    return latest(this.snapshots, time)?.state ?? {};
  }

  /**
   * The time at which a field got the value that it has.
   * @param {string} field
   * @param {number} time
   */
  since(field, time) {
    return this.snapshots.findLast(({ at, change }) => at <= time && field in change)?.at ?? 0;
  }
}

export class Run {
  /** @param {RunData} data */
  constructor(data) {
    this.data = data;
    this.size = data.size;
    this.end = data.end;
    this.words = data.words;
    this.census = new Census(data.census, data.words);
    this.nodes = new Map(data.nodes.map((node) => [node.number, new Node(node)]));
    /** Their names, with null for the nodes of none. */
    this.groups = [...new Set(data.nodes.map((node) => node.group))];
    this.hasRing = data.nodes.some((node) => node.ring !== null);
    /** @param {Node} node */
    const place = (node) => node.ring ?? (node.number - 1) / data.size;
    /** The nodes around the ring, or by their numbers. */
    this.order = [...this.nodes.values()].sort((a, b) => place(a) - place(b));
    /** @type {Map<string, number>} */
    this.byId = new Map();
    for (const { id, number } of data.nodes) if (id !== null) this.byId.set(String(id).toLowerCase(), number);
    const took = Float64Array.from(data.messages.took.filter((time) => time > 0)).sort();
    /** The median time of a message. */
    this.latency = took[took.length >> 1] ?? DEFAULT_LATENCY;
    this.longestLatency = this.latency;
    /** @type {Map<string, string>} */
    this.kindStyles = new Map();
    /** @type {Message[]} In the order of sending. */
    this.messages = [];
    /** @type {Map<number, Message>} */
    this.byPacket = new Map();
    /** @type {[number, number][]} The periods of which the page has all messages. */
    this.wholePeriods = [];
    /** @type {Map<number, number>} By chain: its size, if the page has had only a part of it. */
    this.chainSizes = new Map();
    /** @type {Wait[]} */
    this.waits = [];
    this.messageCount = data.traffic.kinds.flatMap((kind) => kind.sent).reduce((sum, sent) => sum + sent, 0);
    this.addMessages(data.messages);
  }

  /** @param {MessageColumns} columns */
  addMessages(columns) {
    this.waits = this.waits.concat(columns.waits.filter(([, , , , packet]) => !this.byPacket.has(packet)));
    const added = readMessages(this, columns).filter((message) => !this.byPacket.has(message.packet));
    for (const message of added) {
      this.byPacket.set(message.packet, message);
      this.longestLatency = Math.max(this.longestLatency, message.arrives - message.sent);
    }
    this.messages = this.messages.concat(added).sort((a, b) => a.sent - b.sent || a.packet - b.packet);
    for (const [chain, size] of columns.partial) this.chainSizes.set(chain, size);
    if (columns.whole) this.wholePeriods.push(columns.whole);
  }

  get isWhole() {
    return this.messages.length >= this.messageCount;
  }

  /**
   * Gives each kind a colour, unless the program has chosen them.
   * @param {Run} first A kind has one colour in all runs.
   */
  colourKinds(first) {
    if (this.words.messages.length > 0) return;
    const drawn = first.messages.filter((message) => !message.isQuiet);
    this.kindStyles = kindStyles(new Set(drawn.map((message) => message.kind)), first.census.styles);
    for (const message of this.messages) message.style = this.kindStyles.get(message.kind) ?? PLAIN_MESSAGE;
  }

  /**
   * @param {Node} node
   * @param {number} time
   */
  status(node, time) {
    return node.state(time)[this.census.field];
  }

  /**
   * @param {Node} node
   * @param {number} time
   */
  styleOf(node, time) {
    if (node.isOffline(time)) return OFFLINE;
    return node.isLive(time) ? this.census.styleOf(this.status(node, time)) : DOWN;
  }

  /**
   * @param {Node} node
   * @param {number} time
   */
  isRunning(node, time) {
    const style = this.styleOf(node, time);
    return style !== DOWN && style !== OFFLINE && node.finishedAt(time) === undefined;
  }

  /**
   * The status in words; empty: it runs, and has none.
   * @param {Node} node
   * @param {number} time
   */
  describe(node, time) {
    if (node.isOffline(time)) return "offline";
    if (!node.isLive(time)) {
      const hasCrashed = this.faultsOf(node, time).some((fault) => fault.kind === "crash");
      return hasCrashed ? "crashed" : "not running";
    }
    const status = this.status(node, time);
    const words = [
      status !== undefined && this.census.nameOf(status),
      node.finishedAt(time) !== undefined && "ended",
    ];
    return words.filter(Boolean).join(", ");
  }

  /** The faults that the diagram shows as bands. A crash and a twin have marks of their own. */
  get bands() {
    return this.data.faults.filter(({ kind }) => kind !== "crash" && kind !== "twin");
  }

  /**
   * The other instance with the identity of a node, if it has one.
   * @param {number} number
   */
  twinOf(number) {
    const pair = this.data.faults.flatMap((fault) => fault.twins).find((both) => both.includes(number));
    return pair?.find((other) => other !== number);
  }

  /**
   * The faults that a node has, or whose smallest side it is on. A twin does not count.
   * @param {Node} node
   * @param {number} time
   */
  faultsOf(node, time) {
    const active = this.data.faults.filter(({ from, to }) => from <= time && time < (to ?? Infinity));
    return active.filter((fault) => fault.kind !== "twin" && fault.nodes.includes(node.number));
  }

  /**
   * The messages that are in flight at some time of a period, except the quiet ones.
   * @param {number} from
   * @param {number} to
   */
  inFlight(from, to) {
    const first = countUntil(this.messages, from - this.longestLatency - 1, (message) => message.sent);
    const last = countUntil(this.messages, to, (message) => message.sent);
    return this.messages.slice(first, last).filter((message) => message.arrives >= from && !message.isQuiet);
  }

  /**
   * Whether the page has all messages that are sent in a period.
   * @param {number} from
   * @param {number} to
   */
  hasAllMessages(from, to) {
    return this.isWhole || this.wholePeriods.some(([first, last]) => first <= from && to <= last);
  }

  /**
   * The number of a chain's messages that the page lacks.
   * @param {number} chain
   */
  lackOf(chain) {
    const size = this.chainSizes.get(chain);
    return size === undefined ? 0 : size - this.messages.filter((message) => message.chain === chain).length;
  }

  /**
   * The same for the messages from or to a node. For a node that the page doesn't show, it is unknown.
   * @param {number} number
   */
  lackOfNode(number) {
    if (this.isWhole) return 0;
    return (this.nodes.get(number)?.messageCount ?? Infinity) - this.messagesOf(number).length;
  }

  /** @param {number} node */
  messagesOf(node) {
    return this.messages.filter(({ from, to }) => from === node || to === node);
  }

  /**
   * Its attempts and answers.
   * @param {number} call
   */
  messagesOfCall(call) {
    return this.messages.filter((message) => message.call === call);
  }

  /**
   * A request that has neither bytes nor an end was never accepted.
   * @param {number} time
   */
  connections(time) {
    const accepted = this.data.connections.filter(
      ({ closed, bytes }) => closed !== null || bytes[0] + bytes[1] > 0,
    );
    return accepted.filter(({ opened, closed }) => opened <= time && time < (closed ?? Infinity));
  }

  /**
   * The message that this one follows in its chain, and the one whose arrival ran its code. An answer also follows from its call.
   * @param {Message} message
   */
  causesOf(message) {
    const direct = [...new Set([message.parent, message.cause])].flatMap(
      (packet) => this.byPacket.get(packet) ?? [],
    );
    if (!message.isAnswer || message.call < 0 || direct[0]?.call === message.call) return direct;
    const call = this.messagesOfCall(message.call).findLast(
      (other) => !other.isAnswer && !other.lostAt && other.arrives <= message.sent,
    );
    return call ? [...direct, call] : direct;
  }

  /** @param {Message} message */
  effectsOf({ packet }) {
    return this.messages.filter(
      (other) => (other.parent === packet || other.cause === packet) && !other.isQuiet,
    );
  }
}

/**
 * The time from which two runs differ.
 * @param {Run} first
 * @param {Run} second
 */
export function divergence(first, second) {
  const known = new Set(first.data.faults.map((fault) => `${fault.from} ${fault.text}`));
  return second.data.faults.find((fault) => !known.has(`${fault.from} ${fault.text}`))?.from ?? first.end;
}
