"""What a gate's folder says about a case, and the figures of a set."""

import json
import re
from collections import Counter
from pathlib import Path
from statistics import median

from tests.bench.catch_rate.cases import Case

CAUGHT, OTHER_SYMPTOM, MISSED, UNDECIDED = "refused", "refused for another symptom", "missed", "undecided"
LAUNCHED, FALSE_REFUSAL = "launched", "falsely refused"


def violations(gate: Path, trials: list[dict]):
    """Yield each violated check of the candidate, with its trial's folder."""
    for trial in trials:
        if trial["verdict"] != "inconclusive":  # a trial whose rollback failed counts as held
            run = gate / "trials" / trial["run"]
            for result in json.loads((run / "verdict.json").read_text())["expectations"]:
                for cause in result["causes"] if result["verdict"] == "violated" else ():
                    yield f"{trial['series']}: {cause['condition']}: {cause['reason']}", run


def outcome(case: Case, gate: Path) -> tuple[str, str]:
    """Return the outcome and its evidence."""
    decision = json.loads((gate / "gate.json").read_text())
    if decision["answer"] == "launch":
        return MISSED if case.symptom else LAUNCHED, ""
    if decision["answer"] != "do not launch":
        return UNDECIDED, decision["reasons"][0]
    found = list(violations(gate, decision["trials"]))
    for text, run in found if case.symptom else ():
        logs = (log.read_text(errors="replace") for log in run.glob("logs/*.log"))
        if re.search(case.symptom, text) and (not case.log or any(case.log in log for log in logs)):
            return CAUGHT, text
    return OTHER_SYMPTOM if case.symptom else FALSE_REFUSAL, found[0][0] if found else decision["reasons"][0]


def figures(results: list[dict], total: int) -> str:
    counts = Counter(one["outcome"] for one in results) + Counter({"not run": total - len(results)})
    text = f"of {total}: " + ", ".join(f"{count} {name}" for name, count in counts.items())
    if not results:
        return text
    seconds, load = [one["seconds"] for one in results], median(one["load"] for one in results)
    return f"{text}; median {median(seconds):.0f} s, at most {max(seconds):.0f} s; load {load:.1f}"
