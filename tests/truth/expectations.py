"""Random expectations over every predicate, counted fact, window and combinator."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from random import Random
from typing import Any

from tests.truth.scripts import DEFECTS
from tests.truth.timeline import OTHER, STEP, ticks
from tests.truth.world import Script

PROBE = {"name": "api", "tolerance": 200, "provider": {"type": "http", "url": "http://127.0.0.1:8000"}}
SHARES = ("any", "most", "60%", 2, "exactly 1", "exactly 2", "at most 1")
PHASE_WEIGHTS = {"before": 1, "during": 6, "after": 9, "always": 8}

Fields = dict[str, Any]


@dataclass(frozen=True)
class Check:
    """A predicate, or a bound on the fact ``name`` if the fields have ``is``."""

    name: str
    fields: Fields
    negated: bool = False

    def source(self) -> Any:
        """Return the check as a scenario has it."""
        plain = self.fields if "is" in self.fields else {self.name: self.fields}
        return {"not": plain} if self.negated else plain


@dataclass(frozen=True)
class Expectation:
    """A list of checks in a window. ``negated`` applies to the whole list."""

    phase: str
    options: dict[str, str]
    checks: tuple[Check, ...]
    negated: bool = False
    step: str = STEP
    """The step of ``during`` and ``after``, or ``faults``."""

    def source(self) -> dict[str, Any]:
        """Return the expectation as a scenario has it."""
        that = [c.source() for c in self.checks] if len(self.checks) > 1 else self.checks[0].source()
        that = {"not": that} if self.negated else that
        if self.phase == "always":
            return {"always": that, **self.options}
        return {self.phase: "faults" if self.phase == "before" else self.step, "that": that, **self.options}

    def members(self) -> Iterator[Expectation]:
        """Yield each check as an expectation of its own, in the same window."""
        return (replace(self, checks=(check,), negated=False) for check in self.checks)


@dataclass(frozen=True)
class Generator:
    """Generates the checks of one predicate or bound for the runs of one topic."""

    name: str
    topic: str
    fields: Callable[[Random], Fields]
    targets: bool = True
    share: bool = True
    phases: tuple[str, ...] = ("before", "during", "after", "always")


def _pick(*variants: Fields, **choices: tuple[Any, ...]) -> Callable[[Random], Fields]:
    """Return a function that picks one variant, and one choice for each field. None omits the field."""

    def fields(rng: Random) -> Fields:
        picked = {name: rng.choice(values) for name, values in choices.items()}
        return {k: v for k, v in picked.items() if v is not None} | rng.choice(variants or ({},))

    return fields


def _bound(fact: str, topic: str, *comparisons: str, share: bool = True) -> Generator:
    return Generator(fact, topic, _pick(*({"is": f"{fact} {c}".strip()} for c in comparisons)), share=share)


_GRAPHS = (None, None, "sockets", "reach", "mesh")
_HEIGHTS = ("height", "head", "finalized")
_LATER = ("during", "after", "always")
_MEASURES = ({"rate": "10%"}, {"rate": "50%"}, {"rate": "90%"}, {"gain": 2}, {"gain": 8})

GENERATORS = (
    Generator("agree", "chain", _pick(fact=("head", "finalized"), lag=(None, None, 4))),
    Generator("agree", "chain", _pick(fact=("head",), share=("most",)), False, False),
    Generator("no_conflict", "chain", _pick(fact=("finalized", "finalized", "head")), share=False),
    Generator("never_back", "chain", _pick(fact=("finalized", *_HEIGHTS))),
    Generator("fresh_final", "chain", _pick(), phases=("after",)),
    Generator("prefix_intact", "chain", _pick(), phases=_LATER),
    Generator("progress", "chain", _pick(fact=_HEIGHTS, interval=(None, None, "1s"))),
    Generator("progress", "chain", _pick(*_MEASURES, fact=_HEIGHTS), phases=_LATER),
    Generator("stalled", "chain", _pick(fact=_HEIGHTS, gain=(None, None, 1)), phases=_LATER),
    _bound("height", "chain", ">= 13", "> 24", "< 30"),
    _bound("lag", "chain", "<= 1", "<= 4"),
    _bound("finality_age", "chain", "< 3s", "<= 6s"),
    _bound("fork_depth", "chain", "== 0", "<= 2"),
    _bound("reorg_depth", "chain", "== 0", "<= 2"),
    Generator("agree", "facts", _pick(fact=("root", "term"))),
    Generator("unchanged", "facts", _pick(fact=("root", "term"))),
    Generator("leader", "facts", _pick({"is": "leader"}, share=("exactly 1", "at most 1")), share=False),
    Generator("leads", "facts", _pick({"is": "leads"}, share=("exactly 1", "at most 1", "any")), share=False),
    _bound("synced", "facts", ""),
    Generator("synced", "facts", _pick({"is": "synced", "where": "leads"}), False, False),
    _bound("root", "facts", "== good", "!= bad"),
    _bound("term", "facts", "<= 7"),
    Generator("connected", "graph", _pick(graph=_GRAPHS)),
    Generator("isolated", "graph", _pick(graph=_GRAPHS)),
    Generator("matches_model", "graph", _pick(graph=(None, "overlay", "sockets", "mesh")), False, False),
    Generator("degree_recovers", "graph", _pick(graph=_GRAPHS, to=(None, "100%")), phases=_LATER),
    Generator("no_cut_vertex", "graph", _pick(graph=_GRAPHS)),
    Generator("eclipsed", "graph", _pick(peers=(["n1"], ["n1", "n2", "n3"]), above=(None, "40%"))),
    _bound("degree", "graph", ">= 1", ">= 2"),
    _bound("components", "graph", "== 1", "== 2", share=False),
    Generator("diameter", "graph", _pick({"is": "diameter <= 1"}, {"is": "diameter <= 2"}), False, False),
    Generator("edge_connectivity", "graph", _pick({"is": "edge_connectivity >= 2"}), False, False),
    Generator("up", "process", _pick()),
    Generator("no_crash", "process", _pick()),
    Generator("probe", "process", _pick(PROBE), False, False),
    _bound("restarts", "process", "== 0", "<= 1"),
    Generator("log", "log", _pick({"text": "ERR wrong app hash"}, {"match": "ERR .* hash$"})),
    Generator("propagates", "log", _pick({"match": r"received (\w+)", "latency": "1s"})),
    Generator("serves", "store", _pick(latency=(None, "2s")), share=False, phases=_LATER),
    Generator("no_stale_read", "store", _pick(), False, False, ("during", "always")),
    Generator("nothing_lost", "store", _pick(), False, False, ("always",)),
    Generator("nothing_lost", "ledger", _pick(), False, False, ("always",)),
    Generator("nothing_twice", "ledger", _pick(), False, False, ("always",)),
    Generator(
        "included", "ledger", _pick(share=("99%", "80%"), latency=("4s",)), False, False, ("during", "always")
    ),
)
RANDOM_CHAIN = (
    Generator("progress", "chain", _pick(fact=_HEIGHTS, interval=(None, "1s")), share=False, phases=_LATER),
    Generator("no_conflict", "chain", _pick(fact=("finalized",)), share=False, phases=("always",)),
)
"""The checks for chains with random block intervals. They are never negated."""


def points_needed(check: Check) -> set[str]:
    """Return the point facts that a check on a chain reads."""
    if check.name == "fresh_final":
        return {"head", "finalized"}
    final = check.name in ("prefix_intact", "finality_age") or check.fields.get("fact") == "finalized"
    return {"finalized" if final else "head"}


def is_cumulative(check: Check) -> bool:
    """Return whether a check is about its whole window so far, instead of one instant."""
    names = ("no_conflict", "never_back", "unchanged", "no_crash", "log")
    names += ("nothing_lost", "nothing_twice", "no_stale_read", "included")
    return check.name in names or (check.name == "progress" and "gain" in check.fields)


def random_expectations(rng: Random, script: Script) -> tuple[Expectation, ...]:
    """Generate either a list followed by its members, or two unrelated expectations."""
    if rng.random() < 0.3:
        both = random_expectation(rng, script, 2)
        if rng.random() < 0.2 and not any(map(is_cumulative, both.checks)) and not script.pace:
            return (replace(both, negated=True),)
        return (both, *both.members())
    return random_expectation(rng, script, 1), random_expectation(rng, script, 1)


def random_expectation(rng: Random, script: Script, size: int) -> Expectation:
    """Generate an expectation with ``size`` checks."""
    of_topic = RANDOM_CHAIN if script.pace else [g for g in GENERATORS if g.topic == script.topic]
    aimed = [g for g in of_topic for d in script.defects if g.name in DEFECTS[script.topic][d.kind]]
    first = rng.choice(aimed if aimed and rng.random() < 0.5 else of_topic)
    (phase,) = rng.choices(first.phases, [PHASE_WEIGHTS[phase] for phase in first.phases])
    if "during" in first.phases and script.later and not script.repeats and rng.random() < 0.3:
        phase = "during"  # flaps and stages matter most there
    step = "faults" if phase == "after" and len(script.occurrences) > 1 and rng.random() < 0.2 else STEP
    end = max(one.whole.end for one in script.occurrences if step in ("faults", one.step))
    # The run must outlast the deadline and an extended hold.
    deadlines = tuple(f"{s}s" for s in ((6,) if script.pace else (2, 4, 6)) if end + 2 * s + 8 <= script.last)
    if phase == "after" and not deadlines:
        return random_expectation(rng, script, size)
    options = {
        "before": _pick(hold=("1s",)),
        "during": _pick(within=(None, None, "1s"), tolerate=(None,) * 6 + ("2s",)),
        "after": _pick(within=deadlines, hold=(None, None, "1s", "2s")),
        "always": _pick(tolerate=(None,) * 6 + ("2s", "6s")),
    }[phase](rng)
    if phase == "after" and (aimed_options := _around_relapse(script, deadlines)) and rng.random() < 0.7:
        options = aimed_options
    if phase == "after" and script.pace:
        options.setdefault("hold", "3s")
    if phase == "after" and script.other and step == STEP and rng.random() < 0.1:
        options["despite"] = OTHER
    if phase != "before" and rng.random() < 0.15:
        options["missing"] = rng.choice(("10%", "30%"))
    usable = [g for g in of_topic if phase in g.phases]
    # A step's name selects the targets of the judged occurrence, or of its only one.
    by_step = (phase in ("during", "after") and step == STEP) or (phase != "before" and not script.repeats)
    checks = tuple(_check(rng, script, g, by_step) for g in (first, *rng.choices(usable, k=size - 1)))
    if any(map(is_cumulative, checks)):
        options.pop("tolerate", None)
    return Expectation(phase, options, checks, step=step)


def _around_relapse(script: Script, deadlines: tuple[str, ...]) -> dict[str, str]:
    """Return a deadline and a hold that completes before a relapse, in a window that outlasts a brief one."""
    for defect in script.defects:
        ends = [
            one.whole.end for one in script.occurrences if one.step == STEP and one.whole.end < defect.start
        ]
        if ends:
            missed = [within for within in deadlines if ends[-1] + ticks(within) < defect.end <= script.last]
            return {"within": (missed or deadlines)[-1], "hold": "2s" if missed else "1s"}
    return {}


def _check(rng: Random, script: Script, generator: Generator, by_step: bool) -> Check:
    fields = generator.fields(rng)
    if generator.topic == "graph" and "graph" not in fields and rng.random() < 0.3:
        fields["graph"] = "mesh"
    if generator.targets and rng.random() < 0.45:
        fields |= _targets(rng, script, by_step)
    if generator.share and rng.random() < 0.25:
        fields["share"] = rng.choice(SHARES[:4] if generator.name in ("agree", "connected") else SHARES)
    negated = rng.random() < (0.5 if generator.name == "log" else 0.15) and not script.pace
    return Check(generator.name, fields, negated)


def _targets(rng: Random, script: Script, by_step: bool) -> Fields:
    last = script.nodes[-1]
    variants = [{"of": [last]}, {"of": ["n1", last]}, {"but": [last]}, {"where": "role == validator"}]
    if script.topic == "facts":
        variants += [{"where": "synced"}, {"where": "leads"}]
    if by_step:
        variants += [{"of": [STEP]}, {"of": [STEP]}, {"but": [STEP]}]
    return rng.choice(variants)
