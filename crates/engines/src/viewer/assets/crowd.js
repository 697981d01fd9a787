// Hundreds of nodes and more: shares and densities instead of single lines. A stroke stands for each node, a band for messages
// between two parts of the circle, and a row for a group of nodes. A click on a row opens it.
import { sharpen, FONT } from './diagram.js';

const SECTORS = 20, GROUPS = 25, COLUMNS = 400, LOOKS_SHOWN = ['hot', 'main'];
const LEFT = 74, HEAD = 20, SHARES_HEIGHT = 130, FOOT = 50;

export class CrowdOverlay {
  constructor(run, page) {
    Object.assign(this, { run, page, order: Array.from({ length: run.nodes }, (_, i) => i + 1) });
    if (run.ring) this.order.sort((a, b) => (run.ring[a - 1] ?? 0) - (run.ring[b - 1] ?? 0));
    this.angles = [];
    this.order.forEach((n, i) => { this.angles[n] = 2 * Math.PI * (run.ring?.[n - 1] ?? i / run.nodes); });
    this.element = document.createElement('canvas');
    this.element.className = 'overlay';
    this.element.setAttribute('role', 'img');
    this.element.setAttribute('aria-label', `${run.nodes} nodes on a circle, and the messages between its parts`);
    this.element.addEventListener('pointerdown', e => {
      const [x, y] = [e.offsetX - this.element.clientWidth / 2, e.offsetY - this.element.clientHeight / 2];
      const angle = (Math.atan2(x, -y) + 2 * Math.PI) % (2 * Math.PI), far = n => Math.abs(this.angles[n] - angle);
      if (Math.hypot(x, y) > this.radius * 0.9) page.choose({ node: this.order.reduce((a, b) => far(b) < far(a) ? b : a), run });
    });
    new ResizeObserver(() => this.draw(page.t)).observe(this.element);
  }
  place() {}

  draw(t) {
    const { run, page } = this, { colour: c } = page, [g, width, height] = sharpen(this.element);
    if (!width) return;
    const r = this.radius = Math.min(width, height) / 2 - 26;
    g.translate(width / 2, height / 2);
    const at = (angle, radius) => [radius * Math.sin(angle), -radius * Math.cos(angle)];
    const flows = new Map(), window = run.end / 100;
    for (const m of run.between(t - window, t)) {
      if (m.quiet || m.from === m.to) continue;
      const sector = n => Math.floor(this.angles[n] / (2 * Math.PI) * SECTORS) % SECTORS, key = sector(m.from) * SECTORS + sector(m.to);
      flows.set(key, (flows.get(key) ?? 0) + 1);
    }
    g.strokeStyle = c.other;
    for (const [key, count] of flows) {
      const [from, to] = [Math.floor(key / SECTORS), key % SECTORS].map(s => at((s + 0.5) * 2 * Math.PI / SECTORS, r * 0.94));
      g.globalAlpha = Math.min(0.7, 0.08 * count); g.lineWidth = Math.min(4, 0.6 + count / 6);
      g.beginPath(); g.moveTo(...from); g.quadraticCurveTo(0, 0, ...to); g.stroke();
    }
    g.lineWidth = Math.max(0.8, Math.min(3, 2 * Math.PI * r / run.nodes * 0.8));
    for (const n of this.order) {
      const look = run.lives(n, t) ? run.lens.status.looks[run.status(n, t)] ?? 'rest' : 'bad', strong = look !== 'rest' && look !== 'away';
      g.strokeStyle = c[look]; g.globalAlpha = strong ? 1 : 0.5;
      g.beginPath(); g.moveTo(...at(this.angles[n], r)); g.lineTo(...at(this.angles[n], r + (strong ? 12 : 6))); g.stroke();
    }
    const { node } = page.chosen;
    if (node) { g.globalAlpha = 1; g.fillStyle = c.mark; g.beginPath(); g.arc(...at(this.angles[node], r + 17), 4, 0, 7); g.fill(); }
  }
}

export class Densities {
  constructor(run, page, order) {
    Object.assign(this, { run, page, order, opened: null });
    this.size = Math.ceil(run.nodes / GROUPS);
    this.element = document.createElement('canvas');
    this.element.className = 'diagram';
    this.element.setAttribute('role', 'img');
    this.element.setAttribute('aria-label', 'The fraction of nodes with each status over time, for all nodes and for groups of them');
    this.element.addEventListener('pointerdown', e => this.press(e));
    this.count();
  }

  // For each look: how many nodes of each group, and of all, have it in each column of time.
  count() {
    const { run } = this, column = t => Math.min(COLUMNS, Math.ceil(t / run.end * COLUMNS));
    this.shares = LOOKS_SHOWN.map(() => Array.from({ length: GROUPS + 1 }, () => new Float32Array(COLUMNS + 1)));
    this.order.forEach((n, i) => {
      const list = run.snapshots[n - 1], group = Math.floor(i / this.size);
      list.forEach(({ t, state }, k) => {
        const look = LOOKS_SHOWN.indexOf(run.lens.status.looks[state[run.lens.status.field]]);
        if (look < 0) return;
        for (const counts of [this.shares[look][group], this.shares[look][GROUPS]]) { counts[column(t)]++; counts[column(list[k + 1]?.t ?? run.end)]--; }
      });
    });
    for (const counts of this.shares.flat()) for (let i = 1; i <= COLUMNS; i++) counts[i] += counts[i - 1];
    this.traffic = new Float32Array(COLUMNS + 1);
    for (const m of run.messages) if (!m.quiet) this.traffic[column(m.sent)]++;
  }

  draw(t, print) {
    const { run, page } = this, { colour: c } = page, [g, width, height] = sharpen(this.element, print);
    if (!width) return;
    const X = this.X = at => LEFT + at / run.end * (width - LEFT - 10), edge = i => Math.round(LEFT + i * (width - LEFT - 10) / COLUMNS);
    g.font = FONT; g.textBaseline = 'middle'; g.textAlign = 'left';
    const second = [0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000].find(s => s * 1e6 / run.end * width > 60) ?? 5000;
    for (let at = 0; at < run.end; at += second * 1e6) { g.fillStyle = c.line; g.fillRect(X(at), HEAD - 4, 1, height); g.fillStyle = c.dim; g.fillText(+(at / 1e6).toFixed(1) + ' s', X(at) + 3, 9); }
    const bars = (counts, total, top, tall, colour, below) => { g.fillStyle = colour; counts.forEach((n, i) => { const h = n / total * tall, b = (below?.[i] ?? 0) / total * tall; if (n) g.fillRect(edge(i), top + tall - b - h, edge(i + 1) - edge(i), h); }); };
    const [hot, main] = this.shares.map(groups => groups[GROUPS]);
    bars(main, run.nodes, HEAD, SHARES_HEIGHT, c.main); bars(hot, run.nodes, HEAD, SHARES_HEIGHT, c.hot, main);
    g.textAlign = 'right'; g.fillStyle = c.dim;
    for (const share of [0, 0.5, 1]) g.fillText(share * 100 + ' %', LEFT - 8, HEAD + SHARES_HEIGHT * (1 - share) * 0.94 + 4);
    this.rows = [];
    const room = height - HEAD - SHARES_HEIGHT - FOOT - 24, groups = Math.ceil(run.nodes / this.size), parts = groups + (this.opened === null ? 0 : 12);
    let y = HEAD + SHARES_HEIGHT + 12;
    for (let group = 0; group < groups; group++) {
      const open = group === this.opened, tall = room / parts * (open ? 13 : 1), members = this.order.slice(group * this.size, (group + 1) * this.size);
      this.rows.push({ y, tall, group, members });
      if (open) members.forEach((n, i) => this.line(g, n, y + (i + 0.5) * tall / members.length, X, Math.max(1, tall / members.length - 2)));
      else LOOKS_SHOWN.forEach((look, k) => { g.fillStyle = c[look]; this.shares[k][group].forEach((n, i) => { if (n) { g.globalAlpha = n / members.length; g.fillRect(edge(i), y, edge(i + 1) - edge(i), tall - 2); } }); g.globalAlpha = 1; });
      g.fillStyle = open ? c.mark : c.dim;
      if (open || group % 3 === 0) g.fillText(`${group * this.size + 1}–${group * this.size + members.length}`, LEFT - 8, y + tall / 2);
      y += tall;
    }
    g.fillStyle = c.dim; g.fillText('messages', LEFT - 8, height - FOOT / 2);
    bars(this.traffic, Math.max(...this.traffic), height - FOOT + 6, FOOT - 12, c.other);
    g.fillStyle = c.text; g.fillRect(X(t) - 1, 12, 2, height);
    if (page.veil) { g.fillStyle = c.card; g.fillRect(X(t) + 1, 0, width, height); }
  }

  line(g, n, y, X, tall) {
    const { run, page } = this, { colour: c } = page, list = run.snapshots[n - 1];
    list.forEach(({ t, state }, k) => {
      const look = run.lens.status.looks[state[run.lens.status.field]] ?? 'rest', thin = look === 'rest' || look === 'away';
      g.fillStyle = page.chosen.node === n ? c.mark : c[look]; g.globalAlpha = thin ? 0.5 : 1;
      g.fillRect(X(t), y - (thin ? 0.5 : tall / 2), Math.max(1, X(list[k + 1]?.t ?? run.end) - X(t)), thin ? 1 : tall);
    });
    g.globalAlpha = 1;
  }

  press(e) {
    const row = this.rows.find(({ y, tall }) => e.offsetY >= y && e.offsetY < y + tall);
    if (row?.group === this.opened && row && e.offsetX > LEFT) return this.page.choose({ node: row.members[Math.floor((e.offsetY - row.y) / row.tall * row.members.length)], run: this.run });
    if (row) { this.opened = row.group === this.opened ? null : row.group; return this.page.draw(); }
    this.page.seek(Math.max(0, (e.offsetX - LEFT) / (this.element.clientWidth - LEFT - 10)) * this.run.end);
  }
}
