// Connects the report's parts through one time cursor and one zoom range. The URL fragment records the view.

const MIN_ZOOM_S = 0.5;
const DRAG_PX = 6;
const END_MARGIN = 0.03;

// The visible time range.
class TimeView {
  constructor(start, end) {
    Object.assign(this, { start, end, limit: end + END_MARGIN * (end - start) });
    this.set(start, this.limit);
  }

  set(from, to) {
    const width = Math.min(Math.max(to - from, MIN_ZOOM_S), this.limit - this.start);
    this.from = Math.max(this.start, Math.min(from, this.limit - width));
    this.to = this.from + width;
    this.isZoomed = width < this.limit - this.start - 1e-6;
  }

  share(seconds) { return (seconds - this.from) / (this.to - this.from); }

  timeAt(share) { return this.from + share * (this.to - this.from); }
}

// Fill a fieldset with radio buttons.
function addChoices(box, items, chosen, label, choose) {
  box.querySelectorAll("label").forEach((old) => old.remove());
  items.forEach((item) => {
    const choice = element("label", ""), input = Object.assign(element("input", ""), { type: "radio", name: box.id, checked: item === chosen });
    input.addEventListener("change", () => choose(item));
    choice.append(input, element("span", "", label(item)));
    box.append(choice);
  });
}

class Page {
  constructor(data) {
    const run = new Run(data), scale = $("slider").dataset, view = new TimeView(Number(scale.from), Number(scale.to));
    Object.assign(this, { run, view, violations: data.violations, opensAt: Number(scale.at), slider: $("slider"), width: innerWidth });
    this.lanes = new Lanes(run, view);
    this.graph = new Graph(run);
    this.chart = $("chart") && new FactChart(run, view);
    this.logs = $("logs") && new LogPanel(run, data.logs, (seconds) => this.seek(seconds), () => this.updateLink());
    this.listen();
    this.openLink();
    document.body.dataset.ready = "yes";
  }

  listen() {
    const { run, view } = this, click = (selector, act) => document.querySelectorAll(selector).forEach((e) => e.addEventListener("click", () => act(e)));
    this.slider.addEventListener("input", () => this.seek(run.times[this.slider.value] ?? 0));
    click("button[data-at]", (button) => {
      this.seek(Number(button.dataset.at));
      if (!$("trace").contains(button)) $("trace").scrollIntoView();
    });
    click("[data-violation]", (button) => { this.select(Number(button.dataset.violation)); this.seek(this.opensAt); });
    click("[data-zoom]", (button) => {
      const half = (Number(button.dataset.zoom) * (view.to - view.from)) / 2;
      this.zoom(this.seconds - half, this.seconds + half);
    });
    click("#play", () => this.play());
    click("#link", (link) => navigator.clipboard?.writeText(link.href).then(() => { link.textContent = "Link copied"; }, () => {}));
    document.querySelectorAll("#trace .plot").forEach((plot) => plot.addEventListener("pointerdown", (event) => this.drag(plot, event)));
    $("lanes").addEventListener("pointermove", (event) => this.showTooltip(event));
    $("all-nodes").addEventListener("toggle", () => { this.table(); this.updateLink(); });
    addEventListener("hashchange", () => this.openLink());
    const again = () => { this.draw(); this.drawLegend(this.lanes.track); this.show(this.seconds); };
    new ResizeObserver(() => { if (this.width !== innerWidth) { this.width = innerWidth; again(); } }).observe(document.body);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", again);
  }

  // Apply a fragment such as #t=12.5&from=10&to=20&violation=2&log-text=panic. Invalid parts take their defaults.
  openLink() {
    const fields = new URLSearchParams(location.hash.slice(1)), { run, view } = this;
    const number = (key, otherwise) => (Number.isFinite(parseFloat(fields.get(key))) ? parseFloat(fields.get(key)) : otherwise);
    const violation = number("violation", 1) - 1, tracks = run.tracks.filter((t) => t.kind !== "chain");
    view.set(number("from", view.start), number("to", view.limit));
    this.lanes.track = tracks.find((t) => t.key === fields.get("lanes")) ?? run.state;
    addChoices($("pick"), tracks, this.lanes.track, (t) => t.label, (t) => this.pick(t));
    $("all-nodes").open = fields.has("table");
    this.logs?.restore(fields);
    this.select(this.violations[violation] ? violation : 0, fields.get("chart"));
    this.draw();
    this.drawLegend(this.lanes.track);
    this.show(number("t", this.opensAt));
  }

  updateLink() {
    const { view, lanes, chart } = this, round = (t) => Number(t.toFixed(3));
    const fields = {
      t: round(this.seconds),
      ...(view.isZoomed && { from: round(view.from), to: round(view.to) }),
      ...(this.violation && { violation: this.violation + 1 }),
      ...(chart && { chart: chart.track.key }),
      ...(lanes.track !== this.run.state && { lanes: lanes.track.key }),
      ...($("all-nodes").open && { table: 1 }),
      ...this.logs?.fields(),
    };
    Object.assign($("link"), { href: `#${new URLSearchParams(fields)}`, textContent: "Link to this time" });
  }

  // Show one violation, and highlight its nodes. `chartKey` names the track to plot, if not the first.
  select(index, chartKey) {
    const { run, chart } = this, violation = this.violations[index];
    this.violation = index;
    if (violation) {
      run.failing = new Set(violation.nodes.map((name) => run.names.indexOf(name)));
      // The first sample from then on shows the violation. Samples round times to 0.01 s, older verdicts to 0.1 s.
      const rounding = violation.at === Number(violation.at.toFixed(1)) ? 0.055 : 0.0055;
      this.opensAt = Math.max(violation.at, run.times.find((t) => t >= violation.at - rounding) ?? violation.at);
      document.querySelectorAll(".violation").forEach((part, i) => { part.hidden = i !== index; });
      document.querySelectorAll("[data-violation]").forEach((button, i) => button.setAttribute("aria-pressed", i === index));
      const charts = violation.charts.filter((c, i, all) => run.track(c.track) && all.findIndex((o) => o.track === c.track) === i);
      const chosen = charts.find((c) => c.track === chartKey) ?? charts[0];
      addChoices($("charts"), charts, chosen, (c) => (c.track === "state" ? "Node state" : run.track(c.track).label), (c) => { chart.select(c); this.show(this.seconds); });
      chart.select(chosen);
    }
    this.logs?.filter();
  }

  // A click on a plot moves the cursor, and a drag zooms.
  drag(plot, down) {
    if (down.button) return;
    const box = plot.getBoundingClientRect(), band = element("span", "selection"), { view } = this;
    const share = (event) => Math.max(0, Math.min(1, (event.clientX - box.left) / box.width));
    const range = (event) => [share(down), share(event)].sort((a, b) => a - b);
    plot.append(band);
    plot.setPointerCapture(down.pointerId);
    plot.onpointermove = (event) => { band.style.inset = `0 ${100 - 100 * range(event)[1]}% 0 ${100 * range(event)[0]}%`; };
    plot.onpointerup = plot.onpointercancel = (event) => {
      band.remove();
      plot.onpointermove = plot.onpointerup = plot.onpointercancel = null;
      if (event.type === "pointercancel") return;
      if (Math.abs(event.clientX - down.clientX) < DRAG_PX) this.seek(view.timeAt(share(event)));
      else this.zoom(...range(event).map((s) => view.timeAt(s)));
    };
  }

  zoom(from, to) {
    this.view.set(from, to);
    this.draw();
    this.show(Math.max(this.view.from, Math.min(this.seconds, this.view.to)));
  }

  // Move the cursor, and pan to keep it in view.
  seek(seconds) {
    const { view } = this, half = (view.to - view.from) / 2;
    if (view.isZoomed && (seconds < view.from || seconds > view.to)) { view.set(seconds - half, seconds + half); this.draw(); }
    this.show(seconds);
  }

  // Draw everything that depends on the zoom range.
  draw() {
    const { run, view } = this, { style } = $("trace");
    style.setProperty("--left", `${100 * view.share(view.start)}%`);
    style.setProperty("--right", `${100 - 100 * view.share(view.end)}%`);
    for (const axis of $("trace").querySelectorAll(".ticks")) {
      axis.replaceChildren(...roundTicks(view.from, view.to, Math.max(3, Math.floor(axis.clientWidth / 55))).map((t) => (
        Object.assign(element("span", "", t), { style: `left:${100 * view.share(t)}%` }))));
    }
    Object.assign(this.slider, { min: run.sampleAt(view.from), max: run.sampleAt(view.to), step: 1 });
    $("reset").disabled = !view.isZoomed;
    this.lanes.draw();
    this.chart?.draw();
  }

  pick(track) {
    this.lanes.track = track;
    this.lanes.draw();
    this.drawLegend(track);
    this.updateLink();
  }

  // Draw the legend of the lanes.
  drawLegend(track) {
    const colours = new Colours(this.run), entries = [];
    if (track.kind === "text") track.texts.slice(0, 12).forEach((text, i) => entries.push([colours.text(track, i), text]));
    else if (track.kind === "number") entries.push([colours.of("low"), this.lanes.scale[0]], [colours.of("high"), this.lanes.scale[1]]);
    else {
      const seen = (row) => new Set(row.flatMap((r) => [...new Set(r)]));
      const chains = this.run.chain ? [...seen(this.run.chain.of)].filter((c) => !Number.isNaN(c)).sort((a, b) => a - b) : [];
      chains.slice(0, CHAINS).forEach((c) => entries.push([colours.chains[c], chains.length > 1 ? `on chain ${letter(c)}` : "up"]));
      const states = seen(this.run.state.of);
      this.run.states.forEach((state, i) => { if (states.has(i) && (i || !chains.length)) entries.push([colours.states[i], state]); });
    }
    if (track !== this.run.state) entries.push([HATCHED, "not observed"]);
    $("key").replaceChildren(...entries.map(([colour, text]) => {
      const item = document.createElement("li"), box = document.createElement("i");
      if (colour === HATCHED) box.className = "unobserved"; else box.style.background = colour;
      item.append(box, text);
      return item;
    }));
  }

  // Update everything that depends on the cursor.
  show(seconds) {
    const { run, view } = this, at = run.observedAt(seconds);
    Object.assign(this, { seconds });
    this.slider.value = run.sampleAt(seconds);
    this.slider.setAttribute("aria-valuetext", `${seconds.toFixed(1)} seconds`);
    $("trace").style.setProperty("--cursor", `${100 * view.share(seconds)}%`);
    this.chart?.show(at, seconds);
    this.logs?.show(seconds);
    this.graph.draw(at, seconds);
    this.lanes.label(seconds);
    this.updateLink();
    const count = (test) => run.names.filter((_, i) => !run.helpers.has(i) && test(i)).length;
    const chains = run.chain ? new Set(run.names.map((_, i) => run.chain.of[i][at]).filter((c) => !Number.isNaN(c))).size : 0;
    const parts = this.graph.components;
    const words = run.states.map((state, i) => [count((n) => run.state.of[n][at] === i), state]).filter(([n]) => n).map(([n, state]) => `${n} ${state}`);
    if (run.participants.length) words.unshift(`${run.participants.length} participants`);
    if (run.graph && at < run.samples) words.push(parts === 1 ? "all connected" : `${parts} components`);
    if (chains > 1) words.push(`${chains} chains`);
    const cut = run.cut ? count((n) => run.cut.of[n][at] > 0) : 0;
    if (cut) words.push(`${cut} cut off from others`);
    run.versions?.texts.forEach((version) => {
      const nodes = count((n) => run.versionOf(n, seconds) === version);
      if (nodes) words.push(`${nodes} on ${version}`);
    });
    $("moment").textContent = formatTime(seconds, 1);
    $("summary").textContent = words.join(" · ");
    $("graph").setAttribute("aria-label", `The network at ${seconds.toFixed(1)} seconds: ${words.join(", ")}`);
    this.table();
  }

  table() {
    if (!$("all-nodes").open) return;
    const { run, seconds } = this, cells = (kind, words) => {
      const row = document.createElement("tr");
      row.append(...words.map((word) => { const cell = document.createElement(kind); cell.textContent = word; return cell; }));
      return row;
    };
    const owner = (text) => (run.participants.length ? [text] : []);
    $("nodes").replaceChildren(cells("th", [...owner("participant"), "node", ...run.tracks.map((t) => (t === run.state ? "state" : t.label.toLowerCase()))]),
      ...run.order.map((i) => cells("td", [...owner(run.participantOf.get(i) ?? "–"), run.names[i], ...run.tracks.map((t) => run.formatValue(t, i, run.indexAt(t, seconds)))])));
  }

  hitTest(event) {
    const box = $("lanes").getBoundingClientRect(), share = (event.clientX - box.left) / box.width;
    const node = Math.floor((event.clientY - box.top) / this.lanes.high);
    return [this.lanes.order[Math.max(0, Math.min(node, this.run.names.length - 1))], this.view.timeAt(share)];
  }

  showTooltip(event) {
    const [node, seconds] = this.hitTest(event), { run } = this, at = run.observedAt(seconds);
    const lines = run.tracks.map((t) => `${t === run.state ? "state" : t.label.toLowerCase()}: ${run.formatValue(t, node, run.indexAt(t, seconds))}`);
    $("lanes").title = `${run.names[node]} at ${(run.times[at] ?? seconds).toFixed(1)} s\n${lines.join("\n")}`;
  }

  play() {
    clearInterval(this.playing);
    const begins = $("play").textContent === "Play";
    $("play").textContent = begins ? "Pause" : "Play";
    if (!begins) return;
    const next = () => this.run.times[this.run.sampleAt(this.seconds) + 1];
    if (next() === undefined) this.seek(this.view.start);
    this.playing = setInterval(() => (next() === undefined ? this.play() : this.seek(next())), 120);
  }
}

unpack("recording").then((data) => new Page(data)).catch((error) => {
  $("summary").textContent = `This browser cannot display the interactive charts (${error.message}); all results are in the tables below.`;
});
