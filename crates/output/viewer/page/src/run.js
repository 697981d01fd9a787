// One run: its nodes and messages, and the questions that the views ask about them.

/** @import { Change, NodeData, RunData, State } from "#data" */
import { Census } from "#census";
import { addTo, countUntil, latest } from "#sorted";
import { DOWN, PLAIN_MESSAGE, kindStyles, messageWords } from "#styles";

/** Up to this number of nodes, the picture has room for words beside each. */
export const MAX_LABELLED_NODES = 8;

/** Above it, counts tell what happens instead of single nodes. */
export const MAX_NAMED_NODES = 24;

/** Above it, no view has single messages. */
export const MAX_DRAWN_NODES = 300;

/** The time of a message in a run that has none, and of one that is lost. */
const DEFAULT_LATENCY = 20_000;

/** Transports of remote calls send these by themselves. */
const UPKEEP = ["free", "ping"];

/** Steps that the causes and effects of a selected message go back and forth. */
const MAX_CHAIN_DEPTH = 8;

/** @typedef {{at: number, state: State, change: Change}} Snapshot */

/**
 * @typedef {object} Message
 * @property {number} index
 * @property {number} from
 * @property {number} to
 * @property {number} sent
 * @property {number} arrives For a lost one, about when it would have arrived.
 * @property {"network" | "receiver" | null} lostAt
 * @property {string} kind
 * @property {boolean} isAnswer
 * @property {string} title Kind and content.
 * @property {string} label
 * @property {string} style
 * @property {boolean} isQuiet The program or the transport does not want it drawn.
 * @property {number} call
 * @property {number} cause
 */

export class Node {
  /** @param {NodeData} data */
  constructor(data) {
    this.number = data.number;
    this.group = data.group;
    this.lives = data.lives;
    this.exits = data.exits;
    this.ring = data.ring;
    /** @type {Snapshot[]} */
    this.snapshots = [];
    this.setChanges(data.changes);
  }

  /** @param {[number, Change][]} changes */
  setChanges(changes) {
    /** @type {State} */
    let state = {};
    this.snapshots = changes.map(([at, change]) => {
      const entries = Object.entries({ ...state, ...change }).filter(([, value]) => value !== null);
      state = /** @type {State} */ (Object.fromEntries(entries));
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

  /**
   * The time at which its program has ended well, if it has not started since.
   * @param {number} time
   */
  finishedAt(time) {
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
    const took = data.messages.took.filter((time) => time > 0).sort((a, b) => a - b);
    /** The median time of a message. */
    this.latency = took[took.length >> 1] ?? DEFAULT_LATENCY;
    this.longestLatency = Math.max(took.at(-1) ?? 0, this.latency);
    this.messages = this.readMessages();
    /** @type {Map<number, Message[]>} By number of a call: its attempts and answers. */
    this.calls = new Map();
    /** @type {Map<Message, Message[]>} */
    this.effects = new Map();
    for (const message of this.messages) {
      if (message.call >= 0) addTo(this.calls, message.call, message);
      if (!message.isQuiet) this.causesOf(message).forEach((cause) => addTo(this.effects, cause, message));
    }
  }

  /**
   * Gives each kind a colour, unless the program has chosen them.
   * @param {Run} first A kind has one colour in all runs.
   */
  colourKinds(first) {
    if (this.words.messages.length > 0) return;
    const drawn = first.messages.filter((message) => !message.isQuiet);
    const styles = kindStyles(new Set(drawn.map((message) => message.kind)), first.census.styles);
    for (const message of this.messages) message.style = styles.get(message.kind) ?? PLAIN_MESSAGE;
  }

  /** @returns {Message[]} */
  readMessages() {
    const columns = this.data.messages;
    const wordsOf = messageWords(this.words.messages);
    const explained = new Set(this.data.explanation?.lines.flatMap((line) => line.messages));
    let sent = 0;
    return columns.sent.map((gap, index) => {
      sent += gap;
      const [kind, isAnswer] = columns.kinds[columns.kind[index]];
      const text = columns.texts[columns.text[index]];
      const title = isAnswer ? `${kind} → ${text}` : `${kind}(${text})`;
      const [took, to] = [columns.took[index], columns.to[index]];
      const arrives = sent + (took < 0 ? this.latency : took);
      const receiver = this.nodes.get(to);
      // A node that crashes at the instant of an arrival has received the message.
      const isDown = receiver && [arrives, arrives - 1].every((time) => !this.isRunning(receiver, time));
      const words = wordsOf(title);
      // A program can have a message of its own with such a name.
      const isOwn = UPKEEP.includes(kind) && (text !== "" || columns.call[index] >= 0);
      return {
        index,
        from: columns.from[index],
        to,
        sent,
        arrives,
        lostAt: took < 0 ? "network" : isDown ? "receiver" : null,
        kind,
        isAnswer,
        title,
        label: words?.label ?? (isAnswer ? `${kind} →` : kind),
        style: words?.style ?? PLAIN_MESSAGE,
        isQuiet:
          (this.words.quiet.includes(kind) || (UPKEEP.includes(kind) && !isOwn)) && !explained.has(index),
        call: columns.call[index],
        cause: columns.cause[index],
      };
    });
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
    return node.isLive(time) ? this.census.styleOf(this.status(node, time)) : DOWN;
  }

  /**
   * @param {Node} node
   * @param {number} time
   */
  isRunning(node, time) {
    return this.styleOf(node, time) !== DOWN && node.finishedAt(time) === undefined;
  }

  /**
   * The status in words; empty: it runs, and has none.
   * @param {Node} node
   * @param {number} time
   */
  describe(node, time) {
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
   * Whether the page has all messages that are sent at a time.
   * @param {number} time
   */
  hasAllMessages(time) {
    const { whole } = this.data.messages;
    return whole === null || (whole[0] <= time && time <= whole[1]);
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
   * The message whose arrival ran the code that sent this one. An answer also follows from its call.
   * @param {Message} message
   */
  causesOf(message) {
    const direct = message.cause > 0 ? [this.messages[message.index - message.cause]] : [];
    if (!message.isAnswer || direct[0]?.call === message.call) return direct;
    const attempts = this.calls.get(message.call) ?? [];
    const call = attempts.findLast(
      (other) => !other.isAnswer && !other.lostAt && other.arrives <= message.sent,
    );
    return call ? [...direct, call] : direct;
  }

  /** @param {Message} message */
  effectsOf(message) {
    return this.effects.get(message) ?? [];
  }

  /**
   * A message with its causes and effects, and theirs.
   * @param {Message} message
   */
  chainOf(message) {
    const chain = new Set([message]);
    for (const next of [this.causesOf, this.effectsOf]) {
      let edge = [message];
      for (let depth = 0; depth < MAX_CHAIN_DEPTH; depth++) {
        edge = [...new Set(edge.flatMap(next, this))].filter((other) => !chain.has(other));
        edge.forEach((other) => chain.add(other));
      }
    }
    return chain;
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
