"""Adds the blind spots of a held run to its verdict."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from math import ceil, inf

from runner.evidence.findings.spans import Span, Spans
from runner.judge.blind_spots import remedies
from runner.judge.blind_spots.guards import limit_s
from runner.judge.blind_spots.periods import MOMENTARY, Period, Run, Site, length_s
from runner.judge.blind_spots.search import EDGE_S, Search
from runner.judge.excuses.host_stalls import REMEDY
from runner.judge.judge import gc_disabled, windows_of
from runner.judge.planting.defects import Event, Events
from runner.judge.standard.passive_checks import passive_checks
from runner.judge.windows.window import Window
from runner.records.blind_spots import ALWAYS, DEFECTS, BlindSpot, CaughtDefect, Defect
from runner.records.verdict import Verdict
from runner.scenario.checks.standard_checks import bind
from runner.scenario.model import Scenario

BUDGET = 200_000
"""The size of the largest journal that is analysed by default: 30 minutes of 25 nodes with a workload."""
MAX_NODES = 25
"""A larger network is analysed by default only if its journal is very small."""
REQUESTS_PER_UNIT = 50
UNITS_PER_SAMPLE = 5


def with_blind_spots(
    verdict: Verdict, scenario: Scenario, journal: Iterable[Event], *, requested: bool = False
) -> Verdict:
    """Add to a held verdict the defects that its scenario would have missed, and those it would have caught.

    Any other verdict is returned unchanged. Unless the user ``requested`` it, the analysis is skipped for a
    large journal, and for a scenario with the standard recovery, whose verdict lists what it did not check.
    The limit is a size, not a time, so the same journal always gives the same result.
    """
    if verdict.verdict != "held" or (scenario.has_standard_recovery and not requested):
        return verdict
    try:
        with gc_disabled():
            events = _read(journal, inf if requested else BUDGET)
            if events is None:
                return replace(verdict, blind_spot_analysis="skipped")
            # A planted defect violates a passive check exactly where it would violate the standard one.
            standard = scenario.standard | passive_checks(scenario, events[0])
            scenario = bind(replace(scenario, standard=standard, passive=frozenset()), scenario.derived)
            entries = _blame_stalls(examine(verdict, scenario, events), verdict, scenario, events)
    except Exception:  # A verdict is worth more than its analysis, whatever went wrong in it.
        return replace(verdict, blind_spot_analysis="failed")
    return replace(
        verdict,
        blind_spot_analysis="complete",
        blind_spots=tuple(entry for entry in entries if isinstance(entry, BlindSpot)),
        would_have_caught=tuple(entry for entry in entries if isinstance(entry, CaughtDefect)),
    )


def _blame_stalls(
    entries: list[BlindSpot | CaughtDefect], verdict: Verdict, scenario: Scenario, events: Events
) -> list[BlindSpot | CaughtDefect]:
    """Tell the scenario's own blind spots from those that the run has only because its host stalled."""
    calm = [event for event in events if event["event"] != "host_stall"]
    missed = [e for e in entries if isinstance(e, BlindSpot) and e.cause == "unchecked"]
    defects = [
        defect for defect in DEFECTS if defect not in MOMENTARY and any(e.defect == defect for e in missed)
    ]
    if len(calm) == len(events) or not defects:
        return entries
    own = [entry for entry in examine(verdict, scenario, calm, defects) if isinstance(entry, BlindSpot)]
    places = {(spot.defect, spot.period) for spot in own}
    stalled = [
        replace(spot, cause="stalled", remedy=REMEDY)
        for spot in missed
        if spot.defect in defects and places.isdisjoint({(spot.defect, spot.period), (spot.defect, ALWAYS)})
    ]
    others = [entry for entry in entries if isinstance(entry, CaughtDefect) or entry.defect not in defects]
    return sorted([*others, *own, *stalled], key=lambda entry: DEFECTS.index(entry.defect))


def _read(journal: Iterable[Event], limit: float) -> Events | None:
    """Read the journal up to the end of the run; None if the work of judging it once exceeds ``limit``."""
    events, size, node_count = [], 0.0, 0
    for event in journal:
        events.append(event)
        size += 1
        if event["event"] == "run":
            node_count = len(event.get("nodes", ()))
            limit /= 40 if sum(not node.get("helper") for node in event.get("nodes", ())) > MAX_NODES else 1
        elif event["event"] == "sample":
            size += UNITS_PER_SAMPLE + node_count
        elif event["event"] == "load":
            size += (
                sum(len(outcomes.get("ms", ())) for outcomes in event["nodes"].values()) / REQUESTS_PER_UNIT
            )
        if size > limit:
            return None
        if event["event"] == "end":
            break
    return events


def examine(
    verdict: Verdict, scenario: Scenario, events: Events, defects: Sequence[Defect] = DEFECTS
) -> list[BlindSpot | CaughtDefect]:
    """Return the blind spots and the claims of a run that held with ``verdict``."""
    run = Run(scenario, events)
    windows, held = windows_of(scenario, run.index), {result.name: result for result in verdict.expectations}
    searches = (Search(run, defect, windows, held) for defect in defects)
    return [entry for search in searches for entry in _entries(search, windows)]


def _entries(search: Search, windows: Mapping[str, Window]) -> Iterator[BlindSpot | CaughtDefect]:
    """Yield a blind spot or a claim for each period in which the defect can show, or one for all of them."""
    run, defect = search.run, search.defect
    blind: dict[Period, list[Site]] = {}
    for site in search.sites:
        for period in sorted(_missed(search, site), key=run.periods.index):
            blind.setdefault(period, []).append(site)
    names = dict.fromkeys(period.name for period in run.periods)
    nodes = {name: {n for p in blind if p.name == name for s in blind[p] for n in s.nodes} for name in names}
    limits = {
        name: _limit_s(search, [(p.start, p.end) for p in run.periods if p.name == name])
        for name in names
        if not nodes[name]
    }
    claims = {name: min_s for name, min_s in limits.items() if min_s is not None}
    overall_s = _limit_s(search, [run.span]) if not blind and claims else None
    if (
        overall_s is not None
        and overall_s <= 1.25 * max(claims.values()) + 1
        and (len(claims) == len(names) or _is_unbroken(search))
    ):
        claims = {ALWAYS: max(overall_s, *claims.values())}
    yield from (CaughtDefect(defect, name, min_s) for name, min_s in claims.items())

    facts = {fact for site in search.sites for fact in site.facts}
    if not blind:
        if not claims and search.sites:
            is_observed = all(site.is_observed for site in search.sites) and defect not in MOMENTARY
            remedy = remedies.for_unobserved("" if is_observed else defect, run, facts)
            yield BlindSpot(defect, ALWAYS, remedy, "unobserved")
        return
    if unchecked := [period for period, sites in blind.items() if any(site.is_observed for site in sites)]:
        spot = BlindSpot(defect, ALWAYS, remedies.for_missed(defect, facts, unchecked, run, windows))
    else:
        spot = BlindSpot(defect, ALWAYS, remedies.for_unobserved(defect, run), "unobserved")
    spots = {}
    for name in (name for name in names if nodes[name]):
        able = {n for p in blind if p.name == name for s, _ in _stretches(search, p, EDGE_S) for n in s.nodes}
        spots[name] = () if nodes[name] >= able else tuple(node for node in run.nodes if node in nodes[name])
    if not claims and len(set(spots.values())) == 1:
        spots = {ALWAYS: next(iter(spots.values()))}
    yield from (replace(spot, period=name, nodes=at) for name, at in spots.items())


def _stretches(search: Search, period: Period, min_s: float = 0.0) -> Iterator[tuple[Site, Span]]:
    for site in search.sites:
        yield from ((site, s) for s in site.owed.clip(period.start, period.end) if length_s(s) > min_s)


def _is_unbroken(search: Search) -> bool:
    """Return whether guards span all the time in which the defect can occur, and that is the whole run."""
    owed = Spans(span for site in search.sites for span in site.owed)
    guarded = Spans((g.start, g.end) for site in search.sites for g in search.guards[site])
    return min(owed.total, guarded.total) >= length_s(search.run.span) - EDGE_S


def _missed(search: Search, site: Site) -> set[Period]:
    """Return the periods in which a site has a blind spot. Stretches that are too short for one add up."""
    owed = site.owed - search.impossible[site]
    stretches = (
        (period, span) for period in search.run.periods for span in owed.clip(period.start, period.end)
    )
    unguarded = [(period, span) for period, span in stretches if not search.is_guarded(site, span)]
    shortest_s = EDGE_S if search.defect in MOMENTARY else search.shortest_s
    short = Spans(span for _, span in unguarded if length_s(span) < shortest_s)
    series = Spans(s for s in short if length_s(s) >= shortest_s and not search.is_guarded(site, s))
    return {period for period, span in unguarded if length_s(span) >= shortest_s or sum(span) / 2 in series}


def _limit_s(search: Search, spans: Sequence[Span]) -> float | None:
    """Return the duration from which the defect is caught in these periods; None if no replay showed that."""
    limits_s, is_caught = [0.0], False
    for site in search.sites:
        slack_s = search.run.slack_s(search.defect, site)
        for stretch in (stretch for span in spans for stretch in site.owed.clip(*span)):
            is_caught |= search.is_guarded(site, stretch)
            if search.defect not in MOMENTARY:
                min_s, whole_s = limit_s(search.guards[site], stretch), length_s(stretch)
                has_room = search.is_guarded(site, stretch) and whole_s >= search.shortest_s + slack_s
                limits_s.append(min(min_s + slack_s, max(min_s, whole_s) if has_room else inf))
    return ceil(max(limits_s) * 10 - 0.5) / 10 if is_caught else None
