"""The digest of a gate, from the content of ``gate.json`` and the verdicts of its failed trials."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from faults.name_lists import abbreviate
from runner.records.built_in_rules import ALL_RULES
from runner.records.gate_gaps import Gap, lines_to_add
from runner.records.log_templates import log_template
from runner.records.verdict import Verdict, VerdictError
from runner.records.verdict_file import read_verdict
from runner.reports.digest import candidate, comparisons, extra_trials, omissions, waiver_changes
from runner.reports.digest.log_quote import log_quotes, passing_repeat
from runner.reports.digest.model import Detail, Digest, Item, Mark, Record
from runner.reports.digest.run import run_digest
from runner.reports.digest.violation import causes_of, distinct_violations
from runner.reports.digest.wording import NOUNS, joined
from runner.reports.formatting import count
from runner.reports.html import FILE

MAX_STATEMENTS = 4
_REQUIREMENTS = {
    "held": "enough trials held",
    "inconclusive": "enough trials were conclusive",
    "inputs": "all trials had the same inputs",
    "records": "no trial is missing",
    "undisturbed": "the control trials held",
    "slower": "recovery is not slower than the baseline",
    "no damage": "no trial showed damage",
    "liveness": "progress was checked",
    "stops": "the nodes stopped in time",
    "checks": "the gate could check all that applies",
    comparisons.RULE: "the candidate has no unaccepted difference",
    extra_trials.RULE: "the extra trials held",
    "only": "the whole gate ran",
    "containers": "no container failed",
    "journals": "all journals are readable",
}
_NEXT_STEPS = (
    ("only", "to try a fix on only the failed scenarios"),
    ("keep", "to repeat the failed trial, and keep its network running"),
)
_FAILURES = (Mark.FAILED, Mark.UNKNOWN)


def gate_digest(gate: Record, folder: Path | None = None) -> Digest:
    """Return the decision with each distinct failure. Their details come from the gate's ``folder``."""
    failures, rules = list(_failures(gate, folder)), list(_rules(gate))
    if obstacles := _obstacles(gate, failures):
        items = [
            *obstacles,
            *candidate.deadline_items(gate),
            *_lines(gate),
            *waiver_changes.advice_items(gate, []),
        ]
        return Digest(gate["answer"], gate["gate"], "no trial could be judged", items)
    items = [*rules, *failures] if gate["answer"] == "launch" or _lacks_checks(gate) else [*failures, *rules]
    if "candidate" in gate:
        items = _with_versions(items, gate, folder)
        items = [replace(one, text=comparisons.qualified(one.text, gate)) for one in items]
    trials = _counted_trials(gate)
    outcomes = [comparisons.outcome_of(one, gate) for one in trials if not _has_failed(one)]
    about = f"{outcomes.count('held')} of {count(len(trials), 'trial')} held"
    about += ", but with damage" * any(one.get("damaged") for one in trials)
    inconclusive = sum(one["verdict"] == "inconclusive" and not one.get("left_unwell") for one in trials)
    if 0 < inconclusive < len(trials):
        about += f", {inconclusive} inconclusive"
    if one_way := outcomes.count(comparisons.NO_WAY_BACK):
        about += f", {count(one_way, 'rollback')} failed"
    about += "".join(f", {name}={value}" for name, value in gate.get("parameters", {}).items())
    incidents = [
        one
        for one in gate.get("incidents", ())
        if one.get("log_line") or f"{one['trial']}: {one['text']}" not in gate["reasons"]
    ]
    items += [
        *omissions.incident_items(incidents),
        *extra_trials.budget_items(gate),
        *_omitted(gate),
        *_lines(gate),
        *_next_steps(gate),
        *waiver_changes.change_items(gate),
        *waiver_changes.advice_items(gate, [*comparisons.waiver_items(gate)]),
    ]
    return Digest(gate["answer"], gate["gate"], about, items, subject=comparisons.subject(gate))


def _obstacles(gate: Record, failures: list[Item]) -> list[Item]:
    """Return all that a standard gate has to say if none of its trials could be judged."""
    is_undecided = "candidate" in gate and gate["answer"] == "cannot tell"
    is_judged = any(one["verdict"] != "inconclusive" for one in gate["trials"]) and not _stays_down(gate)
    if not is_undecided or is_judged:
        return []
    if texts := _missing_checks(gate):
        return [Item(Mark.UNKNOWN, text) for text in texts]
    return [] if gate.get("ended_by") or gate.get("incidents") else failures


def _lines(gate: Record) -> list[Item]:
    lines = lines_to_add(Gap(**one) for one in gate.get("gaps", ()))
    text = "add this to the network file, merged with any such key that it has, and start a new gate:"
    would_help = gate["answer"] == "cannot tell" or _stays_down(gate)
    return [Item(Mark.NOTE, text, code=lines)] if lines and would_help else []


def _next_steps(gate: Record) -> Iterator[Item]:
    commands = gate.get("to_investigate", {})
    yield from (Item(Mark.NOTE, f"{text}: {commands[key]}") for key, text in _NEXT_STEPS if key in commands)


def _stays_down(gate: Record) -> bool:
    return any(one["cause"] == "total_stop" for one in gate.get("gaps", ()))


def _missing_checks(gate: Record) -> list[str]:
    return [text for rule in gate["rules"] if rule["rule"] == "checks" for text in rule["evidence"]]


def _lacks_checks(gate: Record) -> bool:
    return gate["answer"] == "cannot tell" and any(one["rule"] == "checks" for one in gate.get("rules", ()))


def _with_versions(items: list[Item], gate: Record, folder: Path | None) -> list[Item]:
    """Begin with what decided, and list the scenarios that passed in place of the rules that did."""
    items = [replace(item, source="") for item in items]  # the gate has rewritten and joined the files
    compared = [*comparisons.other_items(gate)]
    passed = sorted([*compared, *candidate.passed_items(gate)], key=lambda item: item.mark is not Mark.PASSED)
    if gate["answer"] == "launch":  # its reasons repeat the comparison
        shown = {item.text for item in compared}
        return [*passed, *(item for item in items if item.mark is not Mark.PASSED and item.text not in shown)]
    findings = comparisons.finding_items(gate, partial(_report, folder))
    refusals = [item for item in (*items, *findings) if item.mark is Mark.FAILED]
    others = [item for item in (*findings, *items) if item.mark not in (Mark.FAILED, Mark.PASSED)]
    if gate["answer"] == "do not launch":  # a defect from before the faults may be the cause
        refusals += (Item(Mark.WARNING, text) for text in _missing_checks(gate))
    notes = [*candidate.regression_items(gate), *candidate.deadline_items(gate), *candidate.skip_items(gate)]
    return [*refusals, *notes, *others, *passed]


def trial_name(trial: Record) -> str:
    """Return a trial's series and number, as the rules name it."""
    return f"{trial['series']} {'undisturbed ' if trial['undisturbed'] else ''}{trial['number']}"


def trial_items(trial: Record, folder: Path | None, previous: Path | None = None) -> list[Item]:
    """Return what made a trial fail or stay inconclusive."""
    if verdict := _stored_verdict(trial, folder):
        items = run_digest(verdict, log_quotes(verdict, _run_folder(trial, folder), previous)).items
        is_violated = trial["verdict"] == "violated"
        marks = (Mark.FAILED, Mark.WARNING) if is_violated else _FAILURES
        return _with_unread_writes([one for one in items if one.mark in marks], verdict)
    mark = Mark.FAILED if trial["verdict"] == "violated" or trial.get("left_unwell") else Mark.UNKNOWN
    reasons = ["it left the network unhealthy"] if trial["verdict"] == "held" else trial["reasons"]
    return [Item(mark, reason) for reason in reasons[:MAX_STATEMENTS]]


def _with_unread_writes(items: list[Item], verdict: Record) -> list[Item]:
    """Say that a stale read may be a lost write, if the trial could not tell them apart."""
    unknown = (row for row in verdict["expectations"] if row["verdict"] == "unknown")
    if any("nothing_lost" in row.get("conditions", ()) for row in unknown):
        unread = Detail("also", ["writes may be lost for good: the trial has no complete read-back"])
        for number, (row, *_) in enumerate(distinct_violations(verdict)):  # their items come first
            if any(one.condition == "no_stale_read" for one in causes_of(row)):
                items[number] = replace(items[number], details=[*items[number].details, unread])
    return items


def _run_folder(trial: Record, folder: Path | None) -> Path | None:
    return folder / "trials" / trial["run"] if folder and trial["run"] else None


def _report(folder: Path | None, run: str) -> str:
    return f"trials/{run}/{FILE}" if folder and run and (folder / "trials" / run).is_dir() else ""


def _stored_verdict(trial: Record, folder: Path | None) -> Record | None:
    """Return a trial's own verdict, unless it is damaged, or the gate has judged the trial otherwise."""
    run = _run_folder(trial, folder)
    verdict = (read_verdict(run) if run else None) or {}
    try:
        Verdict.from_json(verdict)
    except VerdictError:
        return None
    is_same = verdict.get("verdict") == trial["verdict"] != "held"
    return verdict if is_same and verdict.get("reasons", [])[:1] == list(trial["reasons"][:1]) else None


def _counted_trials(gate: Record) -> list[Record]:
    left_out = {one["scenario"] for one in gate.get("left_out", ())}
    trials = (one for one in gate["trials"] if one["series"] not in left_out)
    return [
        one
        for one in trials
        if not one.get("extra") or one["verdict"] != "inconclusive" or one.get("left_unwell")
    ]


def _has_failed(trial: Record) -> bool:
    return bool(trial["verdict"] != "held" or trial.get("left_unwell"))


def _failures(gate: Record, folder: Path | None) -> Iterator[Item]:
    failed = [one for one in _counted_trials(gate) if _has_failed(one)]
    failed += [one for one in gate.get("interrupted", ()) if one["verdict"] == "violated"]
    alike: dict[Hashable, list[Record]] = {}
    for trial in sorted(failed, key=lambda trial: trial["verdict"] == "inconclusive"):
        alike.setdefault(_symptom(trial, folder), []).append(trial)
    for first, *others in alike.values():
        status = " (tolerated)" if gate["answer"] == "launch" else ""
        status = " (inconclusive)" if first["verdict"] == "inconclusive" else status
        items = [
            replace(one, text=f"{trial_name(first)}{status}: {one.text}")
            for one in trial_items(first, folder, passing_repeat(gate, first, folder))
        ]
        yield from items[:-1]
        same = [Detail("same in", [abbreviate([*map(trial_name, others)], 6)])] if others else []
        report = _report(folder, first["run"])
        yield from (replace(last, details=[*last.details, *same], report=report) for last in items[-1:])


def _symptom(trial: Record, folder: Path | None) -> Hashable:
    """Return what trials with the same failure have in common."""
    groups = distinct_violations(_stored_verdict(trial, folder) or {})
    causes = [cause for rows in groups for cause in causes_of(rows[0])[:1]]
    if causes and len(causes) == len(groups):
        return frozenset((one.expression, one.kind, log_template(one.output)) for one in causes)
    return trial["verdict"], *map(log_template, trial["reasons"][:MAX_STATEMENTS])


def _rules(gate: Record) -> Iterator[Item]:
    """Yield the rules behind the decision with their evidence, the other reasons, and the other rules."""
    rules, reasons = gate.get("rules", ()), list(gate["reasons"])
    mark, status = (
        (Mark.FAILED, "failed") if gate["answer"] == "do not launch" else (Mark.UNKNOWN, "not evaluated")
    )
    decisive = [rule for rule in rules if rule["status"] == status]
    reasons = [reason for reason in reasons if not any(reason in rule["evidence"] for rule in decisive)]
    evidence = {rule["rule"]: _new_evidence(rule, gate) for rule in decisive}
    yield from (Item(mark, f"rule '{name}' {status}: {_first(own)}") for name, own in evidence.items() if own)
    implied = [comparisons.RULE, *[extra_trials.RULE] * (not extra_trials.has_extra_trials(gate))]
    if explained := [name for name, own in evidence.items() if not own and name not in implied]:
        yield Item(mark, f"a launch requires that {_requirements(explained, gate)}")
    if gate["answer"] != "launch":
        yield from (Item(mark, reason) for reason in reasons)
    if passed := [rule["rule"] for rule in rules if rule["status"] == "passed"]:
        yield Item(Mark.PASSED, _requirements(passed, gate))
    if gate["answer"] == "launch":  # the first reason repeats the headline
        yield from (Item(Mark.SKIPPED, reason) for reason in reasons[0 if gate.get("ended_by") else 1 :])
    if unsettled := [
        one["rule"] for one in rules if one["status"] == "not evaluated" and one not in decisive
    ]:
        yield Item(Mark.SKIPPED, f"not established: that {_requirements(unsettled, gate)}")


def _requirements(rules: Iterable[str], gate: Record) -> str:
    def statement(rule: str) -> str:
        kind, _, subject = rule.partition(" ")
        if rule == "no damage" and ALL_RULES.damage - set(gate["built_in"]["damage"]):
            return "no trial showed damage that this gate refuses"
        if kind == "covers":
            return f"the scenarios cover '{subject}'"
        return (
            f"'{subject}' was never violated"
            if kind == "never"
            else _REQUIREMENTS.get(rule, f"'{rule}' is met")
        )

    return ", ".join(map(statement, rules))


def _new_evidence(rule: Record, gate: Record) -> list[str]:
    """Return a rule's evidence, without what the items of the failed trials have shown."""
    if (rule["rule"], rule["status"], gate["pass"]["held"]) == ("held", "failed", "1"):
        return []
    if rule["rule"] == "held" and _lacks_checks(gate):
        return []
    evidence = list(rule["evidence"])
    if rule["rule"] == comparisons.RULE:
        shown = {item.text for item in (*comparisons.finding_items(gate), *comparisons.other_items(gate))}
        evidence = [text for text in evidence if text not in shown]
    for trial in filter(_has_failed, gate["trials"]):
        name, reason = trial_name(trial), "".join(trial["reasons"][:1])
        evidence = [text.removesuffix(f"; {name}: {reason}") for text in evidence]
        if trial["verdict"] == "violated":
            evidence = [text for text in evidence if not text.startswith(f"{name}: ")]
    return evidence


def _first(statements: Sequence[str]) -> str:
    more = len(statements) - MAX_STATEMENTS
    return "; ".join(
        statements if more <= 1 else [*statements[:MAX_STATEMENTS], f"{more} more in the report"]
    )


def _omitted(gate: Record) -> Iterator[Item]:
    if "candidate" in gate:
        yield from candidate.untried_items(gate)
    else:
        for one in gate.get("left_out", ()):
            yield Item(Mark.SKIPPED, f"left out {one['scenario']}: {one['reason']}")
    unchecked = gate.get("not_checked", ())
    unchecked = candidate.with_outages_joined(unchecked) if "candidate" in gate else unchecked
    yield from _by_scenarios(gate, unchecked, omissions.not_checked_items)
    yield from _by_scenarios(gate, omissions.pooled(gate.get("waivers", ())), omissions.waiver_items)
    if spots := gate.get("blind_spots"):
        defects = joined(NOUNS.get(one["defect"], one["defect"]) for one in spots)
        yield Item(Mark.SKIPPED, f"not checked in every scenario and step: {defects}")
    if not_analysed := gate.get("not_analysed"):
        yield Item(Mark.SKIPPED, f"blind spots were not analysed in {abbreviate(not_analysed, 3)}")


def _by_scenarios(
    gate: Record, entries: Iterable[Record], describe: Callable[[list[Record], str], Iterator[Item]]
) -> Iterator[Item]:
    """Describe the entries that the same scenarios share, and name those unless they are all."""
    ran = {series["name"] for series in gate["series"] if series["held"] + series["violated"]}
    by_scope: dict[str, list[Record]] = {}
    for entry in entries:
        scope = "" if ran <= set(entry["scenarios"]) else f" in {abbreviate(sorted(entry['scenarios']), 3)}"
        by_scope.setdefault(scope, []).append(entry)
    for scope, own in by_scope.items():
        yield from describe(own, scope)
