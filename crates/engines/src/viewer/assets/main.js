// The page: one clock, one choice, and the views that draw them.
import { Run, after } from './run.js';
import { Time, seconds } from './time.js';
import { Overlay } from './overlay.js';
import { Diagram, Strip, colours } from './diagram.js';
import { CrowdOverlay, Densities } from './crowd.js';
import { el, storyPanel, nodePanel, messagePanel, searchPanel, search } from './panel.js';
import { stayAlive } from './served.js';

const $ = selector => document.querySelector(selector);

class Page {
  constructor(runs) {
    this.runs = runs;
    this.run = runs[0];
    this.t = 0; this.left = 0; this.chosen = {}; this.speed = 1; this.playing = false;
    this.fork = runs.length > 1 ? differ(...runs) : 0;
    this.time = new Time(runs, runs[0].crowd);
    this.colour = colours(document.body);
    const { lens, nodes } = this.run, many = this.run.crowd;
    $('main').className = many ? 'many' : runs.length > 1 ? 'two' : 'few';
    $('h1').textContent = lens.title;
    $('.about').textContent = `${nodes} nodes · ${this.run.command}`;
    $('.about').title = this.run.command;
    const [Picture, Lines] = nodes > 300 ? [CrowdOverlay, Densities] : [Overlay, Diagram];
    this.views = runs.map((run, i) => {
      const overlay = new Picture(run, this, run.title), caption = el('p', { class: 'caption-line', 'aria-live': 'polite' });
      $('.stage').append(el('div', { class: 'scene' }, run.title && el('h2', {}, run.title), caption, overlay.element));
      overlay.place();
      return { run, overlay, caption, diagram: new Lines(run, this, rows(run, overlay)) };
    });
    this.strip = new Strip(this.run, this);
    $('.history').append(this.strip.element, ...this.views.map(v => v.diagram.element));
    const height = runs.length > 1 ? 140 : Math.min(310, Math.max(190, nodes * 11.5 + 28));
    document.documentElement.style.setProperty('--rows', height + 'px');
    $('.legend').append(...Object.entries(lens.status.looks).filter(([, look]) => look !== 'away').map(([name, look]) => el('span', {}, el('i', { style: `background: var(--${look})${look === 'rest' || look === 'away' ? '; height: 2px; vertical-align: .25rem' : ''}` }), lens.status.names?.[name] ?? name)),
      el('span', {}, el('b', { class: 'call' }), 'call'), el('span', {}, el('b'), 'answer'));
    this.fit();
    this.controls();
    this.read();
    new ResizeObserver(() => { this.fit(true); this.draw(); }).observe($('.history'));
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => { this.colour = colours(document.body); this.draw(); });
    addEventListener('beforeprint', () => { this.colour = colours(document.body); this.draw(true); });
    addEventListener('afterprint', () => { this.colour = colours(document.body); this.draw(); });
    addEventListener('hashchange', () => this.read());
  }

  fit(keep) { // how many units the diagram shows
    const width = this.views[0].diagram.element.clientWidth - 52;
    if (width < 50) return;
    if (!keep || !this.scale) {
      const units = this.run.nodes <= 8 ? 34 : !this.run.crowd ? 60 : Math.min(this.time.width, 90);
      this.scale = width / Math.min(units, this.time.width);
    }
    this.view = width / this.scale;
  }

  // The clock.
  seek(t, stay) {
    this.t = Math.max(0, Math.min(this.time.end, t));
    const x = this.time.x(this.t) - this.left;
    if (!stay && (x < 0.08 * this.view || x > 0.92 * this.view)) this.left = this.time.x(this.t) - 0.3 * this.view;
    this.left = Math.max(-0.5, Math.min(this.left, this.time.width - 0.85 * this.view));
    this.held = null;
    this.draw();
    this.panel();
    this.write();
  }
  play(on = !this.playing) {
    if (on && this.t >= this.time.end) this.t = 0;
    this.playing = on;
    $('#play').textContent = on ? 'Pause' : 'Play';
    if (!on) { this.panel(); return this.write(); }
    let last = performance.now(), drawn = 0;
    const tick = now => {
      if (!this.playing) return;
      const passed = Math.min(0.1, (now - last) / 1000);
      last = now;
      if (this.held > now) return requestAnimationFrame(tick);
      const x = this.time.x(this.t), t = Math.min(this.time.end, this.time.t(x + passed * this.pace()));
      const next = this.runs.map(({ story }) => story[after(story, this.t, s => s.t)]).filter(Boolean).sort((a, b) => a.t - b.t)[0];
      if (this.run.nodes <= 8 && next && next.t <= t) { // time to read
        this.t = next.t + 1;
        this.held = now + Math.min(2600, 400 + 22 * next.text.length) / Math.max(1, this.speed);
      } else this.t = t;
      const at = this.time.x(this.t) - this.left;
      if (at > 0.62 * this.view && this.left + this.view < this.time.width + 0.1 * this.view) this.left += at - 0.62 * this.view;
      if (at < 0) this.left = this.time.x(this.t) - 1;
      this.draw();
      if (now - drawn > 250) { drawn = now; this.panel(true); }
      if (this.t >= this.time.end) return this.play(false);
      requestAnimationFrame(tick);
    };
    requestAnimationFrame(tick);
  }
  // Units in a second: a message takes two thirds of one, unless the whole run would take over 75 s.
  pace() { return Math.max(this.time.piece(this.t).folded ? 4 : 1.5, this.time.width / 75) * this.speed; }
  step(direction, list = this.run.instants, time = t => t) {
    this.play(false);
    const i = direction > 0 ? after(list, this.t, time) : after(list, this.t - 1, time) - 1;
    if (list[i] !== undefined) this.seek(time(list[i]));
  }
  pan(units) { this.left = Math.max(-0.5, Math.min(this.left + units, this.time.width - 0.5 * this.view)); this.draw(); }
  zoom(factor, at = (this.time.x(this.t) - this.left) * this.scale) {
    const x = this.left + at / this.scale, least = this.view * this.scale / this.time.width;
    this.scale = Math.max(Math.min(least, 30), Math.min(200, this.scale * factor));
    this.fit(true);
    this.left = x - at / this.scale;
    this.pan(0);
  }
  fold(on) {
    this.time = new Time(this.runs, !on);
    $('#fold').setAttribute('aria-pressed', on);
    this.fit();
    this.seek(this.t);
  }

  // The choice: a node or a message, with everything that hangs together with it.
  choose(what) {
    this.chosen = what;
    this.chain = what.message ? what.run.chain(what.message) : null;
    const m = what.message;
    if (m && !this.playing && (this.t < m.sent || this.t > m.arrives)) return this.seek((m.sent + m.arrives) / 2);
    this.draw();
    this.panel();
    this.write();
  }
  show(hit) {
    this.chosen = hit.message ? { message: hit.message, run: this.run } : { node: hit.node, run: this.run };
    this.chain = hit.message ? this.run.chain(hit.message) : null;
    this.seek(hit.t + 1);
  }

  draw(print) {
    const { t, run } = this;
    for (const view of this.views) {
      view.overlay.draw(t);
      view.diagram.draw(t, print);
      const { story } = view.run, now = story[after(story, t, s => s.t) - 1];
      if (now && view.caption.textContent !== now.text) view.caption.textContent = now.text;
    }
    this.strip.draw(t, print);
    $('#clock').textContent = seconds(t);
    const pace = this.time.rate(t) * this.pace() / 1e6;
    $('#pace').textContent = pace > 0.8 && pace < 1.25 ? 'real time' : pace < 1 ? `${(1 / pace).toFixed(pace > 0.3 ? 1 : 0)}× slower` : `${pace.toFixed(1)}× faster`;
    const now = this.runs.map(({ story }) => after(story, t, s => s.t) - 1);
    if (String(this.now) !== String(now)) {
      this.now = now;
      for (const li of document.querySelectorAll('[data-moment]')) {
        const i = +li.dataset.moment, k = +li.dataset.run;
        li.classList.toggle('now', i === now[k]); li.classList.toggle('later', i > now[k]);
        if (i === now[k]) li.scrollIntoView({ block: 'nearest' });
      }
    }
  }

  panel(quick) {
    const { chosen, run } = this, panel = $('.panel'), words = $('#search').value.trim();
    if (quick && !chosen.node || panel.contains(document.activeElement) && document.activeElement.matches('input')) return;
    const open = [...panel.querySelectorAll('details')].map(d => d.open), scroll = panel.scrollTop;
    const kind = words && !chosen.node && !chosen.message ? 'search' : chosen.message ? 'message' : chosen.node ? 'node' : 'story';
    if (kind === 'story' && this.kind === 'story') return;
    const found = this.hits && kind !== 'search' && kind !== 'story';
    const back = kind === 'story' ? [] : [el('button', { class: 'moment', onclick: () => found ? this.choose({}) : this.escape() }, found ? `‹ “${words}”, ${this.hits.length} found` : '‹ Event summary')];
    panel.replaceChildren(...back, ...(kind === 'search' ? searchPanel(this, run, words) : kind === 'message' ? messagePanel(this, chosen.run, chosen.message)
      : kind === 'node' ? nodePanel(this, chosen.run, chosen.node) : storyPanel(this)).flat(9).filter(Boolean));
    if (kind === this.kind) { panel.querySelectorAll('details').forEach((d, i) => { d.open ||= open[i]; }); panel.scrollTop = scroll; }
    this.kind = kind;
    panel.classList.toggle('veiled', Boolean(this.veil && kind === 'story'));
    this.now = null;
    if (kind === 'story') this.draw();
  }
  hide(on) { this.veil = on; $('.panel').classList.toggle('veiled', on); this.draw(); }
  escape() { this.chosen = {}; this.chain = null; this.hits = null; $('#search').value = ''; this.draw(); this.panel(); this.write(); }

  // The moment and the choice are in the address.
  write() {
    const { node, message } = this.chosen, parts = [`t=${(this.t / 1e6).toFixed(6)}`];
    if (node) parts.push(`node=${node}`);
    if (message) parts.push(`message=${message.i}`);
    if (this.runs.indexOf(this.chosen.run) > 0) parts.push('branch=1');
    this.hash = '#' + parts.join('&');
    try { history.replaceState(null, '', this.hash); } catch { /* some browsers refuse it in files */ }
  }
  read() {
    if (location.hash === this.hash) return;
    const wanted = new URLSearchParams(location.hash.slice(1)), run = this.runs[wanted.has('branch') ? 1 : 0] ?? this.run;
    const node = +wanted.get('node'), message = wanted.has('message') && run.messages[+wanted.get('message')];
    this.chosen = message ? { message, run } : node >= 1 && node <= run.nodes ? { node, run } : {};
    this.chain = message ? run.chain(message) : null;
    // Without a wish, a run with a violation opens shortly before it.
    const wrong = run.story.findIndex(s => s.kind === 'violated');
    this.seek(wanted.has('t') ? +wanted.get('t') * 1e6 || 0 : wrong > 1 ? run.story[wrong - 2].t : 0);
  }
  tip(text, e) {
    const tip = $('#tip');
    tip.hidden = !text;
    if (!text) return;
    tip.textContent = text;
    tip.style.left = Math.min(e.clientX + 12, innerWidth - tip.offsetWidth - 8) + 'px';
    tip.style.top = e.clientY - tip.offsetHeight - 10 + 'px';
  }

  controls() {
    const speeds = $('#speed'), find = $('#search'), copy = () => { this.write(); navigator.clipboard?.writeText(location.href); $('#link').textContent = 'Copied'; setTimeout(() => { $('#link').textContent = 'Link'; }, 1200); };
    const faster = by => { speeds.selectedIndex = Math.max(0, Math.min(speeds.length - 1, speeds.selectedIndex + by)); speeds.dispatchEvent(new Event('change')); };
    $('#play').textContent = 'Play';
    $('#play').onclick = () => this.play();
    $('#back').onclick = () => this.step(-1);
    $('#next').onclick = () => this.step(1);
    $('#fold').onclick = () => this.fold($('#fold').getAttribute('aria-pressed') !== 'true');
    $('#fold').hidden = !this.time.folds;
    $('#link').onclick = copy;
    $('#help').onclick = () => $('#keys').showModal();
    speeds.onchange = () => { this.speed = +speeds.value; this.draw(); };
    find.oninput = () => { const words = find.value.trim(); this.chosen = {}; this.chain = null; this.hits = words ? search(this.run, words) : null; this.kind = null; this.panel(); this.draw(); };
    find.onkeydown = e => {
      if (e.key === 'Escape') { this.escape(); find.blur(); }
      if (e.key !== 'Enter' || !this.hits?.length) return;
      const i = after(this.hits, this.t - 1, h => h.t);
      this.show(this.hits[i] ?? this.hits[0]);
    };
    const moments = () => this.run.story, nodes = this.views[0].overlay.order;
    const keys = {
      ' ': () => this.play(), ArrowRight: e => e.shiftKey ? this.step(1, moments(), s => s.t) : this.step(1), ArrowLeft: e => e.shiftKey ? this.step(-1, moments(), s => s.t) : this.step(-1),
      ArrowDown: () => this.choose({ node: nodes[(nodes.indexOf(this.chosen.node) + 1) % nodes.length], run: this.chosen.run ?? this.run }),
      ArrowUp: () => this.choose({ node: nodes.at(nodes.indexOf(this.chosen.node) - 1) ?? nodes.at(-1), run: this.chosen.run ?? this.run }),
      c: () => { const { message: m, run } = this.chosen, cause = m && run.causes(m)[0]; if (cause) this.choose({ message: cause, run }); },
      e: () => { const { message: m, run } = this.chosen, effect = m && run.effects(m)[0]; if (effect) this.choose({ message: effect, run }); },
      '/': () => find.focus(), h: () => this.hide(!this.veil), f: () => $('#fold').hidden || $('#fold').click(), l: copy, '?': () => $('#keys').showModal(), '+': () => this.zoom(1.25), '=': () => this.zoom(1.25), '-': () => this.zoom(0.8),
      '[': () => faster(-1), ']': () => faster(1), Home: () => this.seek(0), End: () => this.seek(this.time.end), Escape: () => this.escape(),
    };
    addEventListener('keydown', e => {
      if (e.ctrlKey || e.metaKey || e.altKey || e.target.matches('input, select, textarea') || $('#keys').open) return;
      if (e.key === ' ' && e.target.matches('button, summary')) return;
      if (keys[e.key]) { e.preventDefault(); keys[e.key](e); }
    });
  }
}

// The moment at which two runs begin to differ.
function differ(a, b) {
  const i = a.messages.findIndex((m, i) => m.title !== b.messages[i]?.title || m.sent !== b.messages[i].sent || m.lost !== b.messages[i].lost);
  const fault = b.events.find((e, i) => e.event === 'fault' && (e.fault !== a.events[i]?.fault || e.at !== a.events[i].at));
  return Math.min(i < 0 ? a.end : a.messages[i].sent, fault ? fault.at * 1e6 : a.end);
}

// Neighbours on the ring get neighbouring lines. A crowd without a ring is sorted by when its nodes first changed.
function rows(run, overlay) {
  if (run.lens.ring || !run.crowd) return overlay.order;
  const first = n => run.snapshots[n - 1].find(s => s.t > 0 && run.lens.status.field in s.change)?.t ?? (run.status(n, 0) === run.status(n, run.end) ? -1 : run.end);
  return [...overlay.order].sort((a, b) => first(a) - first(b));
}

window.page = new Page(JSON.parse($('#data').textContent).map(data => new Run(data)));
stayAlive(window.page.run);
