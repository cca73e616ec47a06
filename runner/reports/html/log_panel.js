// The nodes' merged logs: the kinds of line that are new since the fault, then all lines around the cursor.

const LOG_CONTEXT = 100;

class LogPanel {
  constructor(run, logs, seek) {
    Object.assign(this, { run, seek, seconds: 0 });
    this.lines = logs.lines.map(([t, node, level, isNew, text]) => ({ t, node, level, isNew, text }));
    this.kinds = logs.kinds.map(([index, count, nodes, violates]) => ({ line: this.lines[index], count, nodes, violates }));
    const logged = new Set(this.lines.map((line) => line.node));
    $("log-node").append(...run.names.filter((name) => logged.has(name)).map((name) => new Option(name, `=${name}`)));
    for (const kind of ["input", "change"]) $("log-filters").addEventListener(kind, () => this.filter());
  }

  filter() {
    const [text, node, level] = ["log-text", "log-node", "log-level"].map((id) => $(id).value);
    const state = JSON.stringify([text, node, level, [...this.run.failing]]);
    if (state === this.state) return;
    this.state = state;
    this.failing = new Set([...this.run.failing].map((i) => this.run.names[i]));
    const passes = (line) => (!node || (node === "failing" ? this.failing.has(line.node) : node === `=${line.node}`))
      && (level === "new" ? line.isNew : line.level >= Number(level)) && line.text.toLowerCase().includes(text.toLowerCase());
    this.visible = this.lines.filter(passes);
    const rows = this.kinds.filter((kind) => passes(kind.line)).map(({ line, count, nodes, violates }) => (
      this.row(line, violates ? "forbidden" : !line.isNew ? "also before" : count > 1 ? `×${count}${nodes > 1 ? ` on ${nodes} nodes` : ""}` : "")));
    $("log-kinds").replaceChildren(...(rows.length ? rows : [element("p", "soft", "None.")]));
    $("log-count").textContent = `${this.visible.length} of ${this.lines.length}`;
    this.show(this.seconds);
  }

  row(line, note) {
    const row = element("div", `line level${line.level}${line.isNew ? " new" : ""}`), time = element("button", "time", formatTime(line.t, 2));
    const text = element("span", "text", line.text);
    if (note) text.prepend(element("b", "", note));
    row.append(time, element("span", this.failing.has(line.node) ? "word violated" : "soft", line.node), text);
    row.addEventListener("click", () => {
      if (!getSelection().isCollapsed) return;
      this.selected = line;
      this.seek(line.t);
      $("log-lines").querySelector(".selected button")?.focus({ preventScroll: true });
    });
    return row;
  }

  show(seconds) {
    this.seconds = seconds;
    if (this.selected?.t !== seconds) this.selected = null;
    this.cursor = this.visible.indexOf(this.selected) + 1 || this.visible.findLastIndex((line) => line.t <= seconds) + 1;
    this.render(this.cursor);
  }

  // Show the lines around an index, and scroll to it.
  render(centre) {
    const from = Math.max(0, centre - LOG_CONTEXT), to = Math.min(this.visible.length, centre + LOG_CONTEXT), box = $("log-lines");
    const rows = this.visible.slice(from, to).map((line) => this.row(line)), target = rows[Math.min(centre, to - 1) - from];
    rows[this.visible.indexOf(this.selected) - from]?.classList.add("selected");
    if (this.cursor >= from && this.cursor <= to) rows.splice(this.cursor - from, 0, element("div", "log-cursor", formatTime(this.seconds, 2)));
    const more = (text, index) => Object.assign(element("button", "control", text), { onclick: () => this.render(index) });
    box.replaceChildren(from ? more("Earlier lines", from) : "", ...rows, to < this.visible.length ? more("Later lines", to) : "");
    if (target) box.scrollTop = target.offsetTop - 0.6 * box.clientHeight;
  }
}
