"""Random scripts for the hidden world: a network, its faults, and usually a planted defect."""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import Any

from tests.truth.timeline import STEP, STOPS, Episode
from tests.truth.world import Script

DEFECTS = {
    "chain": {
        "halt": ("progress", "stalled", "fresh_final"),
        "slow": ("progress",),
        "stuck": ("progress", "lag", "agree"),
        "no_finality": ("progress", "finality_age", "fresh_final"),
        "hang": ("progress", "stalled"),
        "fork": ("agree", "fork_depth", "reorg_depth"),
        "runaway": ("agree",),
        "final_fork": ("no_conflict", "never_back"),
        "alternating_fork": ("no_conflict", "agree"),
        "rewrite": ("prefix_intact", "never_back"),
        "shallow_rewrite": ("prefix_intact", "never_back"),
        "rollback": ("prefix_intact", "never_back"),
    },
    "facts": {
        "unsynced": ("synced",),
        "wrong_root": ("agree", "root", "unchanged"),
        "new_term": ("term", "unchanged"),
        "second_leader": ("leader", "leads"),
        "stale_leader": ("leader", "leads", "synced"),
        "hang": (),
    },
    "graph": {"no_peers": (), "eclipse": ()},
    "process": {"crash": ("no_crash", "up"), "hang": ("up",), "api_down": ("probe",)},
    "log": dict.fromkeys(("error_line", "coloured_line", "long_line", "flood"), ()),
    "store": {
        **dict.fromkeys(("loss", "total_loss", "corruption"), ("nothing_lost",)),
        **dict.fromkeys(("error_in_200", "unavailable", "sluggish"), ("serves",)),
        "stale": ("no_stale_read",),
    },
    "ledger": {
        **dict.fromkeys(("dropped", "reorg", "lossy_reorg"), ("nothing_lost",)),
        "duplicated": ("nothing_twice",),
        "delayed": ("included",),
    },
}
"""Topic → defect → the checks that are generated more often with that defect, because it should fail them."""
TOPIC_WEIGHTS = {"chain": 28, "facts": 32, "graph": 18, "process": 14, "log": 4, "store": 2, "ledger": 2}
WORKLOADS = ("store", "ledger")
NETWORK_WIDE = {
    "halt",
    "slow",
    "alternating_fork",
    "stale_leader",
    "shallow_rewrite",
    "api_down",
    "total_loss",
    "sluggish",
}
PERMANENT = {
    "crash",
    "runaway",
    "rewrite",
    "shallow_rewrite",
    "alternating_fork",
    "loss",
    "total_loss",
    "corruption",
}
RECOVERY_TICKS = (8, 12, 12, 20)
"""How long a run may go on after the fault."""
SHAPE_WEIGHTS = {"single": 9, "background": 2, "overlap": 3, "repeat": 2, "flap": 2, "stagger": 2}
LONGEST_GAP = 10
"""Random blocks come every two ticks on average, and at most this many ticks apart."""


def random_script(rng: Random) -> Script:
    """Generate a script. A quarter of them have no defect."""
    (topic,) = rng.choices(list(TOPIC_WEIGHTS), list(TOPIC_WEIGHTS.values()))
    (shape,) = rng.choices(list(SHAPE_WEIGHTS), list(SHAPE_WEIGHTS.values()))
    if topic in WORKLOADS and shape in ("overlap", "stagger"):
        shape = "background"  # the store cannot lose its quorum to two faults
    count = rng.choice((4, 5) if topic == "graph" else (3,) if topic in WORKLOADS else (3, 3, 3, 4))
    nodes = tuple(f"n{i + 1}" for i in range(count))
    chain = _chain(rng) if topic == "chain" else {"steady": 4}
    kind = rng.choice(("partition", "partition", "partition", "kill", "kill", "pause"))
    targets = nodes[-rng.randint(1, count // 2) :]
    if kind == "kill" and rng.random() < 0.15:
        targets = nodes
    # "serves" needs a baseline, and some blocks should become final between the steady state and the fault.
    start = chain["steady"] + (8 if topic == "store" else rng.choice((2, 2, 6)) if topic == "chain" else 2)
    fault = Episode(kind, targets, start, start + rng.choice((6, 6, 10, 10, 16)))
    script = Script(
        topic,
        nodes,
        last=0,
        fault=fault,
        startup=rng.choice((0, 1, 2)),
        catch_up=rng.choice((0, 0, 2, 3)),
        empty_every=0 if "pace" in chain else rng.choice((0, 0, 0, 7)),
        ring=topic == "graph" and rng.random() < 0.4,
        udp=topic == "graph" and rng.random() < 0.33,
        has_helper=topic == "graph" and rng.random() < 0.33,
        **chain,
    )
    script = _with_periods(rng, script, shape)
    recovery = 40 if script.pace else rng.choice(RECOVERY_TICKS)
    script = replace(script, last=max(period.end for period in script.periods) + recovery)
    script = replace(script, other=_other_fault(rng, script, shape))
    if rng.random() < 0.75:
        script = replace(script, defects=(_defect(rng, script),))
    can_stall = topic in ("chain", "process") and not script.pace
    return replace(script, stall=_stall(rng, script)) if can_stall and rng.random() < 0.2 else script


def _chain(rng: Random) -> dict[str, Any]:
    """Generate the fields of a script that describe its chain."""
    block_ticks, kind = rng.choice((1, 2)), rng.choices(("regular", "hiccup", "random"), (92, 4, 4))[0]
    if kind == "random":
        pace = _random_pace(rng)
        return {"steady": 40, "pace": pace, "burst": max(pace)}
    regular = 2 + 5 * block_ticks
    hiccup = range(regular - 2, regular + rng.choice((8, 16))) if kind == "hiccup" else range(0)
    return {
        "steady": hiccup.stop + regular + 2 * bool(hiccup),
        "hiccup": hiccup,
        "block_ticks": block_ticks,
        "burst": rng.choice((1, 1, 1, 3)),
        "followers": rng.choice(((), (), ("n2",))),
        "mixed_case": rng.random() < 0.1,
    }


def _random_pace(rng: Random) -> tuple[int, ...]:
    """Generate the blocks of a Poisson process, without its longest gaps."""
    pace, at = [0] * 140, 0.0
    while (at := at + min(rng.expovariate(0.5), LONGEST_GAP)) < len(pace):
        pace[int(at)] += 1
    return tuple(pace)


def _with_periods(rng: Random, script: Script, shape: str) -> Script:
    """Repeat, flap or stagger the fault."""
    fault, nodes = script.fault, script.nodes

    def shifted(period: Episode, by: int) -> Episode:
        return replace(period, start=period.start + by, end=period.end + by)

    if shape == "repeat":
        first = replace(fault, end=fault.start + rng.choice((4, 6, 10)))
        second = shifted(first, first.end - first.start + rng.choice((6, 12, 16)))
        redrawn = replace(second, nodes=rng.choice((first.nodes, ("n2",))))
        return replace(script, fault=first, later=(redrawn,), repeats=True)
    if shape == "flap":
        on, off = rng.choice((3, 4, 6)), rng.choice((4, 5))
        first = replace(fault, end=fault.start + on)
        return replace(script, fault=first, later=(shifted(first, on + off), shifted(first, 2 * (on + off))))
    if shape == "stagger":
        first = replace(fault, nodes=nodes[-1:], end=fault.start + rng.choice((6, 10)))
        second = shifted(replace(first, nodes=nodes[-2:-1]), rng.choice((3, first.end - first.start + 2)))
        return replace(script, fault=first, later=(second,))
    return script


def _other_fault(rng: Random, script: Script, shape: str) -> Episode | None:
    """Generate a harmless fault in the background, or any fault that overlaps the first or its recovery."""
    fault, latest = script.fault, script.last - 3
    if shape == "background":
        return Episode("link", script.nodes, fault.start - 1, rng.choice((latest, latest, fault.end + 2)))
    if shape != "overlap":
        return None
    kind = rng.choice(("link", "partition", "kill", "pause"))
    # The faults on one node must be of different types, or the second could not be verified.
    may_share = (kind in STOPS) != (fault.kind in STOPS)
    free = [name for name in script.nodes[1:] if may_share or name not in fault.nodes]
    start = rng.choice((fault.start + 2, fault.end - 2, rng.randint(fault.end + 1, latest - 4)))
    end = min(latest, start + rng.choice((4, 8, 40)))
    if kind == "link" or not free:
        return Episode("link", script.nodes, start, end)
    if kind == fault.kind == "partition":  # heartbeats cannot verify one that another encloses
        end = max(end, fault.end)
    return Episode(kind, (rng.choice((free[-1], rng.choice(free))),), start, end)


def _defect(rng: Random, script: Script) -> Episode:
    kinds = ("halt", "stuck", "final_fork") if script.pace else list(DEFECTS[script.topic])
    kind, forever = rng.choice(kinds), script.last + 1
    if script.topic == "chain" and (script.hiccup or script.occurrences[0].flaps) and rng.random() < 0.5:
        kind = "halt"  # an outlier or short flaps can hide it
    fault = rng.choice([one.whole for one in script.occurrences if one.step == STEP])
    everywhere = kind in NETWORK_WIDE or (kind in ("rewrite", "new_term") and rng.random() < 0.5)
    nodes = script.nodes if everywhere else (rng.choice((fault.nodes[-1], rng.choice(script.nodes))),)
    anywhere, relapse = rng.randint(fault.start, script.last - 4), fault.end + rng.randint(2, 7)
    start, end = rng.choice(
        (
            (fault.start, fault.end),
            (fault.start, forever),
            (fault.end, forever),
            (relapse, forever),
            (fault.end + 6, min(forever, fault.end + rng.randint(12, 15))),
            (fault.start + 2, rng.choice((fault.start + 8, forever))),
            (anywhere, min(forever, anywhere + rng.randint(1, 14))),
        )
    )
    stops = [period.end for period in script.stops if nodes[0] in period.nodes]
    if (kind == "crash" or script.topic == "log") and stops:
        start, end = max(start, max(stops) + 3), forever  # a stopped node can neither crash nor log
    start = min(start, script.last)
    return Episode(kind, nodes, start, forever if kind in PERMANENT else end)


def _stall(rng: Random, script: Script) -> Episode | None:
    """Generate a host stall, if there is a time for it in which no fault or defect begins or ends."""
    length = rng.choice((6, 8, 10, 14))
    changes = {tick for one in (*script.periods, *script.defects) for tick in (one.start, one.end)}
    starts = range(script.fault.start, script.last - length - 1)
    free = [k for k in starts if changes.isdisjoint(range(k - 1, k + length + 1))]
    if not free:
        return None
    start = rng.choice(free)
    return Episode(rng.choice(("suspended", "cpu")), script.nodes, start, start + length)
