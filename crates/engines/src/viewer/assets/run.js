// A run: messages, states, lives and events, and the questions that the page asks about them. Times are microseconds.
// Texts of programs are only ever put into the page as text.
import { lensOf } from './words.js';
import { tell } from './story.js';

export class Run {
  constructor(data) {
    Object.assign(this, data);
    this.crowd = this.nodes > 24; // shares, not single nodes, are its story
    // Whole states, so that the state at a moment is a binary search.
    this.snapshots = this.states.map(whole);
    this.lens = lensOf(this);
    const { sent, took, from, to, what, text, call, cause, whats, texts } = data.messages, { quiet } = this.lens;
    let at = 0;
    this.messages = sent.map((gap, i) => {
      at += gap;
      const name = whats[what[i]], reply = name.endsWith(' →'), fn = reply ? name.slice(0, -2) : name;
      const content = texts[text[i]], title = reply ? `${fn} → ${content}` : `${fn}(${content})`;
      const said = this.lens.messages.find(([pattern]) => pattern.test(title));
      const arrives = took[i] < 0 ? null : at + took[i];
      // A node that crashes at the instant of an arrival has received the message.
      const lost = arrives === null || !(this.lives(to[i], arrives) || this.lives(to[i], arrives - 1));
      return { i, sent: at, arrives: arrives ?? at + 20000, lost, from: from[i], to: to[i], fn, reply, content, title,
        call: call[i], cause: cause[i], word: said?.[1] ?? fn, tone: said?.[2] ?? 'other', quiet: quiet.includes(fn) };
    });
    this.calls = new Map();
    this.caused = new Map();
    for (const m of this.messages) {
      if (m.call >= 0) put(this.calls, m.call, m);
      if (!m.quiet) for (const other of this.causes(m)) put(this.caused, other, m);
    }
    this.longest = this.messages.reduce((most, m) => Math.max(most, m.arrives - m.sent), 0);
    this.story = tell(this);
    const instants = [...this.messages.filter(m => !m.quiet).flatMap(m => [m.sent, m.arrives]),
      ...this.events.map(e => Math.round(e.at * 1e6)), ...this.story.map(s => s.t)];
    this.instants = [...new Set(instants)].filter(t => t <= this.end).sort((a, b) => a - b);
  }

  lives(node, t) {
    return this.alive[node - 1].some(([start, end]) => start <= t && (end === null || t < end));
  }

  fault(node, t) { // what ails a live node, such as `pause`
    let name = '';
    for (const e of this.events) {
      const one = e.at * 1e6 <= t && e.event === 'fault' && /^(pause|slow) \{(\d+)\}/.exec(e.fault);
      if (one && +one[2] === node) name = e.over ? '' : one[1] + 'd';
    }
    return name;
  }

  snapshot(node, t) {
    const list = this.snapshots[node - 1], i = after(list, t, s => s.t) - 1;
    return list[i];
  }
  state(node, t) { return this.snapshot(node, t)?.state ?? {}; }
  status(node, t) { return this.state(node, t)[this.lens.status.field]; }

  // When a field got the value that it has.
  since(node, field, t) {
    const list = this.snapshots[node - 1];
    for (let i = after(list, t, s => s.t) - 1; i >= 0; i--) if (field in list[i].change) return list[i].t;
    return 0;
  }

  between(from, to) { // messages under way at some time between the two
    const first = after(this.messages, from - this.longest - 1, m => m.sent);
    const last = after(this.messages, to, m => m.sent), found = [];
    for (let i = first; i < last; i++) if (this.messages[i].arrives >= from) found.push(this.messages[i]);
    return found;
  }

  // Adds the values of an expression to the states of a node.
  addField(node, name, values) {
    const merged = [...this.states[node - 1].map(([t, change]) => [t, { ...change }])];
    for (const [t, value] of values) {
      const same = merged.find(([at]) => at === t);
      if (same) same[1][name] = value; else merged.push([t, { [name]: value }]);
    }
    this.states[node - 1] = merged.sort((a, b) => a[0] - b[0]);
    this.snapshots[node - 1] = whole(this.states[node - 1]);
  }

  // Connections that are open at a moment, one for each pair of nodes.
  open(t) {
    const seen = new Set();
    return this.connections.filter(c => c.opened <= t && (c.closed ?? this.end) > t && !seen.has(c.from + ' ' + c.to) && seen.add(c.from + ' ' + c.to));
  }

  // The message whose arrival ran the code that sent this one. An answer also has its call as a cause.
  causes(m) {
    const direct = m.cause > 0 ? [this.messages[m.i - m.cause]] : [];
    if (!m.reply || direct[0]?.call === m.call) return direct;
    return [...direct, ...(this.calls.get(m.call) ?? []).filter(o => !o.reply && !o.lost && o.arrives <= m.sent).slice(-1)];
  }
  effects(m) { return this.caused.get(m) ?? []; }
  chain(m) { // everything before and after it that hangs together
    const seen = new Map([[m, 0]]);
    const walk = (start, step, sign) => {
      let edge = [start];
      for (let depth = 1; edge.length && depth < 9; depth++) {
        edge = edge.flatMap(o => step(o)).filter(o => !seen.has(o) && seen.set(o, sign * depth));
      }
    };
    walk(m, o => this.causes(o), -1);
    walk(m, o => this.effects(o), 1);
    return seen;
  }
}

function whole(changes) {
  let state = {};
  return changes.map(([t, change]) => {
    state = { ...state, ...change };
    for (const key in change) if (change[key] === null) delete state[key];
    return { t, state, change };
  });
}

const put = (map, key, value) => map.has(key) ? map.get(key).push(value) : map.set(key, [value]);

// Index of the first element later than t.
export function after(list, t, time = x => x) {
  let low = 0, high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (time(list[middle]) <= t) low = middle + 1; else high = middle;
  }
  return low;
}
