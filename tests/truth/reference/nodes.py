"""Reference semantics of plain facts, processes and probes."""

from __future__ import annotations

from collections import Counter

from tests.truth.expectations import Check
from tests.truth.reference.logic import BORDERLINE, FALSE, Truth, compare, graded, meets_share, over_share
from tests.truth.reference.scope import GAP, Scope
from tests.truth.timeline import Episode


def reported(scope: Scope, check: Check, tick: int) -> Truth:
    nodes = scope.states[tick]
    return scope.each(check, tick, lambda name: compare(check.fields["is"], nodes[name].facts[check.name]))


synced = root = term = reported


def leader(scope: Scope, check: Check, tick: int) -> Truth:
    return scope.each(check, tick, lambda name: scope.states[tick][name].facts["leader"] == name)


leads = leader


def agree(scope: Scope, check: Check, tick: int) -> Truth:
    def among(names: list[str], share: str | int) -> bool:
        values = Counter(scope.states[tick][name].facts[check.fields["fact"]] for name in names)
        return meets_share(share, max(values.values()), len(names))

    return scope.relation(check, tick, among)


def unchanged(scope: Scope, check: Check, tick: int) -> Truth:
    def one(name: str) -> Truth:
        values = [state[name].facts[check.fields["fact"]] for state in scope.states]
        live = [k for k in range(scope.first, tick + 1) if scope.is_live(name, k)]
        if not live:
            return scope.unreported(name, tick)
        if not all(name in scope.selected(check, k) for k in live):
            return BORDERLINE
        # The baseline is an observation made around the window's start.
        earliest = 0 if scope.resolution else min(scope.first, scope.fault.start) - 1
        baselines = set(values[earliest : live[0] + 1])
        changed = (values[k] not in baselines for k in live)
        return scope.never([len(set(values[earliest : tick + 2])) > 1], changed)

    names = {name for k in (scope.script.steady, tick) for name in scope.selected(check, k)}
    return over_share(check.fields.get("share", "all"), map(one, names))


def up(scope: Scope, check: Check, tick: int) -> Truth:
    def one(name: str) -> Truth:
        if scope.states[tick][name].stopped or name in scope.left_out:
            return FALSE
        silent = [scope.is_silent(name, k) for k in range(max(0, tick - GAP - 1), tick + 1)]
        return graded(true=not any(silent[-2:]), false=all(silent))

    named = check.fields.keys() & {"of", "but", "where"}
    names = scope.selected(check, tick) if named else scope.targets(check, tick)
    return over_share(check.fields.get("share", "all"), map(one, names))


def no_crash(scope: Scope, check: Check, tick: int) -> Truth:
    def one(name: str) -> Truth:
        crash = scope.script.defect("crash", name, scope.script.last)
        during = scope.phase == "during"
        # A crash counts up to the heal. After an earlier one, the node is down and shows nothing.
        widest = scope.occurrence.whole if during else Episode("", (), scope.first, tick + 1)
        return graded(
            true=not crash or crash.start > widest.end,
            false=crash and scope.first <= crash.start <= tick + during,
        )

    return over_share(check.fields.get("share", "all"), map(one, scope.selected(check, tick)))


def restarts(scope: Scope, check: Check, tick: int) -> Truth:
    return scope.each(check, tick, lambda n: compare(check.fields["is"], scope.states[tick][n].restarts))


def probe(scope: Scope, check: Check, tick: int) -> Truth:
    return not scope.script.defect("api_down", "n1", tick)


def log(scope: Scope, check: Check, tick: int) -> Truth:
    # 'within' excuses early lines that must not appear, and does not hide those that must.
    first = scope.fault.start if scope.phase == "during" and not check.negated else scope.first

    def one(name: str) -> Truth:
        lines = [defect.start for defect in scope.script.defects if name in defect.nodes]
        return graded(
            true=any(first <= k <= tick for k in lines),
            false=not any(first - 1 <= k <= tick + 1 for k in lines),
        )

    return over_share(check.fields.get("share", "any"), map(one, scope.selected(check, tick)))
