// The overlay: nodes on a circle, at their places on a ring, or as a graph, with the messages that are under way.
import { sinceStart } from './words.js';

const SVG = 'http://www.w3.org/2000/svg';
export function svg(name, attributes = {}, ...children) {
  const element = document.createElementNS(SVG, name);
  for (const key in attributes) element.setAttribute(key, attributes[key]);
  element.append(...children);
  return element;
}
const set = (element, attributes) => { for (const key in attributes) element.setAttribute(key, attributes[key]); };

// A free graph. Links pull for as long as they last in the run, and all nodes push each other away. It is computed once,
// so that nodes do not wander while time passes.
function spread(run) {
  const n = run.nodes, pull = new Map(), at = Array.from({ length: n }, (_, i) => [Math.cos(2.4 * i) * Math.sqrt((i + 1) / n), Math.sin(2.4 * i) * Math.sqrt((i + 1) / n)]);
  run.snapshots.forEach((list, i) => list.forEach(({ t, state }, k) => {
    for (const link of run.lens.links) for (const to of String(state[link.field] ?? '').split(' ')) {
      if (+to) { const key = i + ' ' + (to - 1); pull.set(key, (pull.get(key) ?? 0) + ((list[k + 1]?.t ?? run.end) - t) / run.end); }
    }
  }));
  const ideal = 1.6 / Math.sqrt(n);
  const rounds = Math.max(30, Math.min(400, Math.round(2e7 / (n * n)))); // a thousand nodes take a second
  for (let round = 0; round < rounds; round++) {
    const move = at.map(([x, y]) => [-x * 0.05, -y * 0.05]), heat = 0.08 * (1 - round / rounds);
    for (let a = 0; a < n; a++) for (let b = 0; b < a; b++) {
      const dx = at[a][0] - at[b][0], dy = at[a][1] - at[b][1], d2 = dx * dx + dy * dy + 1e-6, f = ideal * ideal / d2;
      move[a][0] += dx * f; move[a][1] += dy * f; move[b][0] -= dx * f; move[b][1] -= dy * f;
    }
    for (const [key, weight] of pull) {
      const [a, b] = key.split(' ').map(Number), dx = at[a][0] - at[b][0], dy = at[a][1] - at[b][1], f = weight * Math.hypot(dx, dy) / ideal;
      move[a][0] -= dx * f; move[a][1] -= dy * f; move[b][0] += dx * f; move[b][1] += dy * f;
    }
    move.forEach(([x, y], i) => { const length = Math.hypot(x, y) || 1, step = Math.min(heat, length); at[i][0] += x / length * step; at[i][1] += y / length * step; });
  }
  const size = [0, 1].map(k => Math.max(...at.map(p => Math.abs(p[k]))));
  return at.map(([x, y]) => [x / size[0], y / size[1]]);
}

export class Overlay {
  constructor(run, page, title) {
    this.run = run;
    this.page = page;
    this.size = run.nodes <= 8 ? 'large' : run.nodes <= 40 ? 'medium' : 'small';
    this.r = { large: 27, medium: 11, small: 4.5 }[this.size];
    this.element = svg('svg', { class: 'overlay ' + this.size, role: 'group', 'aria-label': `Overlay of ${run.nodes} nodes${title ? ', ' + title : ''}` });
    this.ground = svg('g', { class: 'ground' });
    this.links = svg('g', { class: 'links' });
    this.traffic = svg('g', { class: 'traffic' });
    this.people = svg('g', { class: 'nodes' });
    this.element.append(this.ground, this.links, this.traffic, this.people);
    this.nodes = Array.from({ length: run.nodes }, (_, i) => this.node(i + 1));
    this.pool = [];
    new ResizeObserver(() => { this.place(); this.draw(page.t); }).observe(this.element);
  }

  node(n) {
    const { r } = this;
    const group = svg('g', { class: 'node', tabindex: this.size === 'small' ? -1 : 0, role: 'button' });
    const parts = { group, halo: svg('circle', { class: 'halo', r: r + 7 }), timer: svg('circle', { class: 'timer', r: r + 6 }),
      body: svg('circle', { class: 'body', r }), inner: svg('circle', { class: 'inner', r: r - 4 }), cross: svg('path', { class: 'cross', d: `M${-r * 0.7} ${r * 0.7}L${r * 0.7} ${-r * 0.7}` }),
      number: svg('text', { class: 'number', dy: '.35em' }, String(n)) };
    if (!this.run.lens.timer) parts.timer.remove();
    group.append(parts.halo, ...(this.run.lens.timer ? [parts.timer] : []), parts.body, parts.inner, parts.cross, parts.number);
    if (this.size === 'large') {
      parts.role = svg('text', { class: 'role' });
      parts.caption = svg('text', { class: 'caption' });
      parts.blocks = svg('g', { class: 'blocks' });
      group.append(parts.role, parts.caption, parts.blocks);
    }
    group.addEventListener('click', () => this.page.choose({ node: n, run: this.run }));
    group.addEventListener('keydown', e => { if (e.key === 'Enter') this.page.choose({ node: n, run: this.run }); });
    this.people.append(group);
    return parts;
  }

  place() {
    const { width, height } = this.element.getBoundingClientRect();
    const { run, size, r } = this, { lens } = run, { ring } = lens, n = run.nodes;
    if (!width) return;
    // In a lesson the words of the top node stand above it, because messages leave it downwards.
    const large = size === 'large', low = large && !ring ? Math.cos(Math.PI * (1 - Math.floor(n / 2) * 2 / n)) : 1, above = large ? r + 58 : 24;
    this.radius = Math.max(60, Math.min(width / 2 - (large ? (width < 640 ? 116 : 150) : 40), (height - above - (large ? r + 16 : 24)) / (1 + low)));
    const spare = height - above - this.radius * (1 + low) - (large ? r + 16 : 24);
    set(this.element, { viewBox: `${-width / 2} ${-this.radius - above - spare / 2} ${width} ${height}` });
    const full = 2 * Math.PI;
    let angles = Array.from({ length: n }, (_, i) => full * i / n);
    this.order = angles.map((_, i) => i + 1);
    if (ring) {
      const ids = this.order.map(i => (run.ring[i - 1] ?? (i - 1) / n) * full);
      this.order.sort((a, b) => ids[a - 1] - ids[b - 1]);
      this.ids = ids;
      angles = [...ids];
      const least = Math.min(full / n, (2 * r + 5) / this.radius); // neighbours push each other apart
      for (let round = 0; round < 300; round++) this.order.forEach((a, k) => {
        const b = this.order[(k + 1) % n], gap = angles[b - 1] - angles[a - 1] + (k + 1 === n ? full : 0);
        if (n > 1 && gap < least) { angles[a - 1] -= (least - gap) / 2; angles[b - 1] += (least - gap) / 2; }
      });
    }
    this.angles = angles;
    this.at = angles.map(a => [this.radius * Math.sin(a), -this.radius * Math.cos(a)]);
    if (lens.layout === 'graph') {
      this.graph ??= spread(run);
      this.at = this.graph.map(([x, y]) => [x * Math.min(width / 2 - 30, this.radius * 1.7), y * Math.min(height / 2 - 30, this.radius * 1.35)]);
    }
    this.ground.replaceChildren();
    if (ring) this.ground.append(svg('circle', { class: 'ring', r: this.radius }), svg('path', { d: `M0 ${-this.radius - 5}v10`, class: 'zero' }), svg('text', { y: -this.radius + 22, class: 'zero' }, '0'));
    this.nodes.forEach((parts, i) => {
      const [x, y] = this.at[i], top = Math.abs(x) < 20 && y < 0;
      set(parts.group, { transform: `translate(${x.toFixed(1)} ${y.toFixed(1)})` });
      if (size !== 'large') return;
      const side = top ? 0 : Math.sign(x) || 1, words = lens.blocks ? 42 : lens.caption ? 27 : 12, anchor = ['end', 'middle', 'start'][side + 1], dx = side * (r + 16), up = top ? -r - words : 0;
      set(parts.role, { x: dx, y: up - 6, 'text-anchor': anchor });
      set(parts.caption, { x: dx, y: up + 11, 'text-anchor': anchor });
      parts.side = [dx, side, up];
      parts.key = null;
      parts.near = top ? -r - 14 : -6;
    });
  }

  // Calls and answers keep to their right, like traffic.
  path(from, to, share) {
    const [ax, ay] = this.at[from - 1], [bx, by] = this.at[to - 1], dx = bx - ax, dy = by - ay;
    const length = Math.hypot(dx, dy) || 1, gap = this.r + 5, bend = Math.min(26, length / 9);
    const f = gap / length + share * (1 - 2 * gap / length), lift = 4 * f * (1 - f) * bend * 0.5 + 3;
    return [ax + dx * f - dy / length * lift, ay + dy * f + dx / length * lift];
  }

  draw(t) {
    if (!this.at) this.place();
    if (!this.at) return;
    const { run, size, page } = this, { lens } = run, chosen = page.chosen.run === run ? page.chosen : {};
    this.nodes.forEach((parts, i) => {
      const n = i + 1, live = run.lives(n, t), state = live ? run.state(n, t) : {}, value = state[lens.status.field];
      const look = live ? lens.status.looks[value] ?? 'rest' : 'gone';
      const ails = live && size === 'large' ? run.fault(n, t) : '';
      const key = [look, ails, state[lens.caption], state[lens.blocks], state[lens.sure], chosen.node === n].join();
      if (parts.key !== key) {
        parts.key = key;
        parts.group.setAttribute('class', `node ${look}${chosen.node === n ? ' chosen' : ''}`);
        parts.group.setAttribute('aria-label', `Node ${n}, ${live ? value ?? 'running' : 'down'}`);
        if (size === 'large') {
          parts.role.textContent = live ? lens.status.names?.[value] ?? value ?? '' : 'down';
          parts.caption.textContent = ails ? ails : live && lens.caption in state ? (lens.caption === 'label' ? '' : lens.caption + ' ') + state[lens.caption] : '';
          set(parts.role, { y: live ? parts.side[2] - 6 : parts.near });
          this.drawBlocks(parts, String(state[lens.blocks] ?? ''), state[lens.sure]);
        }
      }
      if (lens.timer && size === 'large') {
        const left = (sinceStart(state[lens.timer.field]) * 1e6 - t) / 1e6 / lens.timer.longest, round = 2 * Math.PI * (this.r + 6);
        const shown = live && look !== 'main' && left > 0;
        set(parts.timer, { 'stroke-dasharray': `${shown ? round * Math.min(1, left) : 0} ${round}`, transform: 'rotate(-90)' });
      }
    });
    this.drawLinks(t, chosen);
    this.drawTraffic(t, chosen);
  }

  drawBlocks(parts, text, committed) {
    const all = text ? text.split(' ') : [], blocks = all.slice(this.radius < 140 ? -5 : -7), skipped = all.length - blocks.length, [dx, side, up] = parts.side;
    parts.blocks.replaceChildren(...blocks.flatMap((term, i) => {
      const x = dx + (i - [blocks.length, blocks.length / 2, 0][side + 1]) * 14 + (side > 0 ? 0 : 1);
      return [svg('rect', { x, y: up + 18, width: 12, height: 13, rx: 2, class: 'block' + (i + skipped < committed ? ' sure' : '') }),
        svg('text', { x: x + 6, y: up + 28, class: 'block' }, term)];
    }));
  }

  drawLinks(t, chosen) {
    const { run } = this, key = [], lines = [];
    for (const link of run.lens.links ?? []) for (let n = 1; n <= run.nodes; n++) {
      if (link.only === 'selected' && chosen.node !== n) continue;
      if (!run.lives(n, t)) continue;
      for (const to of String(run.state(n, t)[link.field] ?? '').split(' ').map(Number)) {
        if (!to || to === n) continue;
        key.push(link.field, n, to);
        lines.push([link.field, n, to]);
      }
    }
    for (const c of run.open(t)) { key.push('connection', c.from, c.to); lines.push(['connection', c.from, c.to]); }
    if (String(key) + this.radius === this.linkKey) return;
    this.linkKey = String(key) + this.radius;
    this.links.replaceChildren(...lines.map(([field, from, to]) => {
      const [ax, ay] = this.at[from - 1], [bx, by] = this.at[to - 1];
      const next = this.ids && this.order[(this.order.indexOf(from) + 1) % run.nodes] === to;
      const turn = next && (this.angles[to - 1] - this.angles[from - 1] + 4 * Math.PI) % (2 * Math.PI) > Math.PI ? 1 : 0;
      return svg('path', { class: `link ${field.replace(/\W/g, '-')}${next ? ' next' : ''}`, d: next ? `M${ax} ${ay}A${this.radius} ${this.radius} 0 ${turn} 1 ${bx} ${by}`
        : `M${ax} ${ay}Q${(ax + bx) * 0.38} ${(ay + by) * 0.38} ${bx} ${by}` });
    }));
  }

  drawTraffic(t, chosen) {
    const { run, page, size } = this, { time } = page, rate = time.rate(t), folded = rate > 3 * time.hop;
    // Where time is folded, a message would only flash. There a link glows a little longer instead.
    const glow = folded ? 1.2 * rate : 0;
    const shown = run.between(t - glow, t).filter(m => !m.quiet && m.from !== m.to && (!folded || t >= m.sent)), { chain } = page;
    const limit = 400;
    let used = 0;
    for (const m of shown.slice(0, limit)) {
      const item = this.pool[used] ??= this.item();
      used++;
      const share = Math.min(1, (t - m.sent) / (m.arrives - m.sent || 1));
      const fade = chain && !chain.has(m) ? 0.15 : 1, mark = chosen.message === m ? ' chosen' : '';
      item.m = m;
      item.group.setAttribute('class', `message ${m.tone}${m.reply ? ' reply' : ''}${m.lost && share > 0.75 ? ' lost' : ''}${mark}`);
      const [x, y] = this.path(m.from, m.to, folded ? 1 : share), [ax, ay] = this.path(m.from, m.to, folded ? 0 : Math.max(0, share - 0.22));
      set(item.trail, { x1: ax.toFixed(1), y1: ay.toFixed(1), x2: x.toFixed(1), y2: y.toFixed(1) });
      item.group.style.opacity = folded ? 0.5 * (1 - (t - m.sent) / (glow + m.arrives - m.sent)) * fade : fade;
      item.dot.style.display = folded ? 'none' : '';
      set(item.dot, { cx: x.toFixed(1), cy: y.toFixed(1), r: size === 'large' ? 6 : size === 'medium' ? 3.6 : 2 });
      const word = !folded && (size === 'large' || chosen.message === m) ? (m.lost && share > 0.75 ? 'lost' : m.word) : '';
      if (item.word.textContent !== word) item.word.textContent = word;
      if (word) set(item.word, { x: x.toFixed(1), y: (y - 11).toFixed(1) });
    }
    this.pool.forEach((item, i) => { item.group.style.display = i < used ? '' : 'none'; });
  }

  item() {
    const item = { group: svg('g'), trail: svg('line'), dot: svg('circle'), word: svg('text') };
    item.group.append(item.trail, item.dot, item.word);
    item.group.addEventListener('click', () => this.page.choose({ message: item.m, run: this.run }));
    this.traffic.append(item.group);
    return item;
  }
}
