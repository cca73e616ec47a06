"""Validation of a group's ``versions`` and of the upgrades that reference them.

The planner checks that the selected nodes have the requested version.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from faults.fields import Targets, has_selector
from faults.upgrade import FIRST_VERSION, Upgrade
from runner.networks.description import Version
from runner.scenario.document.parse_context import Context
from runner.scenario.model import All, Group, Named, Not, That
from runner.scenario.problems import Loc, UnknownName, available
from runner.scenario.timeline.steps import ParsedStep

DEFAULT_VERSION = "v1"
"""The default version name of the built-in network."""


def initial_version(version: str | None, use: str | None) -> str | None:
    """Return the name of a group's initial version, or None if it is unnamed."""
    return version or (DEFAULT_VERSION if use == "devnet" else None)


def check_versions(
    versions: Mapping[str, Version], own: str | None, use: str | None, loc: Loc, context: Context
) -> None:
    """Report versions that duplicate the initial version or have inapplicable keys.

    ``own`` is the initial version's name, ``use`` is the group's ``use``, and ``loc`` is its document path.
    """
    for name, version in versions.items():
        version_loc = (*loc, "versions", name)
        if name == own:
            context.report.add(
                version_loc, f"'{name}' is the group's initial version: choose another name", key=True
            )
        if use is not None:
            for key in ("run", "env"):
                if key in version.model_fields_set:
                    text = f"'{key}' applies only to custom commands: remove it, or remove 'use: {use}'"
                    context.report.add((*version_loc, key), text, key=True)
            continue
        if version.bugs is not None:
            context.report.add((*version_loc, "bugs"), "'bugs' requires 'use: devnet'", key=True)
        elif not version.run and not version.env:
            text = (
                f"version '{name}' is identical to the initial version: give it a 'run' or an 'env' of its "
                "own"
            )
            context.report.add(version_loc, text, key=True, depends_on=("network.nodes.use",))


def check_upgrades(parsed_steps: Sequence[ParsedStep], groups: Sequence[Group], context: Context) -> None:
    """Report upgrades to a version that no group defines, and keys that do not fit ``upon``."""
    initial_versions = {group.version for group in groups if group.version}
    other_versions = {version for group in groups for version in group.versions}
    known_versions = sorted(initial_versions | other_versions)
    for parsed in parsed_steps:
        fault = parsed.step.fault if parsed.step is not None else None
        if not isinstance(fault, Upgrade):
            continue
        if fault.upon:
            _check_planned_halt(parsed, context)
        if not other_versions:
            hint = ": no group of nodes has 'versions'"
        elif fault.to in (*known_versions, FIRST_VERSION):
            continue
        else:
            hint = available(list(known_versions))
        unknown = UnknownName(f"there is no version '{fault.to}'", fault.to, list(known_versions), hint)
        context.report.add((*parsed.loc, parsed.kind, "to"), unknown, depends_on=("network.nodes.version*",))


def _check_planned_halt(parsed: ParsedStep, context: Context) -> None:
    assert parsed.step is not None
    for key in ("for", "roll", "onset", "repeat"):
        if key in parsed.raw:
            text = f"'upon' upgrades each target once and for good, when it halts: remove '{key}'"
            context.report.add((*parsed.loc, key), text, key=True)
    if parsed.step.when is None:
        text = (
            "'upon' needs 'when' and 'within' in its step, such as when: {log: UPGRADE NEEDED}, within: 60s"
        )
        context.report.add((*parsed.loc, parsed.kind, "upon"), text, key=True)
    else:
        check_halt_condition(parsed.step.when, parsed.loc, context)


def check_halt_condition(when: That, loc: Loc, context: Context) -> None:
    """Report a ``when`` in the mapping at ``loc`` that cannot be checked on each node by itself."""
    if not _selects_no_nodes(when):
        text = "with 'upon', 'when' is checked on each target: use conditions on single nodes, without 'of'"
        context.report.add((*loc, "when"), text, key=True)


def _selects_no_nodes(that: That) -> bool:
    """Return whether every part of a condition takes targets, and has none of its own."""
    if isinstance(that, All):
        return all(map(_selects_no_nodes, that.parts))
    if isinstance(that, Not):
        return _selects_no_nodes(that.inner)
    subject = that.predicate if isinstance(that, Named) else that
    return isinstance(subject, Targets) and not has_selector(subject)
