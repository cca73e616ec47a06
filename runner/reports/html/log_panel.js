// The nodes' merged logs: the kinds of line that are new since the fault, then all lines around the cursor.

const LOG_CONTEXT = 50;
const LOG_FILTERS = ["log-text", "log-node", "log-level"];

class LogPanel {
  constructor(run, logs, seek, onFilter) {
    Object.assign(this, { run, seek, seconds: 0 });
    this.lines = logs.lines.map(([t, node, level, isNew, text, kind]) => ({ t, node, level, isNew, text, kind }));
    this.kinds = logs.kinds.map(([index, count, nodes, violates]) => ({ line: this.lines[index], count, nodes, violates }));
    const logged = new Set(this.lines.map((line) => line.node));
    $("log-node").append(...run.names.filter((name) => logged.has(name)).map((name) => new Option(name, `=${name}`)));
    for (const kind of ["input", "change"]) $("log-filters").addEventListener(kind, () => { this.filter(); onFilter(); });
    for (const box of [$("log-kinds"), $("log-lines")]) box.addEventListener("keydown", (event) => this.moveFocus(box, event));
  }

  // Return the filters and the selected line, as fields of a link.
  fields() {
    const changed = LOG_FILTERS.filter((id) => $(id).value !== ($(id).options?.[0].value ?? ""));
    return { ...Object.fromEntries(changed.map((id) => [id, $(id).value])), ...(this.selected && { line: this.lines.indexOf(this.selected) }) };
  }

  restore(fields) {
    for (const id of LOG_FILTERS) {
      $(id).value = fields.get(id) ?? "";
      if ($(id).selectedIndex < 0) $(id).selectedIndex = 0;
    }
    this.selected = this.lines[parseInt(fields.get("line"), 10)];
    if (this.selected) this.seconds = this.selected.t;
  }

  // Each list is one stop of the Tab key, and the arrow keys move within it.
  moveFocus(box, event) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key], buttons = [...box.querySelectorAll("button")];
    const next = buttons[buttons.indexOf(event.target) + step];
    if (!next) return;
    event.preventDefault();
    this.setTabStop(box, next);
    next.focus();
  }

  setTabStop(box, stop) {
    for (const button of box.querySelectorAll("button")) button.tabIndex = button === stop ? 0 : -1;
  }

  filter() {
    const [text, node, level] = LOG_FILTERS.map((id) => $(id).value);
    const state = JSON.stringify([text, node, level, [...this.run.failing]]);
    if (state === this.state) return;
    this.state = state;
    this.failing = new Set([...this.run.failing].map((i) => this.run.names[i]));
    const found = new Set(searchLog(this.lines, text, this.run.names));
    const passes = (line) => (!node || (node === "failing" ? this.failing.has(line.node) : node === `=${line.node}`))
      && (level === "new" ? line.isNew : line.level >= Number(level)) && found.has(line);
    this.visible = this.lines.filter(passes);
    const rows = this.kinds.filter((kind) => passes(kind.line)).map(({ line, count, nodes, violates }) => (
      this.row(line, violates ? "forbidden" : !line.isNew ? "also before" : count > 1 ? `×${count}${nodes > 1 ? ` on ${nodes} nodes` : ""}` : "")));
    $("log-kinds").replaceChildren(...(rows.length ? rows : [element("p", "soft", "None.")]));
    this.setTabStop($("log-kinds"), rows[0]?.querySelector("button"));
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
    const turnTo = (index) => { this.render(index); box.querySelector("[tabindex='0']").focus({ preventScroll: true }); };
    const more = (text, index) => Object.assign(element("button", "control", text), { onclick: () => turnTo(index) });
    box.replaceChildren(from ? more("Earlier lines", from) : "", ...rows, to < this.visible.length ? more("Later lines", to) : "");
    this.setTabStop(box, box.querySelector(".selected button") ?? target?.querySelector("button"));
    if (target) box.scrollTop = target.offsetTop - 0.6 * box.clientHeight;
  }
}
