"use strict";
// Decodes a run's recording, and has the formatting and drawing functions that the other scripts share.
// Text from nodes is rendered only through textContent or a canvas, never as markup.

const MISSING = null;
const CHAINS = 8;
const FEW = 60;
const UNOBSERVED = 5;
const MIN_GAP_S = 2;
const $ = (id) => document.getElementById(id);
const element = (tag, className, textContent = "") => Object.assign(document.createElement(tag), { className, textContent });
const formatTime = (seconds, digits) => `${seconds >= 0 ? "+" : ""}${seconds.toFixed(digits)} s`;

// Size and clear a canvas, and return a context that draws in CSS pixels.
function penFor(canvas, width, height) {
  const ratio = devicePixelRatio || 1, pen = canvas.getContext("2d");
  canvas.style.height = `${height}px`;
  canvas.width = Math.round(width * ratio); canvas.height = Math.round(height * ratio);
  pen.scale(ratio, ratio);
  return Object.assign(pen, { font: "12px system-ui, sans-serif", textBaseline: "middle" });
}

// Return round values between two numbers, in at most `count` steps.
function roundTicks(low, high, count) {
  const least = (high - low) / count, step = [1, 2, 5, 10].map((m) => m * 10 ** Math.floor(Math.log10(least))).find((s) => s >= least);
  return Array.from({ length: count + 1 }, (_, i) => Number(((Math.ceil(low / step) + i) * step).toPrecision(15))).filter((t) => t <= high);
}

// Return the highest value of any node at each sample.
function maxima(track, samples) {
  const top = new Float64Array(samples).fill(-Infinity);
  for (const row of new Set(track.of)) for (let at = 0; at < samples; at++) if (row[at] > top[at]) top[at] = row[at];
  return top;
}

async function unpack(id) {
  const binary = atob($(id).textContent), bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  const stream = new Response(bytes).body.pipeThrough(new DecompressionStream("gzip"));
  return JSON.parse(await new Response(stream).text());
}

// Decode a delta-encoded track. Each row holds pairs: samples since the last change, and the difference.
// The extra last value stays unknown. It stands for all times without a sample.
function decodeTrack(track, samples) {
  const rows = track.rows.map((row) => {
    const out = new Float64Array(samples + 1).fill(NaN);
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
    this.tracks = data.tracks.map((t) => decodeTrack(t, t.times?.length ?? this.samples));
    this.failing = new Set();
    Object.assign(this, { participants: data.participants, helpers: new Set(data.helpers), voteless: new Set(data.voteless) });
    this.participantOf = new Map(this.participants.flatMap(([name, clients]) => clients.map((i) => [i, name])));
    // The display order: each participant's clients together, then the other nodes.
    this.order = [...this.participantOf.keys(), ...this.names.map((_, i) => i).filter((i) => !this.participantOf.has(i))];
    this.state = this.track("state");
    this.chain = this.track("chain");
    this.cut = this.track("cut");
    this.versions = this.track("running_version");
    for (const row of this.state.of) row[this.samples] = UNOBSERVED;
    // A sample lasts until the next one. The last one, and one before a gap, last for the usual interval.
    const steps = this.times.slice(1).map((t, at) => t - this.times[at]), usual = steps.toSorted((a, b) => a - b)[steps.length >> 1] ?? 0;
    this.ends = this.times.map((t, at) => (steps[at] <= Math.max(MIN_GAP_S, 4 * usual) ? this.times[at + 1] : t + usual));
    if (this.graph) this.tracks.splice(1, 0, this.peers());
  }

  track(key) { return this.tracks.find((t) => t.key === key); }

  formatNodes(nodes) {
    return nodes.length > 3 ? `${this.names[nodes[0]]} and ${nodes.length - 1} more` : nodes.map((i) => this.names[i]).join(", ");
  }

  versionOf(node, seconds) { return this.versions?.texts[this.versions.of[node][this.indexAt(this.versions, seconds)]]; }

  // Return a node's name, with its version in a mixed network.
  label(node, seconds) {
    const version = this.versionOf(node, seconds);
    return version ? `${this.names[node]} (${version})` : this.names[node];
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
    return { key: "degree", label: "Peers", kind: "number", unit: "", per: 1, texts: [], of };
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

  sampleAt(seconds, times = this.times) {
    let low = 0, high = Math.max(0, times.length - 1);
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (times[middle] <= seconds) low = middle; else high = middle - 1;
    }
    return low;
  }

  // Return the sample that shows a time, or `samples` if the nodes were not observed then.
  observedAt(seconds) {
    const at = this.sampleAt(seconds);
    return seconds >= this.times[at] && seconds <= this.ends[at] ? at : this.samples;
  }

  // Return the index of a track's values at a time. A track of events has its own times.
  indexAt(track, seconds) { return track.times ? this.sampleAt(seconds, track.times) : this.observedAt(seconds); }

  formatValue(track, node, at) {
    const value = track.of[node][at];
    if (!Number.isFinite(value)) return "–";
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

// The colour of all that was not observed. Painters show the hatching through it.
const HATCHED = "transparent";

class Colours {
  constructor(run) {
    const style = getComputedStyle(document.documentElement);
    this.of = (name) => style.getPropertyValue(`--${name}`).trim();
    this.states = run.states.map((_, i) => (i === UNOBSERVED ? HATCHED : this.of(["nochain", "starting", "paused", "down", "silent", "", "violated"][i])));
    this.chains = Array.from({ length: CHAINS }, (_, i) => this.of(`chain${i}`));
    this.run = run;
  }

  // Return a fill style for a colour: the colour itself, or the hatching.
  fill(pen, colour) {
    if (colour !== HATCHED) return colour;
    const tile = document.createElement("canvas"), tilePen = Object.assign(tile, { width: 6, height: 6 }).getContext("2d");
    tilePen.fillStyle = this.of("hatch");
    for (let i = 0; i < 6; i++) tilePen.fillRect(i, 5 - i, 1, 1);
    return pen.createPattern(tile, "repeat");
  }

  text(track, index) { return this.chains[{ true: 0, false: 1 }[track.texts[index]] ?? index % CHAINS]; }

  node(i, at) {
    const state = this.run.state.of[i][at];
    if (Number.isNaN(state)) return HATCHED;
    const chain = this.run.chain ? this.run.chain.of[i][at] : NaN;
    return state === 0 && !Number.isNaN(chain) ? this.chains[chain % CHAINS] : this.states[state];
  }
}
