"""The log lines in which a runtime or a logger reports a panic, a dead thread or a fatal error. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator

from faults.agent.monitor.logs.word_search import Words

PANIC, THREAD, FATAL = "panic", "thread", "fatal"
"""The kinds of report. Only a panic can be recovered, and a fatal level is normal in some graceful stops."""
RECOVERY = "recovery"
"""A line that reports no panic of its own, but says that one was recovered."""
WORDS = (
    *("pani", "pnc", "fata", "ftl", "crit", "error+4", "f0101 00:00:00", "node.js v"),
    *("exception in thread", "ignored in thread", "from thread", "] threw an e"),
    *("caught an exception in", "uncaught", "unhandled", "was never retrieved", "please fix or report"),
)
"""Each report contains one of these, ignoring case and the values of digits."""

_STAMPS = r"(?:(?:(?=\S{0,40}\d)[^\s\"={\[]{1,60}|\[[^\]]{0,80}\]|[|-]|[A-Z][a-z]{2}|[AP]M|UTC)\s+){0,6}"
_LINE_START = r"^[\dA-Z:.,/+ \t\[\]-]{0,60}"
_LEVEL_KEY = r'(?<![\w.-])"?(?i:level|lvl|severity|log\.level|L)"? ?[:=] ?"?'


def _level(names: str, abbreviations: str) -> list[str]:
    return [
        rf"{_LEVEL_KEY}(?i:{names})\b",
        rf"^(?:\S+\t)?(?:{names})\t",
        # PostgreSQL ends a single session with "FATAL:" and two spaces.
        rf"^{_STAMPS}(?:\[[^\]]{{0,80}}\]){{0,2}}\[?(?P<level>{abbreviations})(?:[\s\[\]]|: (?! ))",
    ]


_REPORTS = {
    PANIC: [
        r"[Tt]hread '[^'\n]{0,200}'(?: \(\d+\))? panicked",
        rf"{_LINE_START}(?:panic: |panicked at )",
        r"The application panicked \(crashed\)",  # color-eyre
        r'(?P<field>panic\.(?:file|location))"?[=:]',  # panic hooks that use the tracing crate
        *_level("d?panic", "D?PANIC|PANI|PNC"),
    ],
    THREAD: [
        r'^Exception in thread |Exception in thread (?:\\?"|Thread\[|.{1,200}:$)',  # JVM, Cassandra, Python
        r"Exception ignored in thread started by|Task exception was never retrieved",  # Python
        r"(?i:un(?:caught|handled) (?:exception|error|throwable) (?:in|on|from) thread\b(?! ?pool))",
        r"Exception occurred from thread |Severe unrecoverable error, from thread",  # ZooKeeper
        r"fatal error in thread \[",  # Elasticsearch
        r"Caught an exception in Thread\[|Thread Thread\[.{1,200}\] threw an E",  # Guava, Hadoop
        r"PLEASE FIX OR REPORT \| Unexpected exception",  # Teku
        r"Exception: \S+ thrown from the UncaughtExceptionHandler",
        r"^Node\.js v\d+\.\d+\.\d+$",  # ends the report of an uncaught error
        r"(?<![\w.$])(?:uncaughtException|unhandledRejection|UnhandledPromiseRejectionWarning)[: ]",
        r"(?<![\w.$])(?i:uncaught ?(?:exception|error)|unhandled ?(?:promise )?rejection)"
        r'(?:[:!]| at:|"(?!:)|$| \w*Error\b)',
    ],
    RECOVERY: [r"(?i:\b(?:recover(?:ed|ing)|caught)\b.{0,40}panic|panic.{0,80}\b(?:recovered|caught)\b)"],
    FATAL: [
        *_level(r"fatal|crit|error\+4", r"FATAL?|FTL|ERROR\+4"),
        rf"^{_STAMPS}\[?CRIT\]? ?\[\d\d-\d\d\|",  # log15 and geth; Rust's slog uses CRIT for errors that pass
        rf"^{_STAMPS}F[01]\d{{3}} \d\d:\d\d:\d\d\.\d+ ",  # klog and glog
        rf"{_LINE_START}fatal error: ",
    ],
}
EXPRESSIONS = {kind: "|".join(parts) for kind, parts in _REPORTS.items()}
"""Kind → the regular expression for its reports, which also matches some lines that quote one."""
_COMPILED = {kind: re.compile(expression) for kind, expression in EXPRESSIONS.items()}

_COLLECTOR = re.compile(
    r"(?:[\w.-]+ +\| |\[pod/\S+\] )?"  # docker compose logs, kubectl logs --prefix
    r"(?:(?:[A-Z][a-z]{2} [ \d]\d [\d:.]+|\d{4}-\d\d-\d\dT\S+|\[ *[\d.]+\])"  # journald and syslog
    r" [\w.-]+ [\w.@-]+\[\d+\]: )?"
)
SAYS_RECOVERED = re.compile(
    r"(?<!not )(?<!be )(?<![\w'/-])(?:recover(?:ed|ing from)|caught(?! up))\b"
    r"(?!\.rs|\W{1,3}(?:false|no|0)\b)",
    re.I,
)
_STRING = re.compile(r'"[^"\\]*(?:\\.[^"\\]*)*"')
_MESSAGE_KEY = re.compile(r'(?<![\w.-])[_@]?(?:msg|message|m|log|event)"? ?[:=] ?$', re.I)
_LEVELS = r"trace|debug|info|notice|warn|warning|error"
_OTHER_LEVEL = re.compile(
    rf"{_LEVEL_KEY}(?i:{_LEVELS}|dbug|eror)\b|\t(?:{_LEVELS})\t"
    rf'|^[^"=]{{0,60}}\b(?:{_LEVELS.upper()}|DBG|INF|WRN|ERR|DBUG|EROR)\b(?!\+)|^[IWE]\d{{4}} '
)
_NO_PROSE = re.compile(rf"\[[^\[\]]*\]|(?<!\S)(?:{_LEVELS}):?(?!\S)")
_WORD = re.compile(r"(?<!\S)(?:[a-z]{2,}|[A-Z][a-z]{3,})[:,]?(?= )")
_QUOTE_OPENS = re.compile(r"(?:['`(]|(?<!\bmsg)=|\\[n\"])$")
_CONTEXT_CHARS = 500
_WORDS = Words(WORDS)


def is_report(kind: str, line: str) -> bool:
    """Return whether a line, without colour codes, is a report of this kind, and does not just quote one."""
    if kind == RECOVERY:
        head = line[:_CONTEXT_CHARS]
        return bool(_COMPILED[kind].search(head) and SAYS_RECOVERED.search(head)) and not _has(PANIC, line)
    return _has(kind, line) and not (kind == PANIC and SAYS_RECOVERED.search(line, 0, _CONTEXT_CHARS))


def _has(kind: str, line: str) -> bool:
    for text in line.split("\r"):  # a report may follow a progress bar
        collector = _COLLECTOR.match(text)
        own = text[collector.end() if collector else 0 :]
        reports = (one for span in _spans(own) for one in _COMPILED[kind].finditer(own, *span))
        if not all(map(_is_quoted, reports)):
            return True
    return False


def _spans(line: str) -> Iterator[tuple[int, int]]:
    """Yield the parts of a line in which a report can be. A line may have megabytes of hex or base64."""
    if len(line) <= 2 * _CONTEXT_CHARS:
        yield 0, len(line)
        return
    for offset in _WORDS.offsets(line.encode("latin-1", "replace")):
        yield max(0, offset - _CONTEXT_CHARS), offset + _CONTEXT_CHARS


def _is_quoted(report: re.Match[str]) -> bool:
    """A quote is in a field other than the message, or follows other words or another level."""
    line, start = report.string, report.start()
    if report.lastgroup == "field":
        return False
    is_level_field = re.match(_LEVEL_KEY, report[0]) is not None
    if not (start or is_level_field):
        return report.lastgroup == "level" and _OTHER_LEVEL.search(report[0]) is not None
    string = next((one for one in _STRING.finditer(line) if one.end() > start), None)
    if string and string.start() < start:
        if is_level_field or not _MESSAGE_KEY.search(line, max(0, string.start() - 20), string.start()):
            return True
        before = line[string.start() + 1 : start]
    else:
        before = line[:start]
    if is_level_field:
        return _OTHER_LEVEL.search(before[:_CONTEXT_CHARS]) is not None
    before = before[-_CONTEXT_CHARS:]
    if _QUOTE_OPENS.search(before):
        return True
    # Without a space before it, the report has interrupted another thread's line.
    return before[-1:].isspace() and len(_WORD.findall(_NO_PROSE.sub("", before))) > 1
