"""Parsing of ``network.deploy``, and its constraints on the rest of the network."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from runner.networks.deploy.config import BACKENDS, VARIABLE, Deploy
from runner.networks.deploy.variables import expand
from runner.scenario.document.parameters import ensure_list
from runner.scenario.document.parse_context import Context
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.model import ForeignProgram
from runner.scenario.problems import Loc

_VERBATIM_KEYS = (
    "compose",
    "up",
    "down",
    "logs",
    "env",
    "manifests",
    "helm",
    "chart_version",
    "values",
    "set",
)


def read_deploy(network: Mapping[str, Any], loc: Loc, driver: str | None, context: Context) -> Deploy | None:
    """Parse ``deploy`` of the network at ``loc``; return None if it is absent or invalid."""
    raw, deploy_loc = network.get("deploy"), (*loc, "deploy")
    if not isinstance(raw, dict):
        if raw is not None:
            context.report.add(deploy_loc, "'deploy' must be a mapping, such as {compose: compose.yaml}")
        return None
    verbatim = restore_source_text(raw, deploy_loc, _VERBATIM_KEYS, context)
    deploy = validate_model(Deploy, verbatim, deploy_loc, context.report, what="'deploy'")
    if deploy is None:
        return None
    _check_driver_settings(deploy, network, loc, driver, context)
    _check_variables(verbatim, deploy_loc, context)
    _record_commands(deploy, deploy_loc, context)
    _check_setup(network.get("setup"), (*loc, "setup"), context)
    return deploy


def _check_driver_settings(
    deploy: Deploy, network: Mapping[str, Any], loc: Loc, driver: str | None, context: Context
) -> None:
    """Report a driver or a driver setting of the network at ``loc`` that conflicts with its ``deploy``."""
    if driver is not None and driver not in deploy.backend.drivers:
        text = f"'{deploy.kind}' needs driver {' or '.join(deploy.backend.drivers)}, not {driver}"
        context.report.add((*loc, "deploy", deploy.kind), text, key=True)
    for key in deploy.backend.generated:  # the driver settings that the back end chooses itself
        if key not in network:
            continue
        text = (
            f"'{key}' cannot be set with 'deploy.{deploy.kind}', because each trial gets its own: remove it"
        )
        context.report.add((*loc, key), text, key=True)


def _check_variables(settings: Mapping[str, Any], deploy_loc: Loc, context: Context) -> None:
    """Report each setting of ``deploy`` that uses a variable other than ``$deployment``."""
    for key, value in settings.items():
        # Remove ``$deployment`` and the escape ``$$``. Any variable that remains is unavailable here.
        remaining_text = str(expand(value, name="", dollar=""))
        if variable := re.search(r"\$[a-z][a-z0-9_]*", remaining_text):
            text = f"'{variable[0]}' is not available in 'deploy': use parameters and ${VARIABLE}"
            context.report.add((*deploy_loc, key), text)


def _record_commands(deploy: Deploy, deploy_loc: Loc, context: Context) -> None:
    """Add the deployment's commands to the scenario's external programs, with ``$$`` unescaped."""
    for key in ("up", "down", "logs"):
        if argv := getattr(deploy, key):
            position = context.report.value_position((*deploy_loc, key))
            context.programs.append(
                ForeignProgram("deploy", key, " ".join(argv).replace("$$", "$"), position)
            )


def generated_settings(network: Mapping[str, Any]) -> set[str]:
    """Return the driver settings that a deployment generates for each trial, so that the user omits them.

    ``network`` is the unvalidated YAML. A key of its ``deploy``, such as ``compose``, selects the back end.
    """
    deploy = network.get("deploy")
    if not isinstance(deploy, dict):
        return set()
    selected_backends = [backend for kind, backend in BACKENDS.items() if kind in deploy]
    return {key for backend in selected_backends for key in backend.generated}


def replaces_nodes(network: Mapping[str, Any]) -> bool:
    """Return whether the network's deployment can replace nodes, as wipes, upgrades and late starts need.

    ``network`` is the unvalidated YAML. A key of its ``deploy``, such as ``compose``, selects the back end.
    """
    deploy = network.get("deploy")
    if not isinstance(deploy, dict):
        return False
    selected_backends = [backend for kind, backend in BACKENDS.items() if kind in deploy]
    return all(backend.replaces_nodes for backend in selected_backends)


def _check_setup(raw: Any, loc: Loc, context: Context) -> None:
    """Report the set-up steps that are not supported with ``deploy``.

    A step cannot copy files, and must run after the nodes have started. ``raw`` is one step or a list of
    steps.
    """
    for index, step in enumerate(ensure_list(raw)):
        step_loc = (*loc, index) if isinstance(raw, list) else loc
        if isinstance(step, dict) and "copy" in step:
            text = "'copy' is not supported with 'deploy': mount the file in the deployment"
            context.report.add((*step_loc, "copy"), text, key=True)
        elif isinstance(step, dict) and "after" not in step:
            context.report.add(step_loc, "with 'deploy', setup steps run after the start: add 'after: start'")
