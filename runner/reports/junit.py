"""Converts verdicts to JUnit XML for CI.

Each run is a suite, with one case per expectation and per fault. Violated maps to ``failure`` and unknown to
``error``, because CI would pass a skipped case. Text from nodes is escaped and stripped of characters that
XML 1.0 forbids.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any
from xml.etree import ElementTree as ET

from runner.records.verdict import CONTROL
from runner.reports.digest import comparisons
from runner.reports.digest.gaps import unknown_item
from runner.reports.digest.gate import gate_digest, trial_items, trial_name
from runner.reports.digest.log_quote import log_quotes
from runner.reports.digest.run import quoting, run_digest
from runner.reports.digest.text import LOG_WIDTH, digest_lines, item_lines
from runner.reports.digest.violation import distinct_violations, violation_item
from runner.reports.gate import rules

_FORBIDDEN = re.compile("[^\t\n\r\x20-\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def junit(
    verdicts: Iterable[Mapping[str, Any]], *, took_s: Sequence[float] = (), folders: Sequence[Path] = ()
) -> str:
    """Return JUnit XML for these verdicts; ``took_s`` and ``folders`` are those of the runs, if known."""
    root = ET.Element("testsuites", name="seatrial")
    name_counts: Counter[str] = Counter()
    for i, verdict in enumerate(verdicts):
        name = _xml_text(verdict.get("scenario", {}).get("name") or "scenario")
        name_counts[name] += 1
        if name_counts[name] > 1:  # CI systems drop cases with duplicate names
            name = f"{name} ({name_counts[name]})"
        quotes = log_quotes(verdict, folders[i] if i < len(folders) else None)
        root.append(_suite(name, verdict, took_s[i] if i < len(took_s) else None, quotes))
    for key in ("tests", "failures", "errors"):
        root.set(key, str(sum(int(suite.get(key, "0")) for suite in root)))
    ET.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def gate_junit(gate: Mapping[str, Any], folder: Path | None = None) -> str:
    """Return JUnit XML for ``gate.json``: one suite per series and one named case per trial.

    CI fails any report that contains a failure, so a passing gate reports none, even for trials that its
    rules tolerated.
    """
    root = ET.Element("testsuites", name=_xml_text(gate["gate"]))
    for series in gate["series"]:
        root.append(_series_suite(gate, series["name"], folder))
    if gate.get("comparisons"):
        root.append(_comparison_suite(gate))
    root.append(_decision_suite(gate, folder))
    ET.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def _series_suite(gate: Mapping[str, Any], series_name: str, folder: Path | None) -> ET.Element:
    """Build the suite of one series of ``gate.json``, with a case for each of its trials."""
    name = _xml_text(series_name)
    suite = ET.Element("testsuite", name=name)
    for trial in gate["trials"]:
        if trial["series"] == series_name:
            suite.append(_trial_case(name, trial, folder, gate_passed=gate["answer"] == "launch"))
    return _with_counts(suite)


def _comparison_suite(gate: Mapping[str, Any]) -> ET.Element:
    """Build a suite with a case for each comparison of the candidate with the previous version."""
    suite, name_counts = ET.Element("testsuite", name=comparisons.RULE), Counter[str]()
    for one, cells in zip(gate["comparisons"], comparisons.table_rows(gate), strict=True):
        name = comparisons.label(one)
        name_counts[name] += 1
        name += f" ({name_counts[name]})" * (name_counts[name] > 1)
        outcome_tag = {"different": "failure", "suspected": "error"}.get(one["status"], "")
        lines = [f"{key}: {cell}" for key, cell in zip(comparisons.TABLE_HEADING, cells, strict=True)]
        case = _case(comparisons.RULE, name, outcome_tag, comparisons.statement(one), lines)
        if one["status"] == "not compared":
            ET.SubElement(case, "skipped", message=_xml_text(one["text"]))
        elif not outcome_tag:
            ET.SubElement(case, "system-out").text = _xml_text("\n".join(lines))
        suite.append(case)
    return _with_counts(suite)


def _with_counts(suite: ET.Element) -> ET.Element:
    suite.set("tests", str(len(suite)))
    suite.set("failures", str(sum(case.find("failure") is not None for case in suite)))
    suite.set("errors", str(sum(case.find("error") is not None for case in suite)))
    return suite


def _trial_case(
    suite: str, trial: Mapping[str, Any], folder: Path | None, *, gate_passed: bool
) -> ET.Element:
    """Build the case of one trial of a gate. If the gate passed, the case passes whatever its verdict."""
    outcome_tag = {"held": "", "violated": "failure"}.get(str(trial["verdict"]), "error")
    if trial["left_unwell"]:  # the trial left the network unhealthy
        outcome_tag = "failure"
    if gate_passed:
        outcome_tag = ""
    has_failed = trial["verdict"] != "held" or trial["left_unwell"]
    lines = item_lines(trial_items(trial, folder), LOG_WIDTH) if has_failed else []
    case = _case(suite, trial_name(trial), outcome_tag, "".join(trial["reasons"][:1]), lines)
    case.set("time", f"{trial['took_s']:.3f}")
    # A tolerated trial passes, and its real verdict is only attached as output.
    if not outcome_tag and trial["verdict"] != "held":
        ET.SubElement(case, "system-out").text = _xml_text("\n".join([str(trial["verdict"]), *lines]))
    return case


def _decision_suite(gate: Mapping[str, Any], folder: Path | None) -> ET.Element:
    """Build a suite with a single case for the gate's decision (``answer``), whose output lists its rules."""
    decision = str(gate["answer"])
    suite = ET.Element("testsuite", name="answer", tests="1", failures="0", errors="0")
    outcome_tag = {"launch": "", "do not launch": "failure"}.get(decision, "error")
    lines = digest_lines(gate_digest(gate, folder), LOG_WIDTH)
    case = _case("answer", decision, outcome_tag, "; ".join(map(str, gate["reasons"])), lines)
    suite.append(case)
    rule_lines = [f"{rule}: {status}: {evidence}" for rule, status, evidence in rules(gate)]
    ET.SubElement(case, "system-out").text = _xml_text("\n".join([*lines, "", *rule_lines]))
    if outcome_tag:
        suite.set("failures" if outcome_tag == "failure" else "errors", "1")
    return suite


def _suite(name: str, verdict: Mapping[str, Any], took_s: float | None, quotes: Sequence[str]) -> ET.Element:
    """Build one run's suite. If the run did not pass but no case says so, add an error case."""
    suite = ET.Element("testsuite", name=name)
    worst = next(iter(distinct_violations(verdict)), [])
    cases = [
        _expectation_case(name, row, quotes if row in worst else ())
        for row in verdict.get("expectations", ())
    ]
    cases += [_fault_case(name, fault) for fault in verdict.get("faults", ())]
    # A case has a child element only if it is a failure or an error.
    all_cases_pass = not any(len(case) for case in cases)
    if all_cases_pass and (verdict.get("verdict"), verdict.get("exit_code", 0)) != ("held", 0):
        cases.append(_case(name, "verdict", "error", "; ".join(verdict.get("reasons", ())) or "no verdict"))
    suite.set("tests", str(len(cases)))
    suite.set("failures", str(sum(case.find("failure") is not None for case in cases)))
    suite.set("errors", str(sum(case.find("error") is not None for case in cases)))
    suite.set("skipped", "0")
    suite.set("time", f"{took_s or 0:.3f}")
    properties = ET.SubElement(suite, "properties")
    for key in ("run", "seed", "verdict", "exit_code", "seatrial"):
        if verdict.get(key) is not None:
            ET.SubElement(properties, "property", name=key, value=_xml_text(verdict[key]))
    suite.extend(cases)
    lines = digest_lines(run_digest(verdict, quotes), LOG_WIDTH)
    ET.SubElement(suite, "system-out").text = _xml_text("\n".join(lines))
    return suite


def _expectation_case(suite: str, row: Mapping[str, Any], quotes: Sequence[str]) -> ET.Element:
    outcome_tag = {"held": "", "violated": "failure"}.get(str(row.get("verdict")), "error")
    lines = []
    if outcome_tag:
        item = violation_item([row]) if outcome_tag == "failure" else unknown_item([row])
        lines = item_lines(quoting([item], quotes), LOG_WIDTH)
    case = _case(f"{suite}.expectations", row["name"], outcome_tag, row.get("reason", ""), lines)
    case.set("time", f"{row.get('recovery_s') or 0:.3f}")
    return case


def _fault_case(suite: str, row: Mapping[str, Any]) -> ET.Element:
    """Build a fault's case. An unverified or unhealed fault is an ``error``, never a ``failure``."""
    problems = []
    if row.get("effective") is False:
        problems.append("the fault did not take effect")
    elif row.get("effective") is not True:
        problems.append("the fault's effect was not verified")
    if row.get("healed") is False:
        problems.append("the fault was not healed")
    elif row.get("healed") is None and not row.get("permanent"):
        problems.append("the heal was not verified")
    evidence = [
        f"{item.get('what')}: expected {item.get('expected')}, observed {item.get('seen')} "
        f"(at {item.get('at_s')} s)"
        for item in row.get("evidence", ())
    ]
    name = f"{row['name']} ({row.get('kind')}) took effect and is gone"
    if row.get("kind") == CONTROL:
        name = f"{row['name']} (control) injected nothing"
    elif row.get("kind") == "activity":
        name = f"{row['name']} (activity) ended without an error"
        problems = [str(row.get("reason") or "the activity's result is unknown")] if problems else []
    message = "; ".join(problems)
    return _case(f"{suite}.faults", name, "error" if problems else "", message, [message, *evidence])


def _case(
    class_name: str, name: str, outcome_tag: str, message: str, details: Sequence[str] = ()
) -> ET.Element:
    """Build a test case. ``outcome_tag`` is ``failure``, ``error``, or empty for a pass."""
    case = ET.Element("testcase", classname=_xml_text(class_name), name=_xml_text(name), time="0.000")
    if outcome_tag:
        kind = "violated" if outcome_tag == "failure" else "unknown"
        element = ET.SubElement(case, outcome_tag, message=_xml_text(message), type=kind)
        element.text = _xml_text("\n".join(details) or message)
    return case


def _xml_text(value: object) -> str:
    """Convert a value to text, removing the characters that XML 1.0 forbids even when escaped."""
    return _FORBIDDEN.sub("", str(value))
