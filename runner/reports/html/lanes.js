// One row per node, on the same time axis as the fault timeline.
class Lanes {
  constructor(run, view) {
    Object.assign(this, { run, view, canvas: $("lanes"), names: $("names"), track: run.state });
    this.order = [...run.order];
    if (run.names.length > FEW && !run.participants.length) {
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
      const at = run.indexAt(track, this.view.timeAt((x + 0.5) / columns));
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
    pen.fillStyle = colours.fill(pen, HATCHED);
    pen.fillRect(0, 0, canvas.width, canvas.height);
    pen.imageSmoothingEnabled = false;
    pen.drawImage(small, 0, 0, canvas.width, canvas.height);
    pen.fillStyle = colours.of("ground");
    if (high >= 8) for (let i = 1; i < count; i++) pen.fillRect(0, Math.round(i * high * ratio), canvas.width, ratio);
    pen.fillStyle = colours.of("ink");
    const owner = (i) => run.participantOf.get(this.order[i]);
    if (high >= 8) for (let i = 1; i < count; i++) if (owner(i) !== owner(i - 1)) pen.fillRect(0, Math.round(i * high * ratio), canvas.width, ratio);
    this.high = high;
  }

  // Return a function from node and sample to a colour: a gradient for numbers, otherwise one per value.
  painter(colours) {
    const { run, track } = this;
    if (track.kind === "state" || track.kind === "chain") return (i, at) => colours.node(i, at);
    if (track.kind === "text") return (i, at) => {
      const value = track.of[i][at];
      return Number.isNaN(value) ? HATCHED : colours.text(track, value);
    };
    const grows = track.key === "height" || track.key === "finalized", top = grows ? maxima(track, run.samples) : null;
    const size = (i, at) => (top ? top[at] - track.of[i][at] : Math.abs(track.of[i][at]));
    let most = 0;
    for (let i = 0; i < run.names.length; i++) for (let at = 0; at < run.samples; at++) most = Math.max(most, size(i, at) || 0);
    const shades = Array.from({ length: 17 }, (_, i) => mixColours(colours.of("low"), colours.of("high"), i / 16));
    const scale = most || 1;
    this.scale = [grows ? "highest" : "0", `${Number(most.toFixed(2))} ${grows ? "behind" : track.unit}`.trim()];
    return (i, at) => {
      const value = size(i, at);
      return Number.isNaN(value) ? HATCHED : shades[Math.ceil((16 * value) / scale)];
    };
  }

  // Draw the nodes' names, with their versions at a time.
  label(seconds) {
    const { run, order, high } = this, colours = new Colours(run), width = this.names.parentElement.clientWidth, step = Math.max(1, Math.ceil(13 / high));
    const pen = penFor(this.names, width, high * order.length);
    pen.textAlign = "right";
    order.forEach((node, i) => {
      pen.fillStyle = colours.of(run.failing.has(node) ? "violated" : "ink");
      if (run.failing.has(node)) pen.fillRect(width - 3, i * high, 3, Math.max(high, 3));
      if (i % step === 0) pen.fillText(run.label(node, seconds), width - 6, Math.max(6, (i + 0.5) * high), width - 6);
    });
  }
}

function mixColours(a, b, share) {
  const from = bytesOf(a), to = bytesOf(b);
  return `rgb(${[0, 1, 2].map((i) => Math.round(from[i] + (to[i] - from[i]) * share)).join(",")})`;
}
