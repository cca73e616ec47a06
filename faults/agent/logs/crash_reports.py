"""The log lines in which a runtime or a logger reports a panic, a dead thread or a fatal error. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache

from faults.agent.logs.word_search import Word, fold

PANIC, THREAD, FATAL = "panic", "thread", "fatal"
"""The kinds of report. Only a panic can be recovered, and a fatal level is normal in some graceful stops."""
RECOVERY = "recovery"
"""A line that reports no panic of its own, but says that one was recovered."""

_STAMPS = r"(?:(?:(?=\S{0,40}\d)[^\s\"={\[]{1,60}|\[[^\]]{0,80}\]|[|-]|[A-Z][a-z]{2}|[AP]M|UTC)\s+){0,6}"
_LINE_START = r"^[\dA-Z:.,/+ \t\[\]-]{0,60}"
_LEVEL_KEY = r'(?<![\w.-])"?(?i:level|lvl|severity|log\.level|L)"? ?[:=] ?"?'
_PANIC_WORD, _FATAL_WORD = "pani(?!c_)", r'fata(?!l(?:[=_]|\\?":))'
_THREAD_WORD = r'exception in thread (?:(?<![a-z] .{20})|["\\]|thread\[|.{1,200}:(?:$|[\r\n\x1b\\]))'
_UNHANDLED_WORD = "unhandled(?= ?(?:(?:exception|error|throwable) (?:in|on|from) thread|promise|rejection))"


def _level_field(names: str) -> str:
    return rf"{_LEVEL_KEY}(?i:{names})\b|^(?:\S+\t)?(?:{names})\t"


def _level_column(names: str) -> str:
    """PostgreSQL ends a single session with ``FATAL:`` and two spaces."""
    return rf"^{_STAMPS}(?:\[[^\]]{{0,80}}\]){{0,2}}\[?(?P<level>{names})(?:[\s\[\]]|: (?! ))"


_IN_THREAD = r"(?i:un(?:caught|handled) (?:exception|error|throwable) (?:in|on|from) thread\b(?! ?pool))"
_THEN_ERROR = r'(?:[:!]| at:|"(?!:)|$| \w*Error\b)'
_REPORTS = {
    PANIC: [
        (_PANIC_WORD, rf"{_LINE_START}(?:panic: (?!(?:true|false)$)|panicked at )"),
        ("panicked", r"(?P<thread>[Tt]hread '[^'\n]{0,200}'(?: \(\d+\))? panicked)"),
        ("panicked", r"The application panicked \(crashed\)"),  # color-eyre
        ("panic.", r'(?P<field>panic\.(?:file|location))"?[=:]'),  # hooks that use the tracing crate
        (_PANIC_WORD, _level_field("d?panic")),
        (_PANIC_WORD, _level_column("D?PANIC|PANI")),
        ("pnc(?![a-z0])", _level_column("PNC")),
    ],
    THREAD: [
        # The JVM, Cassandra and Python
        (_THREAD_WORD, r'^Exception in thread |Exception in thread (?:\\?"|Thread\[|.{1,200}:$)'),
        ("ignored in thread", "Exception ignored in thread started by"),  # Python's _thread
        ("was never retrieved", "Task exception was never retrieved"),  # asyncio
        ("occurred from thread", "Exception occurred from thread "),  # ZooKeeper
        ("unrecoverable error, from", "Severe unrecoverable error, from thread"),  # ZooKeeper
        (_FATAL_WORD, r"fatal error in thread \["),  # Elasticsearch
        ("exception in thread[", r"Caught an exception in Thread\["),  # Guava
        ("] threw an e", r"Thread Thread\[.{1,200}\] threw an E"),  # Hadoop
        ("fix or report", r"PLEASE FIX OR REPORT \| Unexpected exception"),  # Teku
        ("uncaught", r"Exception: \S+ thrown from the UncaughtExceptionHandler"),
        ("uncaught", _IN_THREAD),
        (_UNHANDLED_WORD, _IN_THREAD),
        ("node.js v", r"^Node\.js v\d+\.\d+\.\d+$"),  # ends the report of an uncaught error
        ("uncaught", rf"(?<![\w.$])(?:uncaughtException |(?i:uncaught ?(?:exception|error)){_THEN_ERROR})"),
        (_UNHANDLED_WORD, r"(?<![\w.$])(?:unhandledRejection |UnhandledPromiseRejectionWarning:)"),
        (_UNHANDLED_WORD, rf"(?<![\w.$])(?i:unhandled ?(?:promise )?rejection){_THEN_ERROR}"),
    ],
    FATAL: [
        (_FATAL_WORD, rf"{_LINE_START}fatal error: "),
        (_FATAL_WORD, _level_field("fatal")),
        (_FATAL_WORD, _level_column("FATAL?")),
        ("ftl(?![a-z0])", _level_column("FTL")),
        ("crit(?![a-z])", _level_field("crit")),
        # log15 and geth. Rust's slog has a CRIT without such a date, for errors that a node survives.
        ("crit(?![a-z])", rf"^{_STAMPS}\[?CRIT\]? ?\[\d\d-\d\d\|"),
        ("error+4", _level_field(r"error\+4")),  # slog's next level
        ("error+4", _level_column(r"ERROR\+4")),
        ("f0101 00:00:00", rf"^{_STAMPS}F[01]\d{{3}} \d\d:\d\d:\d\d\.\d+ "),  # klog and glog
    ],
}
"""Kind → each form of report, as a ``Word`` that it contains and a regular expression."""
_RECOVERY = re.compile(
    r"(?i)\b(?:recover(?:ed|ing)|caught)\b.{0,40}panic|panic.{0,80}\b(?:recovered|caught)\b"
)
WORDS = tuple(dict.fromkeys(word for own in _REPORTS.values() for word, _ in own))
"""Each report contains one of these words."""
EXPRESSIONS = {
    RECOVERY: _RECOVERY.pattern,
    **{kind: re.sub(r"\?P<\w+>", "?:", "|".join(form for _, form in own)) for kind, own in _REPORTS.items()},
}
"""Kind → a regular expression for its reports, which also matches lines that quote one."""

_COLLECTOR = re.compile(
    r"(?:[\w.-]+ +\| |\[pod/\S+\] )?"  # docker compose logs, kubectl logs --prefix
    r"(?:\[?(?:[A-Z][a-z]{2} [ \d]\d [\d:.]+|\d{4}-\d\d-\d\d[T ][\d:.,Z+-]+| *\d+\.\d+)\]?:? "  # a timestamp
    r"(?:[\w.-]+ [\w.@-]+\[\d+\]: )?)?"  # journald and syslog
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
_PLAIN_WORD = re.compile(r"(?<!\S)(?:[a-z]{2,}|[A-Z][a-z]{3,})[:,]?(?= )")
_ERROR_LEVEL = re.compile(rf'{_LEVEL_KEY}(?i:error)\b|^[^"=]{{0,60}}\b(?:ERROR|ERR|EROR|CRIT)\b')
_QUOTE_OPENS = re.compile(r"(?:['`(]|(?<!\bmsg)=|\\[n\"])$")
_CONTEXT_CHARS = 500


@cache
def _compiled(kind: str) -> list[tuple[Word, re.Pattern[str]]]:
    """Compile the forms of one kind of report. The runner imports this module at start-up, and needs none."""
    return [(Word(word), re.compile(form)) for word, form in _REPORTS[kind]]


def is_report(kind: str, line: str) -> bool:
    """Return whether a line, without colour codes, is a report of this kind, and does not just quote one."""
    if kind == RECOVERY:
        head = line[:_CONTEXT_CHARS]
        is_recovery = "panic" in head.lower() and SAYS_RECOVERED.search(head) and _RECOVERY.search(head)
        return bool(is_recovery) and not _has(PANIC, line)
    return _has(kind, line) and not (kind == PANIC and SAYS_RECOVERED.search(line, 0, _CONTEXT_CHARS))


def _has(kind: str, line: str) -> bool:
    for text in line.split("\r"):  # a report may follow a progress bar
        collector = _COLLECTOR.match(text)
        own = text[collector.end() if collector else 0 :]
        folded = fold(own.encode("latin-1", "replace"))
        for word, form in _compiled(kind):
            if word.literal in folded and not all(map(_is_quoted, _near(word, folded, form, own))):
                return True
    return False


def _near(word: Word, folded: bytes, form: re.Pattern[str], line: str) -> Iterator[re.Match[str]]:
    """Search only around the word, because a line may have megabytes of hex or base64."""
    for found in word.regex.finditer(folded):
        yield from form.finditer(line, max(0, found.start() - _CONTEXT_CHARS), found.end() + _CONTEXT_CHARS)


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
    if report.lastgroup == "thread" and _ERROR_LEVEL.search(line, 0, _CONTEXT_CHARS):
        return False  # a panic hook may put words of its own first
    # Without a space before it, the report has interrupted another thread's line.
    return before[-1:].isspace() and len(_PLAIN_WORD.findall(_NO_PROSE.sub("", before))) > 1
