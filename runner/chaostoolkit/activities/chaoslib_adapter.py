"""Uses chaoslib to load configuration and to validate and run activities.

chaoslib is imported inside functions, because it is optional and slow to import.
"""

from __future__ import annotations

import importlib
import json
import logging
import os
import shutil
import sys
from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from runner.chaostoolkit.activities import output_limit
from runner.chaostoolkit.activities.http_errors import root_cause
from runner.chaostoolkit.activities.process_guard import ActivityError, format_error

MAX_OUTPUT_CHARS = 4000
"""The maximum length of an activity's output, in characters."""
MAX_REASON_CHARS = 500
MISSING = "Chaos Toolkit's library is not installed: pip install chaostoolkit-lib"


@dataclass(frozen=True)
class ActivityContext:
    """The context that activities run in: loaded configuration, secrets and controls."""

    title: str = ""
    configuration: Mapping[str, Any] = field(default_factory=dict)
    secrets: Mapping[str, Any] = field(default_factory=dict)
    controls: tuple[Mapping[str, Any], ...] = ()
    hide: Callable[[str], str] = str


def prepare(folder: str) -> None:
    """Import chaoslib, and use ``folder`` as working directory and import path. Raises ActivityError."""
    try:
        from chaoslib import activity, hypothesis, log  # noqa: F401
    except ImportError as error:
        if (error.name or "").partition(".")[0] != "chaoslib":
            raise ActivityError(f"Chaos Toolkit's library cannot be imported: {error}") from None
        raise ActivityError(MISSING) from None
    output_limit.install_limit()
    log.override_logzero_module()  # lets extensions import logzero without it being installed
    handler = logging.StreamHandler()
    handler.setFormatter(logging.Formatter("%(asctime)s %(levelname)s %(message)s"))
    logger = logging.getLogger("chaostoolkit")
    logger.addHandler(handler)
    logger.setLevel(logging.DEBUG)
    logger.propagate = False
    try:
        os.chdir(folder)
    except OSError as error:
        raise ActivityError(f"{folder}: {error.strerror}") from None
    sys.path.insert(0, folder)


def load(wanted: Mapping[str, Any]) -> dict[str, Any]:
    """Resolve the configuration and secrets of the ``open`` request ``wanted``. Raises ActivityError."""
    from chaoslib.configuration import load_configuration
    from chaoslib.exceptions import ChaosException
    from chaoslib.secret import load_secrets

    try:
        configuration = load_configuration(wanted.get("configuration") or {})
        secrets = load_secrets(wanted.get("secrets") or {}, configuration)
    except ChaosException as error:
        raise ActivityError(str(error)) from None
    for control in wanted.get("controls") or ():
        import_modules(control)
    return {"configuration": configuration, "secrets": secrets}


def resolve_dynamic_configuration(world: ActivityContext) -> dict[str, Any]:
    """Run the probes that define dynamic configuration values; return ``{"configuration": all values}``.

    Raises ActivityError if a probe fails; chaoslib would continue without the value.

    ``world`` holds the configuration and secrets, and the redaction function ``hide``.
    """
    from chaoslib.configuration import load_dynamic_configuration

    failures = _Failures(world.hide)
    logging.getLogger("chaostoolkit").addHandler(failures)
    configuration = load_dynamic_configuration(deepcopy(world.configuration), world.secrets)
    for name in world.configuration:
        if name not in configuration:
            raise ActivityError(f"the probe for configuration key '{name}' failed: {failures.last}", name)
    return {"configuration": configuration}


def has_probes(configuration: Mapping[str, Any]) -> bool:
    """Return whether any configuration value comes from a probe."""
    return any(isinstance(v, dict) and v.get("type") == "probe" for v in configuration.values())


def import_modules(place: Mapping[str, Any]) -> None:
    """Import the modules of the activity or control ``place``. Raises ActivityError."""
    for module in modules(place):
        try:
            importlib.import_module(module)
        except Exception as error:
            reason = str(error) if isinstance(error, ImportError) else format_error(error)
            is_missing = isinstance(error, ModuleNotFoundError) and error.name == module.partition(".")[0]
            hint = f" (searched {os.getcwd()} and the installed packages)" if is_missing else ""
            text = f"the module '{module}' cannot be imported: {reason}{hint}"
            raise ActivityError(text, str(place.get("name", ""))) from None


def find_program(provider: Mapping[str, Any]) -> None:
    """Raise ActivityError, with a remedy, if a process activity's local program cannot be run.

    Relative paths start at the working directory, which is the scenario's. Other missing programs are left
    to chaoslib's own validation.
    """
    path = provider.get("path")
    if provider.get("type") != "process" or not isinstance(path, str) or shutil.which(path):
        return
    exists = os.path.isfile(path)
    if exists and os.path.dirname(path):
        raise ActivityError(f"'{path}' in {os.getcwd()} is not executable: run chmod +x")
    if exists:
        raise ActivityError(
            f"'{path}' cannot be found on the PATH: write './{path}' for the file in {os.getcwd()}"
        )
    if os.path.dirname(path) and not os.path.isabs(path):
        raise ActivityError(f"'{path}' cannot be found in {os.getcwd()}")


def check(activity: Mapping[str, Any]) -> None:
    """Validate an activity without running it. Raises ActivityError."""
    from chaoslib.activity import ensure_activity_is_valid
    from chaoslib.exceptions import ChaosException
    from chaoslib.hypothesis import ensure_hypothesis_tolerance_is_valid

    import_modules(activity)
    find_program(activity["provider"])
    try:
        ensure_activity_is_valid(activity)
        if "tolerance" in activity:
            ensure_hypothesis_tolerance_is_valid(activity["tolerance"])
    except ChaosException as error:
        raise ActivityError(str(error)) from None


def modules(activity: Mapping[str, Any]) -> list[str]:
    """Return the Python modules that an activity, its tolerance and its controls need."""
    tolerance = activity.get("tolerance")
    # Each of these parts can have a ``provider``, which specifies what to run.
    parts = [activity, tolerance if isinstance(tolerance, dict) else {}, *activity.get("controls", ())]
    providers = [part.get("provider") or {} for part in parts]
    python_providers = [provider for provider in providers if provider.get("type") == "python"]
    return [provider["module"] for provider in python_providers if provider.get("module")]


def run(activity: dict[str, Any], world: ActivityContext) -> dict[str, Any]:
    """Run an activity with its controls and evaluate its tolerance. Mutates ``activity``.

    ``world`` holds the configuration, secrets and redaction function (``hide``). In the result, ``met`` is
    the tolerance's outcome and ``why`` the reason for a failure.
    """
    from chaoslib.activity import execute_activity
    from chaoslib.control import cleanup_controls, initialize_controls

    configuration, secrets = dict(world.configuration), dict(world.secrets)
    experiment = {"title": world.title, "controls": list(world.controls), "method": [activity]}
    initialize_controls(experiment, configuration, secrets)
    try:
        result = execute_activity(experiment, activity, configuration, secrets, dry=None)
    finally:
        cleanup_controls(experiment)
    if result["status"] != "succeeded":
        reason = _failure_reason(result, world.hide)
        return {"status": "failed", "why": reason[:MAX_REASON_CHARS]}
    output = format_output(result["output"], world.hide)
    status_error = _status_error(activity, result["output"], world.hide)
    # An error status fails an action. For a probe it is a result, which the tolerance judges, unless the
    # program could not be run at all.
    if status_error and (activity["type"] == "action" or _was_not_run(activity, result["output"])):
        return {"status": "failed", "output": output, "why": status_error[:MAX_REASON_CHARS]}
    met, reason = _check_tolerance(
        activity, result["output"], ActivityContext(world.title, configuration, secrets, hide=world.hide)
    )
    return {"status": "succeeded", "output": output, "met": met, "why": reason[:MAX_REASON_CHARS]}


def _status_error(activity: Mapping[str, Any], output: Any, hide: Callable[[str], str]) -> str:
    """Describe an activity's failing exit code or HTTP status, or return an empty string.

    chaoslib only warns about these. For a program, the text ends with the tail of its stderr, from which
    ``hide`` removes secrets.
    """
    kind = activity["provider"]["type"]
    if kind == "python" or not is_error(kind, output["status"]):
        return ""
    if kind == "http":
        return f"the response has HTTP status {output['status']}"
    stderr = " ".join(hide(str(output["stderr"])).split())[-200:]
    return f"its program ended with status {output['status']}{': ' if stderr else ''}{stderr}"


def _failure_reason(result: Mapping[str, Any], hide: Callable[[str], str]) -> str:
    """Extract the root cause from the traceback in a failed activity's result; ``hide`` removes secrets."""
    traceback_text = hide("".join(result.get("exception", ())))
    _, _, message = traceback_text.partition("ActivityFailed: ")
    return root_cause(" ".join(message.split())) or "the activity failed without an error message"


def is_error(kind: str, status: int) -> bool:
    """Return whether an exit code, or an HTTP status for kind ``http``, indicates an error."""
    return status >= 400 if kind == "http" else status != 0


def _was_not_run(activity: Mapping[str, Any], output: Any) -> bool:
    """Return whether a shell, ``env`` or ``seatrial exec`` could not find or run the program."""
    # By convention, exit code 126 means "not executable" and 127 "not found".
    return activity["provider"]["type"] == "process" and output["status"] in (126, 127)


def _check_tolerance(
    activity: Mapping[str, Any], output: Any, context: ActivityContext
) -> tuple[bool | None, str]:
    """Check a probe's output against its tolerance; return (whether it is met, error text).

    The first item is None if there is no tolerance, or if the check failed, which the text then explains.
    """
    from chaoslib import substitute
    from chaoslib.hypothesis import within_tolerance

    tolerance = activity.get("tolerance")
    if tolerance is None:
        return None, ""
    if isinstance(tolerance, str):
        tolerance = substitute(tolerance, context.configuration, context.secrets)
    try:
        if isinstance(tolerance, dict) and tolerance.get("type") == "probe":
            return _check_probe_tolerance(tolerance, output, context), ""
        met = within_tolerance(tolerance, output, context.configuration, context.secrets)
    except Exception as error:
        reason = format_error(error, context.hide).removeprefix("ActivityFailed: ")
        return None, f"the probe's output could not be checked against the tolerance: {reason}"
    return (None, "Chaos Toolkit does not support this tolerance") if met is None else (bool(met), "")


def _check_probe_tolerance(probe: dict[str, Any], output: Any, context: ActivityContext) -> bool:
    """Evaluate an output with a probe tolerance. Raises ActivityFailed if that probe fails.

    chaoslib would treat a failed probe as "not met", and a program with an error status as "met".
    """
    from chaoslib.activity import run_activity
    from chaoslib.exceptions import ActivityFailed

    provider = probe["provider"]
    provider = {**provider, "arguments": {**(provider.get("arguments") or {}), "value": output}}
    result = run_activity({**probe, "provider": provider}, context.configuration, context.secrets)
    if provider["type"] == "process" and result["status"] == 1:
        return False  # exit code 1 means false, as for grep, test and diff
    if error := _status_error(probe, result, context.hide):
        raise ActivityFailed(error)
    return bool(result)


def format_output(output: Any, hide: Callable[[str], str]) -> Any:
    """Return an output as a redacted JSON value, or as a truncated string if it is long."""
    try:
        text = json.dumps(output, default=_to_text)
    except TypeError, ValueError, RecursionError:  # unsupported keys or circular references
        text = json.dumps(_to_text(output))
    text = hide(text)
    if len(text) > MAX_OUTPUT_CHARS:
        return _truncate(text, MAX_OUTPUT_CHARS)
    try:
        return json.loads(text)
    except ValueError:  # redacting a number made the JSON invalid
        return text


def _to_text(value: Any) -> str:
    """Convert a value that JSON cannot represent to text, even if its ``repr`` fails."""
    if isinstance(value, bytes):
        return value.decode(errors="replace")
    try:
        return repr(value)
    except Exception as error:
        return f"(a {type(value).__name__} that cannot be shown: {format_error(error)})"


def _truncate(text: str, longest: int) -> str:
    return text if len(text) <= longest else f"{text[:longest]}… (truncated from {len(text)} characters)"


class _Failures(logging.Handler):
    """Captures the last exception that chaoslib logs without raising."""

    last = "see the log"

    def __init__(self, hide: Callable[[str], str]) -> None:
        super().__init__()
        self._hide = hide

    def emit(self, record: logging.LogRecord) -> None:
        if record.exc_info and record.exc_info[1]:
            self.last = root_cause(format_error(record.exc_info[1], self._hide))
