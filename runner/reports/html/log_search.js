// Finds log lines by typed text, or by a quote that was pasted from a verdict, a terminal or a log file.

const QUOTE_COUNT = /\s*\(×\d+[^()]*\)$/;
// The description of an exit, or the part of it that a terminal wrapped onto the line of the quote.
const EXIT = /^(?:.*?\bat -?[\d.]+ s\b[^:]*|[^:]*(?:\)|\bends)): /;
const TIMESTAMPS = /^[^{]{0,40}?\d\d:\d\d:\d\d\S*|"(?:ts|time|timestamp)": ?"?[^,}]*/g;
const JSON_SYNTAX = /"(?:level|msg|message)":|: ?null\b|\\(?:u[\da-f]{4}|.)/g;

const foldText = (text) => text.toLowerCase().replace(/\s\s+|[^\S ]/g, " ");
const maskNumbers = (text) => text.replace(/\b[a-z_]*\d[\w.µ]*/g, "0");

function containsInOrder(text, parts) {
  let from = 0;
  return parts.every((part) => {
    const at = text.indexOf(part, from);
    from = at + part.length;
    return at >= 0;
  });
}

// Return the lines that contain a text, in which "…" stands for anything. If none does, read it as a quote.
function searchLog(lines, query, names) {
  if (!query) return lines;
  const parts = (text) => text.split("…").map((part) => part.trim());
  const find = (test) => lines.filter((line) => test((line.folded ??= foldText(line.text)), line));
  const text = foldText(query).trim(), typed = parts(text), exact = find((folded) => containsInOrder(folded, typed));
  if (exact.length) return exact;
  // A quote begins with its nodes, and may end with the number of lines of its kind.
  const [, label = "", rest] = text.match(/^(.*?): (.*)/) ?? [];
  const nodes = names.filter((name) => label.split(/[\s,–]+/).includes(name.toLowerCase()));
  // The last output of a crashed node follows the description of its exit.
  const quote = (nodes.length ? rest : text).replace(EXIT, "").replace(QUOTE_COUNT, ""), isCounted = QUOTE_COUNT.test(text);
  const isOwn = (line) => nodes.length !== 1 || line.node === nodes[0], wanted = parts(quote), masked = parts(maskNumbers(quote));
  let quoted = find((folded, line) => isOwn(line) && containsInOrder(folded, wanted));
  if (isCounted) {
    // A quote from another trial has other numbers.
    if (!quoted.length) quoted = find((folded, line) => isOwn(line) && containsInOrder((line.masked ??= maskNumbers(folded)), masked));
    const kinds = new Set(quoted.map((line) => line.kind));
    quoted = lines.filter((line) => isOwn(line) && kinds.has(line.kind));
  }
  if (quoted.length) return quoted;
  // The panel shows a line without its timestamp, and JSON without its syntax and in another order.
  const words = quote.replace(/^.*?(?=\{")/, "").replace(TIMESTAMPS, " ").replace(JSON_SYNTAX, " ").match(/[\p{L}\d_]+/gu);
  return words ? find((folded) => words.every((word) => folded.includes(word))) : [];
}
