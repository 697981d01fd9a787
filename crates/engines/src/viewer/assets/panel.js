// The panel at the right: the story; or the chosen node or message; or what the search has found.
import { seconds, span } from './time.js';
import { ask, whatIf, branchList } from './served.js';

export function el(name, attributes = {}, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
    else if (value !== false && value != null) element.setAttribute(key, value === true ? '' : value);
  }
  element.append(...children.flat(9).filter(child => child != null && child !== false)); // strings become text, never markup
  return element;
}

const moment = (page, t, text = seconds(t)) => el('button', { class: 'moment', title: 'Go there', onclick: () => page.seek(t) }, text);
export const command = (page, words) => el('div', { class: 'command' }, el('code', {}, words),
  el('button', { class: 'quiet', title: 'Copy', onclick: e => { navigator.clipboard?.writeText(words); e.target.textContent = 'copied'; } }, 'copy'));

const hidden = run => { const i = run.story.findIndex(s => s.kind === 'violated'); return i > 12 ? i - 7 : 0; };

export function storyPanel(page) {
  const { runs, fork } = page, list = (k, wanted) => el('ol', { class: 'story' }, runs[k].story.map((s, i) => wanted(s.t, i) &&
    el('li', { class: s.kind, 'data-moment': i, 'data-run': k }, el('button', { onclick: () => page.seek(s.t) },
      el('span', { class: 'at' }, (s.t / 1e6).toFixed(2)), el('span', {}, s.text)))));
  const veil = el('label', { class: 'veil' }, el('input', { type: 'checkbox', checked: Boolean(page.veil), onchange: e => page.hide(e.target.checked) }), ' hide what comes');
  const repeat = el('details', {}, el('summary', {}, 'Repeat this run'), runs.map(run => [command(page, run.command), run.faults && [el('p', { class: 'dim' }, `${/--faults (\S+)/.exec(run.command)?.[1] ?? 'Faults'}:`), el('pre', {}, run.faults)]]),
    el('p', { class: 'dim' }, `Recording ${runs[0].hash.slice(0, 12)}…`));
  if (runs.length < 2) return [branchList(page), veil, el('h2', {}, 'What happens'), ...early(runs[0]), list(0, (t, i) => i >= hidden(runs[0])), repeat];
  function early(run) { // before a violation, a long routine is not the story
    const n = hidden(run);
    return n ? [el('details', {}, el('summary', {}, `${n} earlier events`), list(0, (t, i) => i < n))] : [];
  }
  return [branchList(page), el('h2', {}, 'What happens'), list(0, t => t < fork), runs.map((run, k) => [el('h3', { class: 'way' }, run.title), list(k, t => t >= fork)]), repeat];
}

const message = (page, run, m, note) => el('li', {}, el('button', { class: 'line ' + m.tone, onclick: () => page.choose({ message: m, run }) },
  el('span', { class: 'at' }, seconds(m.sent)), el('span', { class: 'who' }, `${m.from} → ${m.to}`), el('span', { class: 'what' }, m.title), note && el('small', {}, note)));

export function nodePanel(page, run, n) {
  const { t } = page, live = run.lives(n, t), state = live ? run.state(n, t) : {}, { lens } = run;
  const fields = Object.keys(state).filter(k => !lens.hidden.includes(k)).sort((a, b) =>
    (b === lens.status.field) - (a === lens.status.field) || a.localeCompare(b));
  const busy = run.between(t, t).filter(m => !m.quiet && !m.lost && m.to === n && m.from !== n);
  const open = [...run.calls.values()].filter(([call]) => !call.quiet && !call.reply && call.from === n && call.sent <= t)
    .filter(call => !call.some(m => m.reply && m.arrives <= t) && t - call[0].sent < 600000).slice(-8);
  const connections = run.connections.filter(c => (c.from === n || c.to === n) && c.opened <= t && (c.closed ?? run.end) > t).slice(-12);
  const lines = run.events.filter(e => e.instance === n && e.at * 1e6 <= t && (e.line || e.error)).slice(-8);
  return [
    el('h2', {}, `Node ${n}`, el('span', { class: 'chip ' + (live ? lens.status.looks[state[lens.status.field]] : 'gone') }, live ? lens.status.names?.[state[lens.status.field]] ?? state[lens.status.field] ?? 'runs' : 'down')),
    live ? el('table', {}, fields.map(field => {
      const since = run.since(n, field, t), fresh = t - since < 3 * page.time.hop && since > 0;
      return el('tr', { class: fresh && 'fresh' }, el('th', {}, field), el('td', {}, String(state[field]) || '–'),
        el('td', {}, moment(page, since, since ? 'since ' + (since / 1e6).toFixed(2) : 'from the start')));
    })) : el('p', { class: 'dim' }, 'It is down, and hears nothing.'),
    el('h3', {}, 'Calls in flight'),
    open.length ? el('ul', { class: 'lines' }, open.map(([m]) => message(page, run, m, 'for ' + span(t - m.sent)))) : el('p', { class: 'dim' }, 'None.'),
    busy.length > 0 && [el('h3', {}, 'On their way to it'), el('ul', { class: 'lines' }, busy.map(m => message(page, run, m, 'arrives in ' + span(m.arrives - t))))],
    lines.length > 0 && [el('h3', {}, 'Log'), el('ul', { class: 'lines log' }, lines.map(e => el('li', {}, moment(page, e.at * 1e6), ' ', e.line ?? e.error)))],
    connections.length > 0 && [el('h3', {}, 'Connections'), el('ul', { class: 'lines' }, connections.map(c => el('li', { class: 'line' },
      el('span', { class: 'at' }, seconds(c.opened)), el('span', { class: 'who' }, `${c.from} → ${c.to}`), el('span', { class: 'what' }, `${c.bytes[0]} bytes there, ${c.bytes[1]} back`))))],
    ask(page, run, n), whatIf(page, run, [`crash node ${n} for 3s`, `partition {${n}} from rest for 3s`, `pause {${n}} for 3s`], { node: n }),
  ];
}

export function messagePanel(page, run, m) {
  const answer = (run.calls.get(m.call) ?? []).find(o => o.reply !== m.reply), causes = run.causes(m), effects = run.effects(m);
  const list = (items, none) => items.length ? el('ul', { class: 'lines' }, items.slice(0, 8).map(o => message(page, run, o)),
    items.length > 8 && el('li', { class: 'dim' }, `and ${items.length - 8} more`)) : el('p', { class: 'dim' }, none);
  return [
    el('h2', {}, m.reply ? 'Answer' : 'Call', el('span', { class: 'chip ' + m.tone }, m.word)),
    el('p', { class: 'route' }, `node ${m.from} → node ${m.to}`),
    el('pre', {}, m.title),
    el('table', {}, el('tr', {}, el('th', {}, 'sent'), el('td', {}, moment(page, m.sent))),
      m.lost ? el('tr', {}, el('th', {}, 'lost'), el('td', {}, run.lives(m.to, m.arrives) ? 'on its way' : `node ${m.to} is down`))
        : el('tr', {}, el('th', {}, 'arrives'), el('td', {}, moment(page, m.arrives), ` after ${span(m.arrives - m.sent)}`)),
      answer && el('tr', {}, el('th', {}, m.reply ? 'call' : 'answer'), el('td', {}, el('button', { class: 'moment', onclick: () => page.choose({ message: answer, run }) }, answer.reply ? '→ ' + answer.content : answer.title),
        ` ${span(Math.abs((m.reply ? m : answer).arrives - (m.reply ? answer : m).sent))} in all`))),
    el('h3', {}, 'Because of'), list(causes, m.cause < 0 ? 'A message that this page does not show.' : `A timer of node ${m.from}, or its start.`),
    el('h3', {}, 'It caused'), list(effects, m.lost ? 'Nothing: it was lost.' : 'No message.'),
    whatIf(page, run, [`drop from {${m.from}} to {${m.to}} for 2us`, `delay 1s from {${m.from}} to {${m.to}} for 2us`], { at: Math.max(m.sent - 1, 0) }),
  ];
}

export function search(run, words) { // in messages, lines, and states, as `role=leader`
  const wanted = words.toLowerCase(), hits = [];
  for (const m of run.messages) if (!m.quiet && (m.title + ' ' + m.word).toLowerCase().includes(wanted)) hits.push({ t: m.sent, message: m, text: m.title });
  for (const e of run.events) {
    const text = e.line ?? e.error ?? e.message ?? e.fault ?? '';
    if (text.toLowerCase().includes(wanted)) hits.push({ t: Math.round(e.at * 1e6), node: e.instance, text });
  }
  run.snapshots.forEach((list, i) => list.forEach(({ t, change }) => {
    for (const key in change) if (!run.lens.hidden.includes(key) && `${key}=${change[key]}`.toLowerCase().includes(wanted)) hits.push({ t, node: i + 1, text: `${key}=${change[key]}` });
  }));
  return hits.sort((a, b) => a.t - b.t);
}

export function searchPanel(page, run, words) {
  const { hits } = page;
  return [el('h2', {}, `“${words}”`, el('span', { class: 'dim' }, ` ${hits.length} found`)),
    el('p', { class: 'dim' }, 'Enter goes to the next one. Also finds states, such as role=leader.'),
    el('ul', { class: 'lines' }, hits.slice(0, 200).map(hit => el('li', {}, el('button', { class: 'line ' + (hit.message?.tone ?? ''), onclick: () => page.show(hit) },
      el('span', { class: 'at' }, seconds(hit.t)), el('span', { class: 'who' }, hit.message ? `${hit.message.from} → ${hit.message.to}` : hit.node ? 'node ' + hit.node : ''), el('span', { class: 'what' }, hit.text)))))];
}
