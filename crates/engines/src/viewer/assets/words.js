// The words with which a page shows a run. A program gives them in `view.words`; what it leaves out follows from the data.

const LOOKS = { rest: 'rest', wants: 'hot', has: 'main', away: 'away' };
const EPOCH = 946684800; // simulations begin at 2000-01-01

// A pattern such as `vote(*)` or `vote -> true*`, in which * stands for any text.
function pattern(text) {
  const parts = text.replaceAll('->', '→').split('*').map(part => part.replace(/[.+?^${}()|[\]\\]/g, '\\$&'));
  return new RegExp('^' + parts.join('.*') + '$', 's');
}

// Values of a field over the whole run, the most lasting first.
function values(run, field) {
  const found = new Map();
  for (const list of run.snapshots) for (const { state } of list) {
    if (field in state) found.set(String(state[field]), (found.get(String(state[field])) ?? 0) + 1);
  }
  return [...found.keys()];
}

// The field that colours the nodes: `status`, or the first one with two to four values.
function statusField(run) {
  const fields = new Set(run.snapshots.flatMap(list => list.flatMap(({ state }) => Object.keys(state))));
  if (fields.has('status')) return 'status';
  const few = [...fields].filter(field => !run.links.includes(field) && field !== 'parent');
  return few.find(field => { const n = values(run, field).length; return n >= 2 && n <= 4; }) ?? 'status';
}

export function lensOf(run) {
  const words = run.words ?? {}, field = statusField(run), found = values(run, field), looks = {};
  for (const [value, look] of Object.entries(words.looks ?? {})) looks[value] = LOOKS[look] ?? 'rest';
  const order = ['false', 'true'].every(value => found.includes(value)) ? ['false', 'true'] : found;
  const defaults = order.length === 2 ? ['rest', 'main'] : ['rest', 'hot', 'main', 'away'];
  order.forEach((value, i) => { if (!words.looks) looks[value] = defaults[i] ?? 'rest'; });
  const links = run.links.map(name => {
    const counts = run.snapshots.map(list => String(list.at(-1)?.state[name] ?? '').split(' ').filter(Boolean).length);
    const average = counts.reduce((sum, n) => sum + n, 0) / run.nodes;
    return { field: name, name, only: run.ring && average > 1.5 || average > 8 || name === 'predecessor' ? 'selected' : undefined };
  });
  if (run.snapshots.some(list => list.some(({ state }) => 'parent' in state))) links.push({ field: 'parent', name: 'parent' });
  return {
    title: words.title ?? run.name,
    start: words.start ?? `${run.nodes === 1 ? 'One node starts' : run.nodes + ' nodes start'}.`,
    status: { field, looks, names: words.names ?? {} },
    caption: words.caption ?? (run.snapshots.some(list => list.some(({ state }) => 'label' in state)) ? 'label' : undefined),
    timer: words.timer && { field: words.timer, longest: words.patience ?? 1 },
    blocks: words.blocks, sure: words.sure,
    links, ring: Boolean(run.ring),
    layout: words.layout ?? (!run.ring && run.nodes > 8 && run.links.length ? 'graph' : 'circle'),
    story: words.story ?? {},
    messages: (words.messages ?? []).map(([text, word, look]) => [pattern(text), word, LOOKS[look] ?? 'other']),
    quiet: ['free', 'ping', ...words.quiet ?? []],
    hidden: [words.timer, 'id'],
  };
}

// Seconds since the start of the run, for a time of `misc.time`.
export const sinceStart = time => time >= EPOCH ? time - EPOCH : time;
