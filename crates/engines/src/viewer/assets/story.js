// The story of a run: the moments that are worth a sentence. They are faults, restarts, violated checks, and changes of the
// status. The program may have words for them.

const SHARES = [0.1, 0.25, 0.5, 0.75, 0.9, 1];
const FEW_LINES = 20; // so many lines of output are a part of the story

const fill = (text, n, state = {}) => text.replace(/\{(\w+)\}/g, (_, name) => name === 'n' ? n : state[name] ?? '?');
const numbers = text => (text.match(/\{([\d, -]+)\}/)?.[1] ?? '').split(',').map(Number).filter(Boolean);

export function tell(run) {
  const moments = [{ t: 0, kind: 'start', text: run.lens.start }];
  if (run.span?.[0]) moments.push({ t: run.span[0], kind: 'note', text: 'The page leaves out what came before: the run has too many messages.' });
  if (run.span && run.span[1] < run.end) moments.push({ t: run.span[1], kind: 'note', text: 'The page leaves out what comes after: the run has too many messages.' });
  fromEvents(run, moments);
  run.snapshots.forEach((list, i) => fromStates(run, moments, i + 1, list));
  if (run.crowd) shares(run, moments);
  return moments.sort((a, b) => a.t - b.t || (a.kind === 'violated') - (b.kind === 'violated'));
}

function fromEvents(run, moments) {
  const { story } = run.lens, violated = new Set(), times = new Set();
  const isFew = run.events.filter(e => e.event === 'output').length <= FEW_LINES;
  for (const e of run.events) {
    const t = Math.round(e.at * 1e6), node = e.instance;
    if (e.event === 'violated' && !violated.has(e.name)) {
      violated.add(e.name);
      moments.push({ t, kind: 'violated', node, text: `Violated: ${e.name}: ${e.message}` });
    }
    if (e.event === 'thread_died') moments.push({ t, kind: 'violated', node, text: `A thread of node ${node} died: ${e.error.split('\n')[0]}` });
    if (e.event === 'output' && isFew) moments.push({ t, kind: 'output', node, text: `Node ${node} prints: ${e.line}` });
    if (e.event === 'churn' && !run.crowd) moments.push({ t, kind: 'fault', node, text: `Node ${node} ${e.action === 'start' ? 'joins' : 'leaves'}.` });
    if (e.event === 'fault' && !e.over) {
      const [kind] = e.fault.split(' '), nodes = numbers(e.fault), one = nodes.length === 1 ? nodes[0] : undefined;
      const was = one && run.status(one, t - 1), said = story[`${kind} ${was}`] ?? story[kind];
      const plain = one && kind === 'crash' ? `Node {n} crashes${was === undefined ? '' : `. It was ${was}`}.`
        : one && kind === 'pause' ? 'Node {n} is paused: it neither computes nor answers.' : `Fault: ${e.fault}`;
      if (!times.has(e.fault + t)) moments.push({ t, kind: 'fault', node: one, text: fill(said ?? plain, one) });
      times.add(e.fault + t);
    }
  }
}

function fromStates(run, moments, n, list) {
  const { story, status } = run.lens, starts = new Set(run.alive[n - 1].slice(1).map(([start]) => start));
  const told = run.told ??= new Set();
  let before = {}, back = null; // `back`: fields that have been told since its restart
  for (const start of starts) moments.push({ t: start, kind: 'start', node: n, text: fill(story.restart ?? 'Node {n} starts again.', n) });
  for (const { t, state, change } of list) {
    const was = before[status.field], value = change[status.field];
    before = state;
    if (t === 0) continue;
    if (starts.has(t)) { back = new Set(); continue; }
    const say = (kind, text) => moments.push({ t, kind, node: n, text: fill(text, n, state) });
    if (value != null && value !== was && !run.crowd) {
      const text = story[`${was}>${value}`] ?? story[value] ?? `Node {n}: ${status.field} is ${value}.`;
      if (text) say('status', text);
    }
    for (const field in change) {
      if (change[field] === null) continue;
      const once = `${field}=${change[field]}`, again = story[`restart ${field}`];
      if (story[`+${field}`] && !told.has(once)) { told.add(once); say('state', story[`+${field}`]); }
      if (again && back && !back.has(field)) { back.add(field); say('state', again); }
    }
  }
}

// In a crowd, shares are the story.
function shares(run, moments) {
  const { field, looks } = run.lens.status, counts = {}, marks = new Set(SHARES.map(share => Math.max(1, Math.round(share * run.nodes))));
  const changes = run.snapshots.flatMap((list, i) => list.filter(s => s.t > 0 && field in s.change).map(s => ({ t: s.t, n: i + 1, value: s.change[field] })));
  for (let n = 1; n <= run.nodes; n++) { const value = run.status(n, 0); counts[value] = (counts[value] ?? 0) + 1; }
  const told = new Set();
  for (const { t, n, value } of changes.sort((a, b) => a.t - b.t)) {
    if (value === null) continue;
    counts[value] = (counts[value] ?? 0) + 1;
    const key = `${value} ${counts[value]}`;
    if (marks.has(counts[value]) && !told.has(key) && looks[value] !== 'rest') moments.push({ t, kind: 'status', node: n, text: `${counts[value]} of ${run.nodes} nodes: ${value}.` });
    told.add(key);
  }
}
