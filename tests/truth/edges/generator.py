"""The random choices of a script. Uses no product code."""

from __future__ import annotations

from dataclasses import replace
from math import ceil, inf
from random import Random

from tests.truth.edges.scripts import (
    BEGIN,
    GRADED,
    LAPSES,
    LASTING,
    NODES,
    REPLACED,
    ROUND_S,
    SAFETY,
    SERVICE,
    Checks,
    Fault,
    Script,
    Spells,
)

_STEPS = tuple(dict.fromkeys((*LASTING, *REPLACED, "leave")))
_WITH_BASELINE = tuple(step for step in _STEPS if step != "join")
_STEPS_BY_TOPIC = {
    "change": tuple(step for step in _WITH_BASELINE if step != "wipe"),
    "banner": tuple(step for step in REPLACED if step != "join"),
    "stuck": ("wipe",),
    "halt": (*_STEPS, *LASTING, *LASTING, "roll", "roll", "roll"),
    "leak": (*_WITH_BASELINE, "pause", "pause", "pause"),
    "rewrite": _WITH_BASELINE,
    "bad stop": ("pause", "kill", "link", "restart"),
    **dict.fromkeys(SERVICE, LASTING),
}
_WEIGHTS = {"rollback": 15, "change": 12, "crash": 12, "line": 14, "rewrite": 3, "banner": 5, "stuck": 0.3}
_WEIGHTS |= {"flag": 6, "silence": 4, "isolation": 2, "lag": 2, "halt": 6, "leak": 6}
_WEIGHTS |= {"tail": 2, "slowdown": 1, "refusal": 1}
_STANDARD_WEIGHTS = dict.fromkeys(
    ("rollback", "crash", "rewrite", "silence", "isolation", "lag", "halt"), 2.0
)
_STANDARD_WEIGHTS |= {"refusal": 1, "bad stop": 0.5}
_CHECKS: dict[Checks, float] = {"standard": 0.12, "both": 0.48, "own": 0.4}
_HEALTHY_SHARE = 0.2
_DISTANCES_S = (0.0, 0.01, 0.04, 0.08, 0.15, 0.3, 0.6, 1.2, 2.5)


def random_script(seed: int, checks: Checks | None = None) -> Script:
    """Draw the run of a seed. ``checks`` replaces the first choice."""
    rng = Random(seed)
    (drawn,) = rng.choices(list(_CHECKS), list(_CHECKS.values()))
    checks = checks or drawn
    weights = _STANDARD_WEIGHTS if checks == "standard" else _WEIGHTS
    (topic,) = rng.choices(list(weights), list(weights.values()))
    step = rng.choice(_STEPS_BY_TOPIC.get(topic, _STEPS))
    polls_s = (0.004, 0.1) if topic in GRADED and rng.random() < 0.5 else (0.004, 0.004, 0.1, 0.44, 0.44, 0.8)
    can_waive = checks == "standard" and topic != "halt" and step not in ("join", "leave")
    script = Script(
        seed,
        topic,
        step,
        zero=round(rng.uniform(3, 3.5), 3),
        poll_s={node: rng.choice(polls_s) for node in NODES},
        stop_s={node: rng.choice((0.01, 0.2, 1.0, 2.5)) * rng.uniform(0.5, 1) for node in NODES},
        boot_s=rng.choice((0.01, 0.01, 0.1, 0.6, 1.4)),
        back_off_s=rng.choice((0.3, 3, 3, 14, 14, 40)) if step != "roll" and rng.random() < 0.08 else 0.0,
        lag_s=rng.choice((0.01, 0.7, 1.5, 2.8)) if rng.random() < 0.25 else 0.0,
        checks=checks,
        waived_node="n2" if can_waive and rng.random() < 0.3 else "",
    )
    for vary in (_with_windows, _with_pace, _with_load, _with_disturbances):
        script = vary(script, rng)
    return script if rng.random() < _HEALTHY_SHARE else _with_defect(script, rng)


def worsened(script: Script) -> Script:
    """Return the same run with a longer lapse, a larger leak or a slower tail."""
    factor = Random(script.seed).choice((1.3, 2.1, 4))
    return replace(script, lasts_s=script.lasts_s * factor, size=script.size * factor)


def _with_windows(script: Script, rng: Random) -> Script:
    if script.topic == "halt":
        return replace(script, fault_s=12, roll_s=5.5, within_s=6)
    if script.topic in SERVICE:
        return replace(script, fault_s=rng.choice((7, 7, 12)), within_s=6)
    if script.topic == "leak":
        return replace(script, fault_s=4, within_s=rng.choice((3, 8)))
    within_s = 6 if script.has_chain or script.topic in LAPSES else 3.5
    return replace(script, fault_s=rng.choice((3.5, 3.5, 6)), within_s=within_s)


def _with_pace(script: Script, rng: Random) -> Script:
    is_rare = rng.random() < (0.4 if script.topic == "flag" else 0.25)
    if not script.has_own or script.topic in ("halt", "lag"):
        block_s, every_s = rng.choice((0.3, 0.7, 1.0)), 2 if is_rare and script.topic == "halt" else ROUND_S
        return replace(script, block_s=block_s, every_s=every_s, zero=script.zero + 4 * max(block_s, every_s))
    if is_rare and script.topic in ("rollback", "change", "flag"):
        return replace(script, every_s=rng.choice((2, 5, 30, 60)))
    return script


def _with_load(script: Script, rng: Random) -> Script:
    if script.topic == "leak":
        gauge = rng.choice(("x", "memory", "open_files"))
        script = replace(script, gauge=gauge, rate=15 if gauge == "open_files" and rng.random() < 0.6 else 0)
    elif script.topic in SERVICE:
        script = replace(script, rate=rng.choice((9, 15)), zero=script.zero + 2)
    if script.topic not in ("leak", "slowdown") or rng.random() < 0.6:
        return script
    if script.gauge:
        return replace(script, zero=script.zero + 1, spells=_peaks(script, rng))
    length_s = rng.uniform(1, 2.2)
    period_s = length_s + rng.uniform(3, 5)
    zero = round(period_s + length_s + rng.uniform(1, 3), 3)
    return replace(script, zero=zero, spells=Spells(0.9 - zero, period_s, length_s, inf))


def _peaks(script: Script, rng: Random) -> Spells:
    """Return two peaks of the start-up, or recurring ones of which the steady state shows two."""
    if script.gauge != "x" and script.lag_s < 2 and rng.random() < 0.3:
        return Spells(rng.uniform(-7, -5), rng.uniform(1.6, 1.75), 0.55, inf)
    length_s, until = rng.uniform(0.6, 1.4), BEGIN - rng.uniform(0, 0.8)
    period_s = length_s + rng.uniform(1.1, 1.5)
    return Spells(until - length_s - period_s, period_s, length_s, until)


def _with_disturbances(script: Script, rng: Random) -> Script:
    share = 0.3 if script.gauge else 0.0 if script.rate else 0.05
    if rng.random() < share:
        start = ceil(script.ended) + rng.choice((1, 3, ceil(script.within_s) + 3))
        later = Fault("later", rng.choice(("pause", "link")), "n2", start, start + 2)
        script = replace(script, later=later)
        script = script if later.end + 1 < script.over else replace(script, later=None)
    if rng.random() < share and not script.rate:
        start = rng.uniform(script.ended + 0.9, script.deadline)
        end = start + rng.uniform(0.5, 2)
        if not (script.later and script.later.start - 1 < end and start < script.later.end + 1):
            script = replace(script, stall=(start, end))
    return script


def _near_an_edge(script: Script, rng: Random) -> float:
    edges = [BEGIN, script.ended, script.closes, *(t for one in script.outages.values() for t in one)]
    edges += [script.deadline] if script.topic in GRADED else []
    edges += [script.later.start, script.later.end] if script.later else []
    return max(0.2, rng.choice(edges) + rng.choice((-1, 1)) * rng.choice(_DISTANCES_S))


def _with_defect(script: Script, rng: Random) -> Script:
    if script.topic in ("banner", "stuck", "bad stop"):
        return replace(script, node="n3", at=BEGIN)
    node, at = rng.choice((*NODES, "n3")), min(_near_an_edge(script, rng), script.over - 1.0)
    if script.topic in SAFETY:
        return _with_safety_defect(script, node, script.runs_from(node, at), rng)
    if rng.random() < 0.5:
        at = rng.uniform(BEGIN, script.ended if script.topic in ("halt", *SERVICE) else script.closes)
    script = replace(script, node=node, at=max(at, BEGIN))
    if script.topic == "leak":
        return replace(script, size=rng.choice((4, 20, 40)), rise_s=rng.choice((0.001, 0.001, 3, 8)))
    if script.topic == "tail":
        part, slow_share = rng.uniform(0.25, 1), rng.uniform(0.03, 0.16)
        at, one_in = script.heal - part * script.fault_s, round(part / slow_share)
        return replace(script, at=at, size=rng.choice((0.15, 0.5, 0.5, 1.0)), one_in=one_in)
    # To the standard checks, a node that refuses writes from the start is read-only.
    if script.topic == "refusal" and not script.has_standard and rng.random() < 0.25:
        return replace(script, at=-script.zero)
    if script.topic == "halt" and script.has_during and rng.random() < 0.6:
        lasts_s = rng.uniform(0.1, 0.9) * script.fault_s
        return replace(script, at=rng.uniform(BEGIN, script.heal - lasts_s - 1), lasts_s=lasts_s)
    to_an_edge_s = abs(_near_an_edge(script, rng) - script.at)
    lasts_s = rng.choice((to_an_edge_s, rng.uniform(0.5, 5), rng.uniform(4, 10), inf))
    return replace(script, lasts_s=lasts_s, size=0.8 * (script.topic == "slowdown"))


def _with_safety_defect(script: Script, node: str, at: float, rng: Random) -> Script:
    own = script.outages.get(node)
    if script.topic == "crash" and own and own.signalled - 0.2 < at < own.started:
        at = own.started + 0.005
    if script.topic == "crash" and node in script.pauses and -0.2 < at - script.pauses[node][0] < 0.01:
        at = script.pauses[node][1] + 0.01
    lasts_s = rng.choice((0.7, inf)) if script.topic == "rewrite" else inf
    if script.topic == "change" and own and own.signalled < at < own.exited and script.seed % 3:
        lasts_s = own.exited - at
    return replace(script, node=node, at=at, lasts_s=lasts_s)
