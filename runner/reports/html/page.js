"use strict";
// The interactive parts of a run's report: per-node lanes, the connection graph and the node table.
// Text from nodes is rendered only through textContent or a canvas, never as markup.

const MISSING = null;
const CHAINS = 8;
const FEW = 60;
const $ = (id) => document.getElementById(id);

async function unpack(id) {
  const bytes = Uint8Array.from(atob($(id).textContent.trim()), (c) => c.charCodeAt(0));
  const stream = new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
  return JSON.parse(await new Response(stream).text());
}

// Decode a delta-encoded track. Each row holds pairs: samples since the last change, and the difference.
function decodeTrack(track, samples) {
  const rows = track.rows.map((row) => {
    const out = new Float64Array(samples).fill(NaN);
    let at = 0, value = 0;
    for (let i = 0; i < row.length; i += 2) {
      at += row[i];
      if (row[i + 1] !== MISSING) value += row[i + 1];
      const end = i + 2 < row.length ? at + row[i + 2] : samples;
      out.fill(row[i + 1] === MISSING ? NaN : value / track.per, at, end);
    }
    return out;
  });
  return { ...track, rowOf: track.of, of: track.of.map((i) => rows[i]) };
}

class Run {
  constructor(data) {
    Object.assign(this, { names: data.names, times: data.times, states: data.states, edges: data.edges, graph: data.graph });
    this.samples = data.times.length;
    this.tracks = data.tracks.map((t) => decodeTrack(t, this.samples));
    const track = (key) => this.tracks.find((t) => t.key === key);
    this.state = track("state");
    this.chain = track("chain");
    this.cut = track("cut");
    if (this.graph) this.tracks.splice(1, 0, this.peers());
  }

  // Build a track with each node's peer count.
  peers() {
    const now = new Float64Array(this.names.length);
    const of = this.names.map(() => new Float64Array(this.samples).fill(NaN));
    let next = 0;
    for (let at = 0; at < this.samples; at++) {
      for (; next < this.edges.length && this.edges[next][0] <= at; next++) {
        for (const i of this.edges[next][1]) now[i]++;
        for (const i of this.edges[next][2]) now[i]--;
      }
      if (next) for (let i = 0; i < now.length; i++) of[i][at] = now[i];
    }
    return { key: "peers", label: "Peers", kind: "number", unit: "", per: 1, texts: [], of };
  }

  // Return the connections at a sample, as pairs of node indexes.
  connectionsAt(at) {
    if (this.connectionsSample === undefined || at < this.connectionsSample) { this.pairs = new Map(); this.nextEdge = 0; this.version = 0; }
    this.connectionsSample = at;
    for (; this.nextEdge < this.edges.length && this.edges[this.nextEdge][0] <= at; this.nextEdge++) {
      const [, came, went] = this.edges[this.nextEdge], size = this.names.length;
      for (let i = 0; i < came.length; i += 2) this.pairs.set(came[i] * size + came[i + 1], [came[i], came[i + 1]]);
      for (let i = 0; i < went.length; i += 2) this.pairs.delete(went[i] * size + went[i + 1]);
    }
    return this.pairs;
  }

  sampleAt(seconds) {
    let low = 0, high = this.samples - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.times[middle] <= seconds) low = middle; else high = middle - 1;
    }
    return low;
  }

  formatValue(track, node, at) {
    const value = track.of[node][at];
    if (Number.isNaN(value)) return "–";
    if (track.kind === "state") return this.states[value];
    if (track.kind === "chain") return letter(value);
    if (track.kind === "text") return track.texts[value];
    return `${Number(value.toFixed(3))}${track.unit ? " " + track.unit : ""}`;
  }
}

const letter = (chain) => String.fromCharCode(65 + (chain % 26)) + (chain >= 26 ? Math.floor(chain / 26) : "");
const bytesOf = (colour) => {
  const pen = document.createElement("canvas").getContext("2d", { willReadFrequently: true });
  pen.fillStyle = colour;
  pen.fillRect(0, 0, 1, 1);
  return pen.getImageData(0, 0, 1, 1).data;
};

class Colours {
  constructor(run) {
    const style = getComputedStyle(document.documentElement);
    this.of = (name) => style.getPropertyValue(`--${name}`).trim();
    this.states = run.states.map((_, i) => this.of(["nochain", "starting", "paused", "down", "silent", "unseen"][i]));
    this.chains = Array.from({ length: CHAINS }, (_, i) => this.of(`chain${i}`));
    this.run = run;
  }

  node(i, at) {
    const state = this.run.state.of[i][at];
    if (Number.isNaN(state)) return this.of("unseen");
    const chain = this.run.chain ? this.run.chain.of[i][at] : NaN;
    return state === 0 && !Number.isNaN(chain) ? this.chains[chain % CHAINS] : this.states[state];
  }
}

// One row per node, on the same time axis as the fault timeline.
class Lanes {
  constructor(run, from, to) {
    Object.assign(this, { run, from, to, canvas: $("lanes"), names: $("names"), track: run.state });
    this.order = run.names.map((_, i) => i);
    if (run.names.length > FEW) {
      // Single rows are too thin to read, so group the nodes that have the same history.
      const story = (i) => [run.chain, run.state].map((t) => (t ? t.rowOf[i] : 0));
      const stories = this.order.map(story);
      this.order.sort((a, b) => stories[a][0] - stories[b][0] || stories[a][1] - stories[b][1] || a - b);
    }
  }

  draw() {
    const { run, canvas, track } = this, count = run.names.length, ratio = devicePixelRatio || 1;
    const high = count <= FEW ? 16 : Math.max(1, Math.floor(720 / count));
    const width = Math.max(1, Math.round(canvas.parentElement.clientWidth * ratio));
    canvas.style.height = `${high * count}px`;
    const columns = Math.min(width, 2400), picture = new ImageData(columns, count);
    const colours = new Colours(run), paint = this.painter(colours), known = new Map();
    for (let x = 0; x < columns; x++) {
      const at = run.sampleAt(this.from + ((x + 0.5) / columns) * (this.to - this.from));
      for (let i = 0; i < count; i++) {
        const colour = paint(this.order[i], at);
        if (!known.has(colour)) known.set(colour, bytesOf(colour));
        picture.data.set(known.get(colour), 4 * (i * columns + x));
      }
    }
    const small = document.createElement("canvas");
    small.width = columns; small.height = count;
    small.getContext("2d").putImageData(picture, 0, 0);
    canvas.width = width; canvas.height = Math.round(high * count * ratio);
    const pen = canvas.getContext("2d");
    pen.imageSmoothingEnabled = false;
    pen.drawImage(small, 0, 0, canvas.width, canvas.height);
    pen.fillStyle = colours.of("ground");
    if (high >= 8) for (let i = 1; i < count; i++) pen.fillRect(0, Math.round(i * high * ratio), canvas.width, ratio);
    this.label(high, ratio, colours);
    this.high = high;
  }

  // Return a function from node and sample to a colour: a gradient for numbers, otherwise one per value.
  painter(colours) {
    const { run, track } = this;
    if (track.kind === "state" || track.kind === "chain") return (i, at) => colours.node(i, at);
    if (track.kind === "text") return (i, at) => {
      const value = track.of[i][at];
      return Number.isNaN(value) ? colours.of("unseen") : colours.chains[value % CHAINS];
    };
    const grows = track.key === "height" || track.key === "finalized", top = grows ? this.maxima() : null;
    const size = (i, at) => (top ? top[at] - track.of[i][at] : Math.abs(track.of[i][at]));
    let most = 0;
    for (let i = 0; i < run.names.length; i++) for (let at = 0; at < run.samples; at++) most = Math.max(most, size(i, at) || 0);
    const shades = Array.from({ length: 17 }, (_, i) => mixColours(colours.of("low"), colours.of("high"), i / 16));
    const unseen = colours.of("unseen"), scale = most || 1;
    this.scale = [grows ? "highest" : "0", `${Number(most.toFixed(2))} ${grows ? "behind" : track.unit}`.trim()];
    return (i, at) => {
      const value = size(i, at);
      return Number.isNaN(value) ? unseen : shades[Math.ceil((16 * value) / scale)];
    };
  }

  maxima() {
    const top = new Float64Array(this.run.samples).fill(-Infinity);
    for (const row of this.track.of) for (let at = 0; at < top.length; at++) if (row[at] > top[at]) top[at] = row[at];
    return top;
  }

  label(high, ratio, colours) {
    const canvas = this.names, width = canvas.parentElement.clientWidth;
    canvas.style.height = this.canvas.style.height;
    canvas.width = Math.round(width * ratio); canvas.height = this.canvas.height;
    const pen = canvas.getContext("2d"), step = Math.max(1, Math.ceil(13 / high));
    pen.scale(ratio, ratio);
    pen.font = "12px system-ui, sans-serif";
    pen.textAlign = "right"; pen.textBaseline = "middle";
    pen.fillStyle = colours.of("ink");
    for (let i = 0; i < this.run.names.length; i += step) pen.fillText(this.run.names[this.order[i]], width, (i + 0.5) * high, width);
  }
}

function mixColours(a, b, share) {
  const from = bytesOf(a), to = bytesOf(b);
  return `rgb(${[0, 1, 2].map((i) => Math.round(from[i] + (to[i] - from[i]) * share)).join(",")})`;
}

// The connection graph at one sample, grouped by component. Colours are forks; a ring marks a partitioned node.
class Graph {
  constructor(run) { Object.assign(this, { run, canvas: $("graph"), places: [] }); }

  groups(at) {
    const { run } = this, parent = run.names.map((_, i) => i);
    const root = (i) => { while (parent[i] !== i) i = parent[i] = parent[parent[i]]; return i; };
    const away = (i) => run.state.of[i][at] === 2 || run.state.of[i][at] === 3;
    if (run.graph) for (const [a, b] of run.connectionsAt(at).values()) if (!away(a) && !away(b)) parent[root(a)] = root(b);
    const found = new Map();
    run.names.forEach((_, i) => {
      const key = away(i) ? "away" : run.graph ? root(i) : "all";
      if (!found.has(key)) found.set(key, []);
      found.get(key).push(i);
    });
    const gone = found.get("away") || [];
    found.delete("away");
    const all = [...found.values()].sort((a, b) => b.length - a.length || a[0] - b[0]);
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

  draw(at) {
    const { run, canvas } = this, ratio = devicePixelRatio || 1, width = canvas.parentElement.clientWidth;
    const height = Math.min(460, Math.max(260, width * 0.5)), few = run.names.length <= FEW, colours = new Colours(run);
    canvas.style.height = `${height}px`;
    canvas.width = Math.round(width * ratio); canvas.height = Math.round(height * ratio);
    const groups = this.groups(at), pen = canvas.getContext("2d");
    this.layOut(groups, width, height);
    pen.scale(ratio, ratio);
    pen.lineWidth = few ? 1.2 : 0.5;
    pen.strokeStyle = colours.of("soft");
    pen.globalAlpha = few ? 0.6 : 0.18;
    pen.beginPath();
    if (run.graph) for (const [a, b] of run.connectionsAt(at).values()) { pen.moveTo(...this.places[a]); pen.lineTo(...this.places[b]); }
    pen.stroke();
    pen.globalAlpha = 1;
    const size = few ? 9 : Math.max(2, 8 - Math.log2(run.names.length / 60) * 1.4);
    pen.font = "12px system-ui, sans-serif"; pen.textAlign = "center";
    run.names.forEach((name, i) => {
      const [x, y] = this.places[i], state = run.state.of[i][at];
      pen.beginPath(); pen.arc(x, y, size, 0, 2 * Math.PI);
      pen.fillStyle = colours.node(i, at); pen.fill();
      if (few && run.cut && run.cut.of[i][at] > 0) { pen.strokeStyle = colours.of("force"); pen.lineWidth = 3; pen.stroke(); }
      if (state === 3 || state === 4) {
        pen.strokeStyle = colours.of(state === 3 ? "soft" : "ink"); pen.lineWidth = few ? 2 : 1;
        pen.beginPath(); pen.moveTo(x - size, y - size); pen.lineTo(x + size, y + size);
        pen.moveTo(x + size, y - size); pen.lineTo(x - size, y + size); pen.stroke();
      }
      pen.fillStyle = colours.of("ink");
      if (few) pen.fillText(name, x, y + size + 13, 90);
    });
    return groups;
  }
}

class Page {
  constructor(run) {
    const scale = $("slider").dataset;
    Object.assign(this, { run, from: Number(scale.from), to: Number(scale.to), slider: $("slider"), at: -1 });
    this.lanes = new Lanes(run, this.from, this.to);
    this.graph = new Graph(run);
    this.first = run.sampleAt(this.from);
    Object.assign(this.slider, { min: this.first, max: run.samples - 1, step: 1 });
    this.slider.addEventListener("input", () => this.show(Number(this.slider.value)));
    document.querySelectorAll("[data-at]").forEach((b) => b.addEventListener("click", () => this.show(run.sampleAt(Number(b.dataset.at)))));
    $("lanes").addEventListener("pointermove", (event) => this.showTooltip(event));
    $("lanes").addEventListener("click", (event) => this.show(this.hitTest(event)[1]));
    $("play").addEventListener("click", () => this.play());
    $("all-nodes").addEventListener("toggle", () => this.table());
    this.choices();
    const again = () => { this.lanes.draw(); this.show(this.at); };
    new ResizeObserver(() => { if (this.width !== innerWidth) { this.width = innerWidth; again(); } }).observe(document.body);
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", again);
    this.width = innerWidth;
    this.pick(run.state);
    this.show(run.sampleAt(Number(scale.at)));
    document.body.dataset.ready = "yes";
  }

  choices() {
    for (const track of this.run.tracks.filter((t) => t.kind !== "chain")) {
      const label = document.createElement("label"), input = document.createElement("input"), text = document.createElement("span");
      Object.assign(input, { type: "radio", name: "shown", value: track.key, checked: track === this.run.state });
      input.addEventListener("change", () => this.pick(track));
      text.textContent = track.label;
      label.append(input, text);
      $("pick").append(label);
    }
  }

  pick(track) {
    this.lanes.track = track;
    this.lanes.draw();
    this.drawLegend(track);
  }

  // Draw the legend of the lanes.
  drawLegend(track) {
    const colours = new Colours(this.run), entries = [];
    if (track.kind === "text") track.texts.slice(0, 12).forEach((text, i) => entries.push([colours.chains[i % CHAINS], text]));
    else if (track.kind === "number") entries.push([colours.of("low"), this.lanes.scale[0]], [colours.of("high"), this.lanes.scale[1]], [colours.of("unseen"), "not reported"]);
    else {
      const seen = (row) => new Set(row.flatMap((r) => [...new Set(r)]));
      const chains = this.run.chain ? [...seen(this.run.chain.of)].filter((c) => !Number.isNaN(c)).sort((a, b) => a - b) : [];
      chains.slice(0, CHAINS).forEach((c) => entries.push([colours.chains[c], chains.length > 1 ? `on chain ${letter(c)}` : "up"]));
      const states = seen(this.run.state.of);
      this.run.states.forEach((state, i) => { if (states.has(i) && (i || !chains.length)) entries.push([colours.states[i], state]); });
    }
    $("key").replaceChildren(...entries.map(([colour, text]) => {
      const item = document.createElement("li"), box = document.createElement("i");
      box.style.background = colour;
      item.append(box, text);
      return item;
    }));
  }

  show(at) {
    this.at = at = Math.max(this.first, Math.min(at, this.run.samples - 1));
    const { run } = this, seconds = run.times[at];
    this.slider.value = at;
    this.slider.setAttribute("aria-valuetext", `${seconds.toFixed(1)} seconds`);
    $("cursor").style.left = `${(100 * (seconds - this.from)) / (this.to - this.from)}%`;
    const groups = this.graph.draw(at), count = (test) => run.names.filter((_, i) => test(i)).length;
    const chains = run.chain ? new Set(run.names.map((_, i) => run.chain.of[i][at]).filter((c) => !Number.isNaN(c))).size : 0;
    const parts = groups.filter((g) => g.some((i) => ![2, 3].includes(run.state.of[i][at]))).length;
    const words = run.states.map((state, i) => [count((n) => run.state.of[n][at] === i), state]).filter(([n]) => n).map(([n, state]) => `${n} ${state}`);
    if (run.graph) words.push(parts === 1 ? "all connected" : `${parts} components`);
    if (chains > 1) words.push(`${chains} chains`);
    const cut = run.cut ? count((n) => run.cut.of[n][at] > 0) : 0;
    if (cut) words.push(`${cut} cut off from others`);
    $("moment").textContent = `${seconds >= 0 ? "+" : ""}${seconds.toFixed(1)} s`;
    $("summary").textContent = words.join(" · ");
    $("graph").setAttribute("aria-label", `The network at ${seconds.toFixed(1)} seconds: ${words.join(", ")}`);
    this.table();
  }

  table() {
    if (!$("all-nodes").open) return;
    const { run, at } = this, cells = (kind, words) => {
      const row = document.createElement("tr");
      row.append(...words.map((word) => { const cell = document.createElement(kind); cell.textContent = word; return cell; }));
      return row;
    };
    $("nodes").replaceChildren(cells("th", ["node", ...run.tracks.map((t) => (t === run.state ? "state" : t.label.toLowerCase()))]),
      ...run.names.map((name, i) => cells("td", [name, ...run.tracks.map((t) => run.formatValue(t, i, at))])));
  }

  hitTest(event) {
    const box = $("lanes").getBoundingClientRect(), share = (event.clientX - box.left) / box.width;
    const node = Math.floor((event.clientY - box.top) / this.lanes.high);
    return [this.lanes.order[Math.max(0, Math.min(node, this.run.names.length - 1))], this.run.sampleAt(this.from + share * (this.to - this.from))];
  }

  showTooltip(event) {
    const [node, at] = this.hitTest(event), { run } = this;
    const lines = run.tracks.map((t) => `${t === run.state ? "state" : t.label.toLowerCase()}: ${run.formatValue(t, node, at)}`);
    $("lanes").title = `${run.names[node]} at ${run.times[at].toFixed(1)} s\n${lines.join("\n")}`;
  }

  play() {
    clearInterval(this.playing);
    const begins = $("play").textContent === "Play";
    $("play").textContent = begins ? "Pause" : "Play";
    if (!begins) return;
    if (this.at >= this.run.samples - 1) this.show(this.first);
    this.playing = setInterval(() => {
      if (this.at >= this.run.samples - 1) this.play(); else this.show(this.at + 1);
    }, 120);
  }
}

unpack("recording").then((data) => new Page(new Run(data))).catch((error) => {
  $("summary").textContent = `This browser cannot display the interactive charts (${error.message}); all results are in the tables below.`;
});
