"""Reads one log line: its level, what its wording suggests, and the form in which reports show it. Pure."""

from __future__ import annotations

import json
import re
from typing import Any

from faults.agent.logs.crash_line import FATAL
from faults.agent.logs.line_levels import entry_of
from faults.agent.logs.usage_text import BAD_OPTION
from runner.records.log_templates import log_template
from runner.reports.formatting import clean

INFO, WARNING, ERROR, CRASH = range(4)
_LEVELS = {"other": INFO, "warning": WARNING, "error": ERROR}
STACK_FRAME = re.compile(r"\s|goroutine \d|created by |[\w./*()@-]+\(.*\)$|Traceback \(|stack backtrace:")
PROBLEM = re.compile(
    r"\b(?:err(?:or)?|warn(?:ing)?|fail(?:ed|ure|s)?|corrupt\w*|reject\w*|refus\w+|invalid|mismatch|cannot|can't"
    r"|could ?n[o']t|unable)\b|exception\b",
    re.IGNORECASE,
)
DISCONNECTION = re.compile(
    r"connection (?:\w+ ){0,2}(?:refused|reset|closed|lost|ended|broken|timed out)"
    r"|\b(?:lost|no|closed) (?:\w+ ){0,4}(?:connection|leader|quorum)|exceeded \S* ?\S* ?timeout"
    r"|(?:unexpected )?\bEOF\w*|end of (?:stream|file)|broken pipe|no route to|unreachable|\btimed? ?outs?\b"
    r"|deadline ?exceeded|context cancell?ed|\bdial\w*|(?:dis|re)connect\w*|(?:to|not) connect\b"
    r"|(?:connect|socket\w*|closed\w*|interrupted)exception"
    r"|\bE(?:CONN|PIPE|HOSTUN|TIMED)\w*|took too long|\bslow\b|\bpeer \S+ (?:is )?down",
    re.IGNORECASE,
)
"""What any program logs while a peer is down, cut off or slow."""
DEFECT = re.compile(
    r"\b(?:wrong|mismatch|invalid|corrupt|incompatib|inconsisten|incorrect|unsupported|unrecogni|illegal"
    r"|malformed|exceed|denied|unauthori[sz]ed|forbidden|authenticat|authori[sz]ation|certificate|checksum"
    r"|conflict|diverg|violat|insufficient|overflow|unmarshal|missing|differ|unknown \w|bad\b"
    r"|unexpected(?! (?:exception|error))"
    r"|too (?:large|big|many|few|low|high|old|new|long|short|small|far)|no space"
    r"|out of (?:memory|range|order)|(?:in|from) the future"
    r"|not (?:match|found|supported|allowed|permitted|valid|enabled)|no such|already in use|is full"
    r"|to (?:decode|parse|verify|validate)|expected\b.{0,200}\b(?:got|but|actual))",
    re.IGNORECASE,
)
"""What programs log about data, settings or peers that they cannot accept."""
REQUEST = re.compile(
    r"rpc|request|response|client|broadcast|subscri|http|\btxs?\b|transaction", re.IGNORECASE
)
_NAMES = re.compile(r"(?<![\w.-])(?:[\w.-]+=|(?:[a-z]+\.){2,})")
"""The name of a field, and the package of a class."""
_ALL_CLEAR = re.compile(
    r"(?i)\bno (?:\w+ ){0,2}(?:errors|inconsistencies|conflicts|corruption)\b|\b0 (?:failed|errors)\b"
)
_STAMP = re.compile(
    r"(?:\[\d+\] |\d+:[A-Z] )?\[?(?:[\d/-]{5,10}[T |]|\d\d \w{3} \d{4} )?"
    r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?\]? "
)
_STAMP_WITHIN_CHARS = 8


def level_of(line: str) -> int:
    """Return a line's severity: its logger's level, or else what its wording suggests."""
    entry = entry_of(line)
    if FATAL.search(line) and not (entry and entry.level != "error"):
        return CRASH
    if entry:
        return _LEVELS[entry.level]
    if BAD_OPTION.match(line):
        return ERROR
    return WARNING if PROBLEM.search(_ALL_CLEAR.sub("", line)) and not STACK_FRAME.match(line) else INFO


def wording(line: str) -> str:
    """Return the words of a line's message and values, without its variable parts and its fields' names."""
    return _NAMES.sub("", log_template(_ALL_CLEAR.sub("", line)))


def names_defect(words: str) -> bool:
    """Return whether a ``wording`` says that something is wrong, other than a lost connection."""
    return bool(DEFECT.search(DISCONNECTION.sub("", words)) or BAD_OPTION.match(words))


def compact(line: str) -> str:
    """Put a line's message first: drop a leading timestamp, and flatten JSON to ``message key=value``."""
    if line.startswith("{") and (fields := _json_fields(line)):
        leading = [str(fields.pop(key)) for key in ("level", "msg", "message") if key in fields]
        # Drop the timestamp, and put error fields before the others.
        keys = sorted(fields.keys() - {"ts", "time", "timestamp"}, key=lambda name: (name[:3] != "err", name))
        return clean(" ".join([*leading, *(f"{key}={fields[key]}" for key in keys)]))
    if (stamp := _STAMP.search(line, 0, 64)) and stamp.start() < _STAMP_WITHIN_CHARS:
        return f"{line[: stamp.start()].strip()} {line[stamp.end() :]}".strip()
    return line


def _json_fields(line: str) -> dict[str, Any]:
    """Parse a JSON object, which may have been truncated; return nothing if that fails."""
    with_last_string_closed = line + '"}'
    complete_fields, _, _ = line.rpartition(',"')
    with_last_field_elided = complete_fields + ',"…":"…"}'
    for text in (line, with_last_string_closed, with_last_field_elided):
        try:
            return dict(json.loads(text))
        except ValueError, RecursionError:
            continue
    return {}
