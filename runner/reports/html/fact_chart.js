// Plots one fact per node against its bound: numbers as lines, other values as labelled bars.

const CHART = { height: 170, top: 22, bottom: 8, row: 24, rows: 8, labelled: 6 };

class FactChart {
  constructor(run, view) { Object.assign(this, { run, view, canvas: $("chart") }); }

  select(chart) {
    Object.assign(this, { chart, track: this.run.track(chart.track) });
    const { track, run } = this;
    this.limits = chart.lag !== null ? maxima(track, run.samples).map((top) => top - chart.lag)
      : chart.bound !== null ? new Float64Array(run.samples).fill(chart.bound) : null;
    $("expected").textContent = chart.expected && `Expected: ${chart.expected}${chart.lag === null ? "" : `, at most ${chart.lag} behind`}`;
    this.canvas.setAttribute("aria-label", `${track.label} of each node over time. ${$("expected").textContent}`);
    this.draw();
  }

  // Group the nodes that have the same history, failing nodes first.
  series() {
    const { run, track } = this, groups = new Map(), separate = track.kind !== "number" && run.names.length <= CHART.rows;
    run.names.forEach((_, node) => {
      const failing = run.failing.has(node), key = `${failing} ${separate || !track.rowOf ? node : track.rowOf[node]}`;
      if (!groups.has(key)) groups.set(key, { failing, nodes: [], values: track.of[node] });
      groups.get(key).nodes.push(node);
    });
    return [...groups.values()].sort((a, b) => b.failing - a.failing || b.nodes.length - a.nodes.length);
  }

  draw() {
    const { run, view } = this, numeric = this.track.kind === "number", all = this.series();
    const healthy = all.filter((s) => !s.failing), failing = all.filter((s) => s.failing);
    const rows = [...failing.slice(0, CHART.rows - Math.min(2, healthy.length)), ...healthy].slice(0, CHART.rows);
    this.height = numeric ? CHART.height : CHART.top + rows.length * CHART.row + CHART.bottom;
    this.width = this.canvas.parentElement.clientWidth;
    this.colours = new Colours(run);
    this.range = [run.sampleAt(view.from), run.sampleAt(view.to)];
    this.x = (seconds) => this.width * Math.max(0, Math.min(1, view.share(seconds)));
    $("axis").replaceChildren();
    const pen = penFor(this.canvas, this.width, this.height);
    pen.fillStyle = this.colours.fill(pen, HATCHED);
    run.ends.forEach((end, at) => pen.fillRect(this.x(end), 0, this.x(run.times[at + 1] ?? Infinity) - this.x(end), this.height));
    if (numeric) this.drawLines(pen, all); else rows.forEach((series, i) => this.drawBars(pen, series, CHART.top + i * CHART.row));
  }

  axisLabel(text, y, className) {
    const label = element("span", className, text);
    label.style.top = `${y}px`;
    $("axis").append(label);
  }

  drawLines(pen, all) {
    const { colours, limits } = this, { times, ends } = this.run, [first, last] = this.range;
    let low = Infinity, high = -Infinity;
    for (const values of [...all.map((s) => s.values), limits || []]) for (let at = first; at <= last; at++) {
      if (Number.isFinite(values[at])) { low = Math.min(low, values[at]); high = Math.max(high, values[at]); }
    }
    if (low > high) return this.axisLabel("not reported", this.height / 2, "soft");
    if (low === high) high += Math.max(1, Math.abs(high) / 100);
    const y = (value) => CHART.top + ((high - value) / (high - low)) * (this.height - CHART.top - CHART.bottom);
    pen.fillStyle = colours.of("line");
    for (const tick of roundTicks(low, high, 5).filter((t) => this.track.per > 1 || Number.isInteger(t))) {
      pen.fillRect(0, Math.round(y(tick)), this.width, 1);
      this.axisLabel(`${tick} ${this.track.unit}`, y(tick), "soft");
    }
    const stroke = (values, colour, width) => {
      Object.assign(pen, { strokeStyle: colours.of(colour), lineWidth: width });
      pen.beginPath();
      for (const [from, to, value] of this.spans(values)) {
        pen[Number.isFinite(values[from - 1]) && ends[from - 1] === times[from] ? "lineTo" : "moveTo"](this.x(times[from]), y(value));
        pen.lineTo(this.x(ends[to - 1]), y(value));
      }
      pen.stroke();
    };
    for (const failing of [false, true]) {
      const own = all.filter((s) => s.failing === failing);
      for (const s of own) stroke(s.values, failing ? "violated" : "chain0", own.length > FEW ? 1 : failing ? 2.5 : 1.5);
    }
    pen.setLineDash([5, 4]);
    if (limits) stroke(limits, "ink", 1.2);
  }

  // Yield [first sample, end sample, value] for each visible period with one known value.
  *spans(values) {
    for (let from = this.range[0], to; from <= this.range[1]; from = to) {
      for (to = from + 1; to <= this.range[1] && values[to] === values[from] && this.run.ends[to - 1] === this.run.times[to];) to++;
      if (Number.isFinite(values[from])) yield [from, to, values[from]];
    }
  }

  drawBars(pen, series, top) {
    const { run, track, colours } = this;
    this.axisLabel(run.formatNodes(series.nodes), top + CHART.row / 2, series.failing ? "word violated" : "");
    pen.fillStyle = colours.of("line");
    pen.fillRect(0, top + CHART.row / 2, this.width, 1);
    for (const [from, to, value] of this.spans(series.values)) {
      const left = this.x(run.times[from]), width = Math.max(1, this.x(run.ends[to - 1]) - left - 1), text = run.formatValue(track, series.nodes[0], from);
      const colour = track.kind === "state" ? colours.states[value] : colours.text(track, value);
      pen.fillStyle = colours.fill(pen, colour);
      pen.fillRect(left, top + 2, width, CHART.row - 4);
      const fits = Math.floor((text.length * (width - 8)) / pen.measureText(text).width);
      if (fits < Math.min(text.length, 6)) continue;
      pen.fillStyle = colour === HATCHED ? colours.of("ink") : bytesOf(colour)[1] > 120 ? "#000" : "#fff";
      pen.fillText(fits < text.length ? `${text.slice(0, fits - 2)}…` : text, left + 4, top + CHART.row / 2);
    }
  }

  // A verdict may quote the last value of a node that no longer reports one.
  describe(node, at) {
    const last = this.track.of[node].subarray(0, at + 1).findLastIndex(Number.isFinite), value = this.run.formatValue(this.track, node, last);
    return last === at ? value : `not reported${last < 0 ? "" : ` (last: ${value})`}`;
  }

  // List the values at the cursor, those of failing nodes first.
  show(at, seconds) {
    const { run, track } = this, items = [];
    if (at === run.samples) return $("values").replaceChildren(element("li", "", "Not observed at this time"));
    for (const failing of [true, false]) {
      const groups = new Map();
      run.names.forEach((_, node) => {
        if (run.failing.has(node) !== failing) return;
        const value = this.describe(node, at);
        if (!groups.has(value)) groups.set(value, []);
        groups.get(value).push(node);
      });
      for (const [value, nodes] of [...groups].slice(0, CHART.labelled)) {
        items.push(element("li", failing ? "word violated" : "", `${run.formatNodes(nodes)}: ${value}`));
      }
      if (groups.size > CHART.labelled) items.push(element("li", "", `${groups.size - CHART.labelled} more values`));
    }
    if (track.kind === "number" && Number.isFinite(this.limits?.[at])) items.push(element("li", "", `╌╌ bound: ${this.limits[at]}`));
    $("values").replaceChildren(element("li", "", `At ${formatTime(seconds, 1)}`), ...items);
  }
}
