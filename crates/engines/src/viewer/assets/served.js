// What needs the run itself: questions to its nodes, and other ways that it could have gone. `splay replay RUN --page` answers
// them. A page without it shows the commands instead.
import { el, command } from './panel.js';
import { seconds } from './time.js';

async function post(path, body) {
  const response = await fetch(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

const shownBranch = () => +new URLSearchParams(location.search).get('branch') || 0;
const branchOf = (page, run) => run === page.run ? 0 : shownBranch();
const failure = error => el('pre', { class: 'failed' }, error.message);

export function ask(page, run, n) {
  const at = Math.ceil(page.t) + 1, answer = el('div', { 'aria-live': 'polite' });
  const input = el('input', { placeholder: 'a Lua expression, or :threads', 'aria-label': `Ask node ${n}`, value: page.asked ?? '' });
  const all = el('input', { type: 'checkbox', checked: Boolean(page.askAll) });
  const reply = async () => {
    const code = page.asked = input.value.trim();
    page.askAll = all.checked;
    if (!code) return answer.replaceChildren();
    if (!run.served) {
      return answer.replaceChildren(el('p', { class: 'dim' }, 'This file has no program in it. To ask it, record the run and open its page:'),
        command(page, `${run.command.replace(/ -- |$/, ' --record run.rec$&')}`), command(page, 'splay replay run.rec --page'));
    }
    answer.replaceChildren(el('p', { class: 'dim' }, 'asks …'));
    const instances = page.askAll ? run.states.map((_, i) => i + 1).filter(i => run.lives(i, page.t)) : [n];
    try {
      const answers = await post('ask', { branch: branchOf(page, run), at, code, instances });
      answer.replaceChildren(...answers.map(({ instance, text }) => el('pre', {}, page.askAll ? `${instance}: ` : '', text || 'nothing')));
    } catch (error) { answer.replaceChildren(failure(error)); }
  };
  const watch = async () => { // the expression becomes a field of the node's state
    const code = input.value.trim();
    if (!code || code.startsWith(':')) return;
    try {
      run.addField(n, code, await post('watch', { branch: branchOf(page, run), code, instances: [n] }));
      page.kind = null; page.panel(); page.draw();
    } catch (error) { answer.replaceChildren(failure(error)); }
  };
  input.addEventListener('keydown', e => { if (e.key === 'Enter') reply(); });
  const fill = words => el('button', { class: 'quiet', onclick: () => { input.value = words; reply(); } }, words);
  return el('details', { open: Boolean(page.asked) || run.served }, el('summary', {}, `Ask node ${n} at ${seconds(page.t)}`), input,
    el('div', { class: 'asks' }, el('button', { onclick: reply }, 'Ask'), run.served && el('button', { class: 'quiet', title: 'Shows its value over the whole run', onclick: watch }, 'Watch'),
      [':threads', ':timers', ':sockets'].map(fill), el('label', { class: 'dim' }, all, ' all')), answer);
}

// Other ways: each is a line of a fault script.
export function whatIf(page, run, faults, { node, at = Math.floor(page.t) }) {
  const status = el('div', { 'aria-live': 'polite' }), line = fault => `at ${at}us ${fault}`;
  const go = async fault => {
    status.replaceChildren(el('p', { class: 'dim' }, 'runs …'));
    try {
      const branch = await post('branch', { branch: branchOf(page, run), faults: line(fault), title: `What if: ${fault} at ${seconds(at)}?` });
      page.write();
      location.href = `?branch=${branch}${location.hash}`;
    } catch (error) { status.replaceChildren(failure(error)); }
  };
  const own = el('input', { placeholder: 'any other fault, such as loss 20%', 'aria-label': 'Another fault' });
  own.addEventListener('keydown', e => { if (e.key === 'Enter' && own.value.trim()) go(own.value.trim()); });
  const call = node && el('input', { placeholder: 'a function to call, such as leave()', 'aria-label': `Call on node ${node}` });
  call?.addEventListener('keydown', e => { if (e.key === 'Enter' && call.value.trim()) go(`call \`${call.value.trim()}\` on {${node}}`); });
  return el('details', { open: run.served }, el('summary', {}, 'What if …'),
    el('p', { class: 'dim' }, run.served ? 'The run repeats exactly up to here, and goes another way from here on.' : 'The run repeats exactly up to here. One of these lines in a fault script (--faults) sends it another way:'),
    run.served ? [el('div', { class: 'ways' }, faults.map(fault => el('button', { class: 'quiet', onclick: () => go(fault) }, fault))), call, own, status]
      : faults.map(fault => command(page, line(fault))));
}

// The branches that have been made, and the script of the one that is shown.
export function branchList(page) {
  const titles = JSON.parse(document.querySelector('#branches')?.textContent || '[]'), shown = shownBranch();
  if (!titles.length) return null;
  const run = page.runs[1], save = run && el('a', { class: 'moment', download: `${run.name}-branch-${shown}.faults`, href: URL.createObjectURL(new Blob([run.faults])) }, 'save its fault script');
  return el('div', { class: 'branches' }, el('h3', {}, 'Other ways'),
    el('ul', { class: 'lines' }, [['As it was', 0], ...titles.map((title, i) => [title, i + 1])].map(([title, i]) =>
      el('li', {}, el('a', { class: 'moment', href: `?branch=${i}${location.hash}`, 'aria-current': i === shown && 'page' }, title)))), save);
}

// The server ends when no page reads this.
export async function stayAlive(run) {
  if (!run.served) return;
  try {
    const reader = (await fetch('live')).body.getReader();
    while (!(await reader.read()).done);
  } catch { /* the server has ended */ }
  document.body.classList.add('alone');
}
