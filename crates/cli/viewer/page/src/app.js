// The state of the page: its runs, its clock and the selection. The views draw it, and call its actions.

/** @import { PageData } from "#data" */
/** @import { Message } from "#messages" */
/** @import { ListState } from "#lists" */
/** @import { Search } from "#search" */
import { SECOND } from "#format";
import { Player } from "#player";
import { MAX_LABELLED_NODES, MAX_NAMED_NODES, Run, divergence } from "#run";
import { search } from "#search";
import { summarize } from "#summary";
import { TimeAxis } from "#time-axis";
import { Tree } from "#tree";

/** @typedef {{run: Run, node?: number, message?: Message}} Selection */

/** Typical messages that keep their width before and after an event. */
const AROUND_EVENT = { before: 1.5, after: 5.5 };

/** A run with more of its time around events has no quiet time worth folding. */
const MAX_UNFOLDED_FRACTION = 0.4;

/** Beside an explanation, the folds have at most this fraction of its width. */
const FOLDS_OF_EXPLANATION = 0.2;

/** A tree with more messages is fitted into the diagram only up to its last new node. */
const MAX_FITTED_MESSAGES = 200;

/** The first width of the diagram's window, in typical messages. */
const WINDOW_UNITS = { labelled: 34, named: 60, counted: 90 };

export class App {
  /** @param {PageData} data */
  constructor(data) {
    this.run = new Run(data.runs[0]);
    // A status has one colour in all runs.
    const looks = Object.fromEntries(this.run.census.styles);
    const others = data.runs.slice(1).map((run) => new Run({ ...run, words: { ...run.words, looks } }));
    this.runs = [this.run, ...others];
    this.runs.forEach((run) => run.colourKinds(this.run));
    this.branches = data.branches;
    this.summaries = new Map(this.runs.map((run) => [run, summarize(run)]));
    /** From here on the second run differs from the first; null: there is one run. */
    this.divergence = this.runs.length > 1 ? divergence(this.runs[0], this.runs[1]) : null;
    /** @type {Selection} */
    this.selection = { run: this.run };
    /** @type {Search | null} */
    this.search = null;
    /** @type {Tree | null} Of the selected message, or else of the search. */
    this.tree = null;
    /** @type {Map<string, ListState>} The lists of the panel, by their titles. */
    this.lists = new Map();
    /** For a served page: what its last request for messages is doing, and the searches that the server has completed. */
    this.fetchStatus = "";
    this.completeSearches = new Set();
    /** The message that the URL names, while the page lacks it; 0: none. */
    this.missingPacket = 0;
    this.isFutureHidden = false;
    this.isFolded = true;
    this.isExplaining = Boolean(this.run.data.explanation?.lines.length);
    /** @type {Set<Message> | Tree | null} The messages that stand out; null: all are alike. */
    this.focus = null;
    /** @type {(() => void)[]} */
    this.listeners = [];
    const stops = this.run.size <= MAX_LABELLED_NODES ? [...this.summaries.values()].flat() : [];
    this.player = new Player(
      this.makeAxis(),
      this.windowUnits(),
      stops.sort((a, b) => a.at - b.at),
    );
    /** @type {number[] | null} */
    this.knownInstants = null;
  }

  get time() {
    return this.player.time;
  }

  /** @param {Run} run */
  summaryOf(run) {
    return this.summaries.get(run) ?? [];
  }

  /** The lines of the explanation, while the page shows it. */
  get explanationLines() {
    return (this.isExplaining && this.run.data.explanation?.lines) || [];
  }

  /** Their messages. */
  get explained() {
    return this.explanationLines.flatMap((line) =>
      line.messages.flatMap((packet) => this.run.byPacket.get(packet) ?? []),
    );
  }

  /**
   * The tree that the views of a run show.
   * @param {Run} run
   */
  focusedTree(run) {
    return this.focus === this.tree && this.tree?.run === run ? this.tree : null;
  }

  /** The times at which anything happens. */
  get instants() {
    this.knownInstants ??= this.findInstants();
    return this.knownInstants;
  }

  findInstants() {
    const { messages, data } = this.run;
    const ofMessages = messages
      .filter((message) => !message.isQuiet)
      .flatMap(({ sent, arrives }) => [sent, arrives]);
    const others = [...this.summaryOf(this.run), ...data.lines].map((event) => event.at);
    return [...new Set([...ofMessages, ...others])].sort((a, b) => a - b);
  }

  /** Time keeps its width around the lines of an explanation, or else around the events of the summary. */
  makeAxis(isFolded = this.isFolded) {
    const { latency, size, data } = this.run;
    const end = Math.max(...this.runs.map((run) => run.end));
    const even = new TimeAxis(end, latency, null);
    if (!isFolded) return even;
    /** @type {(before: number, after: number) => (at: number) => [number, number]} */
    const around = (before, after) => (at) => [at - before * latency, at + after * latency];
    if (this.isExplaining) {
      const lines = this.explanationLines;
      const sent = this.explained.map((message) => message.sent);
      const times = [...sent, ...[...lines, ...data.violations].map((event) => event.at)];
      return new TimeAxis(end, latency, times.map(around(1, 1))).narrowFolds(FOLDS_OF_EXPLANATION);
    }
    if (size > MAX_NAMED_NODES) return even;
    // A start has sentences even if nothing happens there.
    const first = this.run.messages.find((message) => !message.isQuiet)?.sent ?? end;
    const isBusy = first < AROUND_EVENT.after * latency;
    const times = [...this.summaries.values()].flat().flatMap(({ at }) => (at > 0 || isBusy ? [at] : []));
    // Only a program that describes its messages has told which events matter.
    const undescribed = this.run.words.messages.length > 0 ? [] : this.runs.flatMap((run) => run.messages);
    undescribed.filter((message) => !message.isQuiet).forEach((message) => times.push(message.sent));
    const folded = new TimeAxis(end, latency, times.map(around(AROUND_EVENT.before, AROUND_EVENT.after)));
    return folded.unfoldedFraction > MAX_UNFOLDED_FRACTION ? even : folded;
  }

  windowUnits() {
    if (this.isExplaining && this.isFolded) return Infinity;
    const { size } = this.run;
    if (size <= MAX_LABELLED_NODES) return WINDOW_UNITS.labelled;
    return size <= MAX_NAMED_NODES ? WINDOW_UNITS.named : WINDOW_UNITS.counted;
  }

  /**
   * Makes a change, and has the views draw it.
   * @param {() => void} change
   */
  update(change = () => {}) {
    change();
    const { node, message } = this.selection;
    const { explained } = this;
    const showsTree = message ? !explained.includes(message) : node === undefined && this.tree !== null;
    if (showsTree) this.focus = this.tree;
    else this.focus = this.isExplaining ? new Set(explained) : null;
    this.listeners.forEach((listener) => listener());
  }

  /**
   * @param {number} time
   * @param {boolean} keepsWindow
   */
  seek(time, keepsWindow = false) {
    this.update(() => this.player.seek(time, keepsWindow));
  }

  /** @param {Selection} selection */
  setSelection(selection) {
    const { run, message } = selection;
    const before = this.tree;
    this.selection = selection;
    this.missingPacket = 0;
    if (!message) this.tree = this.search?.tree ?? null;
    else if (before?.run !== run || before.chain !== message.chain || message.chain < 0)
      this.tree = Tree.of(run, message);
    // Within one tree, the lists stay as the user has opened them.
    if (this.tree !== before || !message) this.lists.clear();
    for (const title of ["Its answer", "Because of", "It caused", "Path to this message"])
      this.lists.delete(title);
  }

  /** Makes the diagram of a large run show the whole tree. */
  fitTree() {
    const { tree } = this;
    if (!tree || tree.run.size <= MAX_LABELLED_NODES || this.selection.node !== undefined) return;
    const { message } = this.selection;
    if (message && this.explained.includes(message)) return;
    const shown = tree.messages.length > MAX_FITTED_MESSAGES ? tree.arrivals : tree.messages;
    let end = message?.arrives ?? 0;
    for (const { arrives, handled, hasTimedOut, awaitedUntil } of shown) {
      end = Math.max(end, handled ?? arrives, (hasTimedOut && awaitedUntil) || 0);
    }
    this.player.show(tree.start, end);
  }

  /** Redraws after a server has sent more messages. */
  takeNewMessages() {
    this.update(() => {
      const { run } = this.selection;
      const size = this.tree?.messages.length;
      const message = this.selection.message ?? run.byPacket.get(this.missingPacket);
      this.knownInstants = null;
      if (this.search) this.search = { ...search(this.run, this.search.words), current: this.search.current };
      if (message) this.selection = { run, message };
      if (message) this.missingPacket = 0;
      this.tree = message ? Tree.of(run, message) : (this.search?.tree ?? null);
      if (this.tree?.messages.length !== size) this.fitTree();
    });
  }

  /**
   * A message is shown in flight.
   * @param {Selection} selection
   * @param {number} [time]
   */
  select(selection, time) {
    const { message } = selection;
    const isElsewhere =
      message && !this.player.isPlaying && (this.time < message.sent || this.time > message.arrives);
    this.update(() => {
      const before = this.tree;
      this.setSelection(selection);
      if (this.tree !== before) this.fitTree();
      if (time !== undefined) this.player.seek(time);
      else if (isElsewhere) this.player.seek((message.sent + message.arrives) / 2);
    });
  }

  /** @param {{isFolded?: boolean, isExplaining?: boolean}} mode */
  setMode(mode) {
    this.update(() => {
      Object.assign(this, mode);
      this.player.setAxis(this.makeAxis(), this.windowUnits());
    });
  }

  /** @param {string} words Empty: the search ends. */
  find(words) {
    this.update(() => {
      this.search = words === "" ? null : search(this.run, words);
      this.setSelection({ run: this.run });
      this.fitTree();
    });
  }

  /** @param {number} index */
  showHit(index) {
    if (!this.search) return;
    const { at, node, message } = this.search.hits[index];
    this.search.current = index;
    this.select({ run: this.run, node, message }, at);
  }

  /** At first, that is the node that the search names, or the next hit in time. */
  showNextHit() {
    const { hits, current } = this.search ?? { hits: [], current: -1 };
    if (hits.length === 0) return;
    const first = hits.findIndex(({ at }) => at === undefined || at >= this.time);
    this.showHit(current < 0 ? Math.max(first, 0) : (current + 1) % hits.length);
  }

  /** The time and the selection, for the URL. */
  get fragment() {
    const { run, node, message } = this.selection;
    const parts = [`t=${(this.time / SECOND).toFixed(6)}`];
    if (node) parts.push(`node=${node}`);
    if (message) parts.push(`message=${message.packet}`);
    if (run !== this.run) parts.push("branch=1");
    return `#${parts.join("&")}`;
  }

  /**
   * Without a time, a run with a violation opens at it.
   * @param {string} fragment
   */
  open(fragment) {
    const wanted = new URLSearchParams(fragment.slice(1));
    const run = (wanted.has("branch") && this.runs[1]) || this.run;
    const node = Number(wanted.get("node"));
    const packet = Math.max(0, Math.floor(Number(wanted.get("message")))) || 0;
    const message = run.byPacket.get(packet);
    const first =
      this.run.data.violations[0]?.at ?? this.explanationLines.at(-1)?.at ?? run.data.period?.[0] ?? 0;
    const time = wanted.has("t") ? Math.round(Number(wanted.get("t")) * SECOND) || 0 : first;
    const isNode = Number.isInteger(node) && node >= 1 && node <= run.size;
    this.select({ run, message, node: isNode && !message ? node : undefined }, time);
    if (!message && packet > 0) this.update(() => (this.missingPacket = packet));
  }
}
