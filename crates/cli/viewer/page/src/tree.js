// Where some messages went: those of one chain, or those that a search has found. The first arrival at each node is an edge
// of their tree, and later ones are duplicates. A broadcast can have 100,000 messages, so nothing here sorts them.

/** @import { Message } from "#messages" */
/** @import { Run } from "#run" */

/** @param {Message} message */
const handledAt = (message) => message.handled ?? Infinity;

export class Tree {
  /**
   * @param {Run} run
   * @param {Message[]} messages In the order of sending.
   * @param {number | null} chain null: they are the results of a search.
   */
  constructor(run, messages, chain) {
    this.run = run;
    this.chain = chain;
    /** `splay.urpc` acknowledges many answers at once, so those messages belong to no lookup. */
    this.messages = messages.filter((message) => !message.isQuiet || message.kind !== "free");
    this.found = chain === null ? new Set(messages) : null;
    /** It follows one value. Announcements and other messages about that value reach nobody. */
    this.isOfValue = chain === null || messages.some((message) => message.carriesValue);
    const carriers = this.messages.filter((message) => this.carries(message));
    this.start = this.messages[0]?.sent ?? 0;

    /** @type {(Message | undefined)[]} By node. */
    this.firsts = new Array(run.size + 1);
    for (const message of carriers) {
      const first = this.firsts[message.to];
      if (handledAt(message) < (first ? handledAt(first) : Infinity)) this.firsts[message.to] = message;
    }
    /** @type {Set<number>} The nodes that send before anything has reached them. */
    this.origins = new Set();
    for (const { from, sent } of carriers) {
      const first = this.firsts[from];
      if (first && first.from !== from && handledAt(first) <= sent) continue;
      this.origins.add(from);
      this.firsts[from] = undefined;
    }
    this.arrivals = this.firsts
      .filter((first) => first !== undefined)
      .sort((a, b) => handledAt(a) - handledAt(b) || a.packet - b.packet);
    this.duplicates = this.findDuplicates(carriers);
    this.lost = this.messages.filter((message) => message.lostAt);
    this.timeouts = this.messages.filter((message) => message.hasTimedOut);
    const missed = this.lost.filter((message) => this.carries(message) && !this.reaches(message.to));
    /** The nodes that it was sent to in vain. */
    this.missed = new Set(missed.map((message) => message.to));
    /** @type {Map<Message, number>} */
    this.hops = new Map();
    /** @type {number[] | null} */
    this.knownNodes = null;
  }

  /**
   * @param {Run} run
   * @param {Message} message
   */
  static of(run, message) {
    const { chain } = message;
    return new Tree(
      run,
      chain < 0 ? [message] : run.messages.filter((other) => other.chain === chain),
      chain,
    );
  }

  /** @param {Message} message */
  has(message) {
    if (this.found) return this.found.has(message);
    return message.chain === this.chain && this.run.byPacket.get(message.packet) === message;
  }

  /** @param {Message} message */
  carries(message) {
    if (this.chain === null) return true;
    return this.isOfValue ? message.carriesValue : !message.isAnswer;
  }

  /** @param {number} node */
  reaches(node) {
    return this.origins.has(node) || this.firsts[node] !== undefined;
  }

  /**
   * Without a value, only a message that equals an earlier one to that node is a duplicate.
   * @param {Message[]} carriers
   */
  findDuplicates(carriers) {
    const delivered = carriers.filter((message) => message.handled !== null);
    if (this.isOfValue) return delivered.filter((message) => this.firsts[message.to] !== message);
    const seen = new Set();
    return delivered.filter(({ to, title }) => seen.size === seen.add(`${to} ${title}`).size);
  }

  /** Its origins, the nodes that it reached in that order, and then the others that it involves. */
  get nodes() {
    if (this.knownNodes) return this.knownNodes;
    const nodes = new Set([...this.origins, ...this.arrivals.map((message) => message.to)]);
    for (const { from, to } of this.messages) {
      if (!this.reaches(from)) nodes.add(from);
      if (!this.reaches(to)) nodes.add(to);
    }
    this.knownNodes = [...nodes];
    return this.knownNodes;
  }

  /** All nodes that it never reached, the missed ones first. */
  unreached() {
    const nodes = [...this.missed];
    for (let node = 1; node <= this.run.size; node++) {
      if (!this.reaches(node) && !this.missed.has(node)) nodes.push(node);
    }
    return nodes;
  }

  /** @param {Message} message */
  parentOf(message) {
    const parent = this.run.byPacket.get(message.parent);
    if (parent && this.has(parent)) return parent;
    const first = this.firsts[message.from];
    return first && first.packet < message.packet && handledAt(first) <= message.sent ? first : undefined;
  }

  /**
   * The messages from an origin to this one.
   * @param {Message} message
   */
  pathTo(message) {
    const path = [];
    for (let step = /** @type {Message | undefined} */ (message); step; step = this.parentOf(step))
      path.push(step);
    return path.reverse();
  }

  /**
   * Counts from 1. A retry, or the call after a timeout, is another attempt at the same hop. A lookup that turns back to an
   * earlier node goes on from that node's hop.
   * @param {Message} message
   */
  hopOf(message) {
    const path = [];
    let step = /** @type {Message | undefined} */ (message);
    for (; step && !this.hops.has(step); step = this.parentOf(step)) path.push(step);
    let hop = (step && this.hops.get(step)) ?? 0;
    for (const next of path.reverse()) {
      const isAttempt = next.link === "retry" || next.link === "timeout";
      const first = this.firsts[next.to];
      const turnsBack =
        !this.isOfValue && first && first.packet < next.packet && handledAt(first) <= next.sent;
      if (turnsBack && this.carries(next)) hop = this.hopOf(first);
      else if (this.carries(next) && (hop === 0 || !isAttempt)) hop += 1;
      this.hops.set(next, hop);
    }
    return hop;
  }
}
