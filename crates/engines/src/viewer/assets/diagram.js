// The space-time diagram: a line for each node, time from left to right. And the strip with the whole run.
// Both are canvases, because a run has thousands of messages.
import { after } from './run.js';
import { span } from './time.js';

export function colours(element) { // the values of the style sheet, for canvases
  const probe = document.createElement('i'), result = {};
  element.append(probe);
  for (const name of ['back', 'card', 'text', 'dim', 'line', 'faint', 'rest', 'away', 'hot', 'main', 'other', 'bad', 'mark']) {
    probe.style.color = `var(--${name})`;
    result[name] = getComputedStyle(probe).color;
  }
  probe.remove();
  return result;
}

export function sharpen(canvas, print) { // pixels of the screen, or enough of them for paper
  const { width, height } = canvas.getBoundingClientRect(), ratio = print ? 3 : devicePixelRatio || 1;
  const [w, h] = [Math.round(width * ratio), Math.round(height * ratio)];
  if (canvas.width !== w || canvas.height !== h) { canvas.width = w; canvas.height = h; }
  const context = canvas.getContext('2d');
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  return [context, width, height];
}

export const FONT = '11px system-ui, sans-serif';
const GUTTER = 52, TOP = 20;

export class Diagram {
  constructor(run, page, order) {
    Object.assign(this, { run, page, order: order ?? Array.from({ length: run.nodes }, (_, i) => i + 1) });
    this.element = document.createElement('canvas');
    this.element.className = 'diagram';
    this.element.setAttribute('role', 'img');
    this.element.setAttribute('aria-label', 'Space-time diagram: a line for each node, and the messages between them');
    this.element.addEventListener('pointermove', e => this.hover(e));
    this.element.addEventListener('pointerleave', () => page.tip());
    this.element.addEventListener('pointerdown', e => this.press(e));
    this.element.addEventListener('wheel', e => {
      e.preventDefault();
      if (e.ctrlKey || e.metaKey) page.zoom(e.deltaY < 0 ? 1.15 : 1 / 1.15, e.offsetX - GUTTER);
      else page.pan((e.deltaX || e.deltaY) / page.scale);
    }, { passive: false });
  }

  row(n) { return TOP + (this.rows[n] + 0.5) * this.step; }

  draw(t, print) {
    const { run, page, order } = this, { time, colour: c, chain, chosen } = page;
    const [g, width, height] = sharpen(this.element, print);
    if (!width) return;
    this.rows = [];
    order.forEach((n, i) => { this.rows[n] = i; });
    this.step = (height - TOP - 8) / run.nodes;
    const from = time.t(Math.max(0, page.left)), to = Math.min(page.veil ? t : time.end, time.t(Math.min(time.width, page.left + (width - GUTTER) / page.scale)));
    const X = this.X = at => GUTTER + (time.x(at) - page.left) * page.scale;
    g.font = FONT;
    g.textBaseline = 'middle';
    g.lineCap = 'round';
    g.save();
    g.beginPath(); g.rect(GUTTER - 4, 0, width - GUTTER + 4, height); g.clip();
    this.axis(g, X, height, from, to);
    for (const n of order) this.life(g, n, X, from, to);
    this.connections(g, X, t, from, to);
    // Messages: the future is pale, so that the eye stays at the present.
    const dense = run.nodes > 40 || page.scale < 9;
    for (const m of run.between(from, to)) {
      if (m.quiet || m.from === m.to) continue;
      const held = chain?.has(m), folded = time.piece(m.sent).folded;
      g.globalAlpha = held ? 1 : (chain ? 0.1 : dense ? 0.28 : folded ? 0.3 : run.nodes > 8 ? 0.6 : 0.85) * (m.sent > t ? 0.35 : 1);
      g.strokeStyle = g.fillStyle = c[m.tone];
      g.lineWidth = held ? 2.2 : folded || dense ? 0.8 : run.nodes > 8 ? 1 : 1.4;
      g.setLineDash(m.reply ? [4, 3] : []);
      const x1 = X(m.sent), y1 = this.row(m.from), x2 = X(m.arrives), y2 = this.row(m.to);
      const cut = m.lost ? 0.85 : 1, xe = x1 + (x2 - x1) * cut, ye = y1 + (y2 - y1) * cut;
      g.beginPath(); g.moveTo(x1, y1); g.lineTo(xe, ye); g.stroke();
      g.setLineDash([]);
      if (m.lost) { g.beginPath(); g.moveTo(xe - 3, ye - 3); g.lineTo(xe + 3, ye + 3); g.moveTo(xe + 3, ye - 3); g.lineTo(xe - 3, ye + 3); g.stroke(); }
      else if (!folded && (!dense || held)) this.arrow(g, x1, y1, x2, y2);
      if (held && chosen.message === m) { g.lineWidth = 8; g.globalAlpha = 0.22; g.beginPath(); g.moveTo(x1, y1); g.lineTo(x2, y2); g.stroke(); }
    }
    g.globalAlpha = 1;
    if (page.fork > from && run !== page.run) { // the past that a branch shares with the first run
      g.fillStyle = c.card; g.globalAlpha = 0.72; g.fillRect(GUTTER - 4, TOP - 4, X(page.fork) - GUTTER + 4, height);
      g.globalAlpha = 1; g.fillStyle = c.dim; g.textAlign = 'right'; g.fillText('the same until here', X(page.fork) - 6, height - 10);
    }
    if (page.fork) { g.fillStyle = c.mark; g.fillRect(X(page.fork) - 1, TOP - 4, 2, height); }
    this.marks(g, X, t, from, to, height);
    const now = X(t);
    g.strokeStyle = c.text; g.lineWidth = 1.2;
    g.beginPath(); g.moveTo(now, 14); g.lineTo(now, height); g.stroke();
    g.fillStyle = c.text;
    g.beginPath(); g.moveTo(now - 5, 8); g.lineTo(now + 5, 8); g.lineTo(now, 15); g.fill();
    g.restore();
    g.textAlign = 'right';
    for (const n of order) {
      if (this.step < 9 && chosen.node !== n && (this.rows[n] % 10 || this.step * 10 < 9)) continue;
      g.fillStyle = chosen.node === n ? c.mark : c.dim;
      g.font = (chosen.node === n ? 'bold ' : '') + FONT;
      g.fillText((run.nodes <= 8 ? 'node ' : '') + n, GUTTER - 8, this.row(n));
    }
    g.font = FONT;
    g.textAlign = 'left';
  }

  connections(g, X, t, from, to) { // a line for each, whatever is sent on it
    const { run, page } = this, { colour: c } = page;
    if (run.crowd) return;
    g.strokeStyle = c.mark; g.lineWidth = 1.2;
    for (const { from: a, to: b, opened, closed } of run.connections) {
      if (opened > to || (closed ?? run.end) < from || a === b) continue;
      const x = X(opened), y1 = this.row(a), y2 = this.row(b);
      g.globalAlpha = opened > t ? 0.15 : 0.4; g.setLineDash([1, 4]);
      g.beginPath(); g.moveTo(x, y1); g.lineTo(x, y2); g.stroke();
    }
    g.setLineDash([]); g.globalAlpha = 1;
  }

  arrow(g, x1, y1, x2, y2) {
    const length = Math.hypot(x2 - x1, y2 - y1) || 1, dx = (x2 - x1) / length, dy = (y2 - y1) / length;
    g.beginPath(); g.moveTo(x2, y2); g.lineTo(x2 - 6 * dx - 2.6 * dy, y2 - 6 * dy + 2.6 * dx);
    g.lineTo(x2 - 6 * dx + 2.6 * dy, y2 - 6 * dy - 2.6 * dx); g.fill();
  }

  axis(g, X, height, from, to) {
    const { time, colour: c } = this.page;
    for (const p of time.pieces) {
      const x = X(p.t), w = p.dx * this.page.scale;
      if (p.t > to || p.t + p.dt < from) continue;
      if (p.folded) {
        g.fillStyle = c.faint; g.fillRect(x, TOP - 4, w, height);
        g.fillStyle = c.dim; g.textAlign = 'center';
        if (w > 40) g.fillText('· · ' + span(Math.round(p.dt / 1e4) * 1e4) + ' · ·', x + w / 2, 9);
      } else {
        const steps = [1e3, 2e3, 5e3, 1e4, 2e4, 5e4, 1e5, 2e5, 5e5, 1e6, 2e6, 5e6, 1e7, 6e7], pixels = w / p.dt;
        const step = steps.find(s => s * pixels > 64) ?? 6e7;
        for (let at = Math.ceil(Math.max(p.t, from) / step) * step; at < Math.min(p.t + p.dt, to + step); at += step) {
          g.fillStyle = c.line; g.fillRect(X(at), TOP - 4, 1, height);
          g.fillStyle = c.dim; g.textAlign = 'left';
          if (X(at) + 40 < x + w) g.fillText((at / 1e6).toFixed(step >= 1e6 ? 0 : step >= 1e5 ? 1 : step >= 1e4 ? 2 : 3) + ' s', X(at) + 3, 9);
        }
      }
    }
  }

  life(g, n, X, from, to) { // its line: thick and coloured by its status, absent while it is down
    const { run, page } = this, { colour: c } = page, { lens } = run, y = this.row(n), list = run.snapshots[n - 1];
    const thick = run.nodes <= 8 ? 7 : Math.min(3, this.step * 0.4);
    for (const [start, end] of run.alive[n - 1]) {
      const stop = Math.min(end ?? run.end, to), begin = Math.max(start, from);
      if (stop <= begin) continue;
      let i = Math.max(0, after(list, begin, s => s.t) - 1);
      while (i < list.length && list[i].t < stop) {
        const value = list[i].state[lens.status.field], look = lens.status.looks[value] ?? 'rest', a = Math.max(begin, list[i].t);
        while (i < list.length && list[i].state[lens.status.field] === value && list[i].t < stop) i++;
        const b = i < list.length ? Math.min(stop, list[i].t) : stop, h = look === 'rest' || look === 'away' ? Math.min(2, thick) : thick;
        g.fillStyle = c[look]; g.globalAlpha = look === 'rest' ? 0.7 : look === 'away' ? 0.35 : 1;
        g.fillRect(X(a), y - h / 2, Math.max(1, X(b) - X(a)), h);
        g.globalAlpha = 1;
      }
    }
  }

  marks(g, X, t, from, to, height) {
    const { run, page } = this, { colour: c } = page;
    for (const e of run.events) {
      const at = e.at * 1e6;
      if (e.event === 'output' && run.nodes > 40) continue;
      if (at > to || at < from && !/^pause/.test(e.fault)) continue;
      const x = X(at), crash = /^crash \{(\d+)\}/.exec(e.fault ?? '');
      const paused = !e.over && /^pause \{(\d+)\}/.exec(e.fault ?? '');
      if (paused) {
        const over = run.events.find(o => o.over && o.fault === e.fault && o.at > e.at), y = this.row(+paused[1]);
        g.strokeStyle = c.card; g.lineWidth = 9; g.setLineDash([3, 5]); g.lineCap = 'butt';
        g.beginPath(); g.moveTo(x, y); g.lineTo(X(over ? over.at * 1e6 : run.end), y); g.stroke(); g.setLineDash([]); g.lineCap = 'round';
      }
      if (e.event === 'violated') { g.fillStyle = c.bad; g.fillRect(x - 1, TOP - 4, 2, height); }
      else if (e.event === 'output' && e.instance) { g.fillStyle = c.text; const y = this.row(e.instance); g.beginPath(); g.moveTo(x, y - 5); g.lineTo(x + 4, y - 11); g.lineTo(x - 4, y - 11); g.fill(); }
      else if (crash && !e.over) {
        const y = this.row(+crash[1]); g.strokeStyle = c.bad; g.lineWidth = 2.4;
        g.beginPath(); g.moveTo(x - 5, y - 5); g.lineTo(x + 5, y + 5); g.moveTo(x + 5, y - 5); g.lineTo(x - 5, y + 5); g.stroke();
      }
    }
  }

  nearest(e) {
    const { run, page } = this, x = e.offsetX, y = e.offsetY, t = page.time.t(page.left + (x - GUTTER) / page.scale);
    const reach = page.time.rate(t) * 8 / page.scale;
    let best = null, least = 7;
    for (const m of run.between(t - reach, t + reach)) {
      if (m.quiet || m.from === m.to) continue;
      const x1 = this.X(m.sent), y1 = this.row(m.from), dx = this.X(m.arrives) - x1, dy = this.row(m.to) - y1;
      const f = Math.max(0, Math.min(1, ((x - x1) * dx + (y - y1) * dy) / (dx * dx + dy * dy || 1)));
      const d = Math.hypot(x - x1 - f * dx, y - y1 - f * dy);
      if (d < least) { least = d; best = m; }
    }
    return best;
  }
  hover(e) {
    const m = e.buttons ? null : this.nearest(e);
    this.element.style.cursor = m ? 'pointer' : 'default';
    this.page.tip(m && `${m.from} → ${m.to}  ${m.title.slice(0, 90)}`, e);
  }
  press(e) {
    const m = this.nearest(e), n = this.order[Math.floor((e.offsetY - TOP) / this.step)];
    if (e.offsetX < GUTTER && n) return this.page.choose({ node: n, run: this.run });
    if (m) return this.page.choose({ message: m, run: this.run });
    const seek = x => this.page.seek(this.page.time.t(this.page.left + (x - GUTTER) / this.page.scale), true);
    seek(e.offsetX);
    drag(this.element, e, move => seek(move.offsetX));
  }
}

function drag(element, e, move) {
  element.setPointerCapture(e.pointerId);
  element.addEventListener('pointermove', move);
  element.addEventListener('pointerup', () => element.removeEventListener('pointermove', move), { once: true });
}

// The whole run: traffic as a skyline, the story as marks, and a frame around what the diagram shows.
export class Strip {
  constructor(run, page) {
    Object.assign(this, { run, page });
    this.element = document.createElement('canvas');
    this.element.className = 'strip';
    this.element.tabIndex = 0;
    this.element.setAttribute('role', 'slider');
    this.element.setAttribute('aria-label', 'Time in the run');
    const seek = e => page.seek(page.time.t(Math.max(0, Math.min(1, (e.offsetX - 10) / (this.width - 20))) * page.time.width));
    this.element.addEventListener('pointerdown', e => { seek(e); drag(this.element, e, seek); });
    this.element.addEventListener('pointermove', e => {
      const s = this.near(e.offsetX);
      page.tip(s && s.text, e);
    });
    this.element.addEventListener('pointerleave', () => page.tip());
  }
  near(x) { return this.run.story.find(s => Math.abs(this.X(s.t) - x) < 4); }

  draw(t, print) {
    const { run, page } = this, { time, colour: c } = page, [g, width, height] = sharpen(this.element, print);
    this.width = width;
    const X = this.X = at => 10 + time.x(at) / time.width * (width - 20), base = height - 14;
    if (this.skyline?.time !== time || this.skyline.width !== width) {
      const bins = new Float32Array(Math.ceil(width / 3));
      for (const m of run.messages) if (!m.quiet) bins[Math.floor(X(m.sent) / 3)] += 1 / Math.sqrt(time.rate(m.sent) / time.hop);
      this.skyline = { time, width, bins, top: Math.max(...bins) };
    }
    if (page.fork) { g.fillStyle = c.mark; g.fillRect(X(page.fork) - 1, 0, 2, base); }
    const { bins, top } = this.skyline;
    for (const p of time.pieces) if (p.folded) { g.fillStyle = c.faint; g.fillRect(X(p.t), 2, X(p.t + p.dt) - X(p.t), base - 2); }
    g.fillStyle = c.other; g.globalAlpha = 0.45;
    bins.forEach((b, i) => { const h = Math.sqrt(b / top) * (base - 12); g.fillRect(i * 3, base - h, 2, h); });
    g.globalAlpha = 1;
    g.fillStyle = c.line; g.fillRect(10, base, width - 20, 1);
    for (const s of run.story) {
      if (page.veil && s.t > t) break;
      const x = X(s.t), tone = { fault: 'bad', violated: 'bad', start: 'text', note: 'text', output: 'dim', state: 'dim' }[s.kind] ?? run.lens.status.looks[run.status(s.node, s.t)] ?? 'dim';
      g.fillStyle = c[tone];
      if (run.story.length < 30 || s.kind !== 'state') g.fillRect(x - 1, 3, 2.5, base - 3);
    }
    g.fillStyle = c.mark;
    for (const hit of page.hits ?? []) { g.beginPath(); g.arc(X(hit.t), 4, 2.2, 0, 7); g.fill(); }
    g.fillStyle = c.dim; g.font = '10.5px system-ui, sans-serif'; g.textBaseline = 'alphabetic';
    let free = 0;
    const ticks = time.folds ? run.story.filter(s => s.kind !== 'state').map(s => s.t) : Array.from({ length: Math.floor(run.end / 1e6) + 1 }, (_, i) => i * 1e6);
    for (const at of [...ticks, run.end]) {
      const x = X(at), label = (at / 1e6).toFixed(time.folds && at % 1e6 ? 2 : 0) + ' s', w = g.measureText(label).width;
      if (x - 3 < free || x + w > width) continue;
      g.fillText(label, x - 2, height - 3);
      free = x + w + 8;
    }
    const a = 10 + Math.max(0, page.left) / time.width * (width - 20), b = 10 + Math.min(time.width, page.left + page.view) / time.width * (width - 20);
    g.strokeStyle = c.dim; g.lineWidth = 1;
    g.beginPath(); g.roundRect(a, 1.5, b - a, base - 1, 3); g.stroke();
    if (page.veil) { g.fillStyle = c.back; g.fillRect(X(t), 0, width, height); }
    g.fillStyle = c.text; g.fillRect(X(t) - 1, 0, 2, base + 2);
    this.element.setAttribute('aria-valuetext', (t / 1e6).toFixed(3) + ' seconds');
  }
}
