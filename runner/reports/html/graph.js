// The connection graph at one sample, grouped by component. Colours are forks; a ring marks a partitioned node.
class Graph {
  constructor(run) { Object.assign(this, { run, canvas: $("graph"), places: [] }); }

  // Return the components, and as the last group the helpers and stopped nodes, which belong to none.
  groups(at) {
    const { run } = this, parent = run.names.map((_, i) => i);
    const root = (i) => { while (parent[i] !== i) i = parent[i] = parent[parent[i]]; return i; };
    const outside = new Set(run.order.filter((i) => run.helpers.has(i) || [2, 3].includes(run.state.of[i][at])));
    const away = (i) => outside.has(i), links = (i) => !away(i) && !run.voteless.has(i);
    for (const [, clients] of run.participants) {
      const hub = clients.find(links);
      for (const i of clients) if (hub === undefined) outside.add(i); else if (!away(i)) parent[i] = hub;
    }
    if (run.graph) for (const [a, b] of run.connectionsAt(at).values()) if (links(a) && links(b)) parent[root(a)] = root(b);
    const found = new Map();
    run.order.forEach((i) => {
      const key = away(i) ? "away" : run.graph ? root(i) : "all";
      if (!found.has(key)) found.set(key, []);
      found.get(key).push(i);
    });
    const gone = found.get("away") || [];
    found.delete("away");
    const all = [...found.values()].sort((a, b) => b.length - a.length || a[0] - b[0]);
    this.components = all.length;
    return gone.length ? [...all, gone] : all;
  }

  // Give each component a cell that grows with its size. Its nodes form a circle, or a disc if there are many.
  layOut(groups, width, height) {
    const weights = groups.map((g) => Math.sqrt(g.length) + 0.6), rows = [[]];
    const room = weights.reduce((a, b) => a + b, 0), lines = Math.max(1, Math.round(Math.sqrt((groups.length * height) / width)));
    let used = 0;
    groups.forEach((_, i) => {
      if (used + weights[i] / 2 > room / lines && rows.length < lines) { rows.push([]); used = 0; }
      rows.at(-1).push(i);
      used += weights[i];
    });
    rows.forEach((row, r) => {
      const all = row.reduce((sum, i) => sum + weights[i], 0), tall = height / rows.length;
      let left = 0;
      for (const i of row) {
        const wide = (width * weights[i]) / all, radius = Math.max(4, Math.min(wide, tall) / 2 - 26), group = groups[i];
        const x = left + wide / 2, y = tall * (r + 0.5);
        group.forEach((node, k) => {
          const many = group.length > 36, turn = many ? k * 2.399963 : (2 * Math.PI * k) / group.length - Math.PI / 2;
          const far = group.length === 1 ? 0 : many ? radius * Math.sqrt((k + 0.5) / group.length) : radius;
          this.places[node] = [x + far * Math.cos(turn), y + far * Math.sin(turn)];
        });
        left += wide;
      }
    });
  }

  draw(at, seconds) {
    const { run, canvas } = this, width = canvas.parentElement.clientWidth;
    const height = Math.min(380, Math.max(260, width * 0.5)), few = run.names.length <= FEW, colours = new Colours(run);
    const groups = this.groups(at), pen = penFor(canvas, width, height);
    this.layOut(groups, width, height);
    pen.lineWidth = few ? 1.2 : 0.5;
    pen.strokeStyle = colours.of("soft");
    pen.globalAlpha = few ? 0.6 : 0.18;
    pen.beginPath();
    if (run.graph && at < run.samples) for (const [a, b] of run.connectionsAt(at).values()) { pen.moveTo(...this.places[a]); pen.lineTo(...this.places[b]); }
    pen.stroke();
    pen.globalAlpha = 1;
    const size = few ? 9 : Math.max(2, 8 - Math.log2(run.names.length / 60) * 1.4);
    pen.textAlign = "center";
    run.names.forEach((_, i) => {
      const [x, y] = this.places[i], state = run.state.of[i][at];
      pen.beginPath(); pen.arc(x, y, size, 0, 2 * Math.PI);
      pen.fillStyle = colours.fill(pen, colours.node(i, at)); pen.fill();
      if (colours.node(i, at) === HATCHED) { pen.strokeStyle = colours.of("hatch"); pen.lineWidth = 1; pen.stroke(); }
      if (few && run.cut && run.cut.of[i][at] > 0) { pen.strokeStyle = colours.of("force"); pen.lineWidth = 3; pen.stroke(); }
      if ([3, 4, 6].includes(state)) {
        pen.strokeStyle = colours.of(state === 3 ? "soft" : "ink"); pen.lineWidth = few ? 2 : 1;
        pen.beginPath(); pen.moveTo(x - size, y - size); pen.lineTo(x + size, y + size);
        pen.moveTo(x + size, y - size); pen.lineTo(x - size, y + size); pen.stroke();
      }
      pen.fillStyle = colours.of(run.failing.has(i) ? "violated" : "ink");
      if (few || (run.failing.has(i) && run.failing.size <= 10)) pen.fillText(run.label(i, seconds), x, y + size + 10, 90);
    });
  }
}
