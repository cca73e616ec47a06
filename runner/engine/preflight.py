"""Checks a plan's requirements against the hosts' capabilities, without changing anything."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from runner.engine.scheduler import Scheduler
from runner.engine.verifiability import unverifiable
from runner.networks.agents.fleet import Fleet
from runner.plan.model import Plan
from runner.plan.validate.host_requirements import (
    missing_capabilities,
    required_capabilities,
    shaping_mismatch,
)


class PreflightError(Exception):
    """The plan cannot run on these hosts, for the reasons in ``problems``. Nothing was changed.

    ``unsupported`` has the steps that a host lacks a capability for, each with the reason.
    """

    def __init__(self, problems: Sequence[str], unsupported: Mapping[str, str] | None = None) -> None:
        super().__init__("; ".join(problems))
        self.problems = tuple(problems)
        self.unsupported = dict(unsupported or {})


def check_hosts(plan: Plan, scheduler: Scheduler, fleet: Fleet) -> None:
    """Check the plan against the hosts' capabilities and firewalls. Raises PreflightError, LinkError."""
    _require_capabilities(plan, fleet)
    if refusal := scheduler.dry_run():
        raise PreflightError([refusal])
    if fleet.several:  # probes between hosts may have to pass a firewall
        _require_open_probe_ports(plan, fleet)


def _require_capabilities(plan: Plan, fleet: Fleet) -> None:
    """Raise PreflightError if the hosts lack a capability that a step needs, including traffic shaping."""
    required, hosts = required_capabilities(plan), fleet.capabilities
    hosts_by_label = hosts if len(hosts) > 1 else {"this machine": next(iter(hosts.values()))}
    missing = [
        problem
        for name, capabilities in hosts_by_label.items()
        for problem in missing_capabilities(required, capabilities, name)
    ]
    if not missing:
        missing = shaping_mismatch(required, hosts_by_label)
    if missing:
        # Later entries overwrite earlier ones, so the reversed order keeps each step's first problem.
        first_problem_by_step = {problem.step: problem.text for problem in reversed(missing)}
        raise PreflightError([str(problem) for problem in missing], first_problem_by_step)


def _require_open_probe_ports(plan: Plan, fleet: Fleet) -> None:
    """Raise PreflightError if a firewall blocks the probes that would verify a fault.

    Only problems that the user can fix by opening a port (``fixable``) are reported, each once.
    """
    problems: list[str] = []
    for occurrence in plan.occurrences:
        reason = unverifiable(plan, occurrence, fleet.probe_routes, fleet.host_of)
        if reason and reason.fixable and reason.text not in problems:
            problems.append(reason.text)
    if problems:
        raise PreflightError(problems)
