"""Finds what a candidate's gate cannot test, in one of its trials and before that trial's first fault.

Only a trial reaches the hosts of every driver, so each checks them for the gate's other scenarios too.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from typing import Any, NamedTuple, TypedDict

from runner.judge.live.live_judge import LiveJudge
from runner.judge.standard.blindness import blind_gap
from runner.judge.standard.switched_off import switched_off
from runner.plan.model import Plan
from runner.plan.validate.host_requirements import (
    RequiredBy,
    missing_capabilities,
    shaping_mismatch,
    step_requirements,
)
from runner.records.events.run import EndCause
from runner.records.gate_gaps import Gap

Hosts = Mapping[str, Mapping[str, Any]]
"""Host → its capabilities."""


class HostNeeds(TypedDict):
    """The capabilities that a scenario requires, and whether its gate lets a network file do without it."""

    scenario: str
    requirements: Sequence[str]
    is_optional: bool


class GateNeeds(TypedDict):
    """What a gate needs in order to launch, as JSON. ``gaps`` are those that it already knows."""

    hosts: Sequence[HostNeeds]
    gaps: Sequence[Mapping[str, Any]]
    allows_same: bool


class Ending(NamedTuple):
    """Why a trial must end before its first fault."""

    detail: str
    cause: EndCause
    remedy: str = ""


class GateCheck:
    """The ``gaps`` of one trial. Outside a gate, ``needs`` is None and nothing is checked.

    The trial goes on to its steady state if it can, so that the gate reports all gaps at once.
    """

    def __init__(self, needs: GateNeeds | None, *, needs_all_checks: bool) -> None:
        self._needs, self._needs_all_checks = needs, needs_all_checks
        self.gaps = [Gap(**one) for one in needs["gaps"]] if needs else []

    def on_hosts(self, plan: Plan, hosts: Hosts) -> Ending | None:
        """Note the scenarios that the hosts rule out. Return an ending if this trial is among them."""
        if self._needs is None:
            return None
        if reason := _lack(["shape"] * any(rule.condition for rule in plan.baseline_links), hosts):
            self.gaps.append(Gap("host", f"the network's 'links' cannot be set up, because {reason}"))
            return self._ending()
        ruled_out: dict[tuple[str, bool], dict[str, None]] = {}
        for one in self._needs["hosts"]:
            if reason := _lack(one["requirements"], hosts):
                ruled_out.setdefault((reason, one["is_optional"]), {})[one["scenario"]] = None
        for (reason, is_optional), names in ruled_out.items():
            text = f"{', '.join(names)} cannot run, because {reason}"
            remedy, add = "; or accept the gap on such hosts", {"skip_if_unsupported": [*names]}
            self.gaps.append(Gap("host", text + remedy, add) if is_optional else Gap("host", text))
        if reason := _lack([*step_requirements(plan.scenario)], hosts):
            return self._ending() or Ending(reason, "unsupported")
        return None

    def on_steady_state(self, watch: LiveJudge) -> Ending | None:
        """Note the checks that the steady state rules out. Return an ending if there is any gap."""
        dropped = list(switched_off(watch.scenario, watch.history.index)) if self._needs else []
        if self._needs_all_checks:
            waivers = [
                {"check": one.check, **({"fact": one.fact} if one.fact else {}), "reason": "WHY"}
                for one in dropped
            ]
            self.gaps += (
                Gap("checks", text, {"waive": waivers} if waivers else {}) for text in watch.obstacles()
            )
        is_reported = any(one.check == "progress" for one in dropped) or any(
            one.cause == "blind" for one in self.gaps
        )
        if self._needs and not is_reported and (gap := blind_gap(watch.scenario)):
            self.gaps.append(gap)
        return self._ending()

    def to_json(self) -> list[dict[str, Any]]:
        """Return the gaps for the journal."""
        return [asdict(one) for one in self.gaps]

    def _ending(self) -> Ending | None:
        detail = "; also, ".join(one.text for one in self.gaps)
        return Ending(detail, "unjudgeable", "change the network file as described") if detail else None


def _lack(requirements: Sequence[str], hosts: Hosts) -> str:
    """Return why the hosts do not meet the requirements, or an empty string."""
    wanted = dict.fromkeys(requirements, RequiredBy(""))
    labelled = hosts if len(hosts) > 1 else {"the host": next(iter(hosts.values()))}
    problems = [one for name, own in labelled.items() for one in missing_capabilities(wanted, own, name)]
    return next((one.text for one in problems or shaping_mismatch(wanted, labelled)), "")
