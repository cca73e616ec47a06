"""The schema of Chaos Toolkit activities and probes, so that errors have a source position.

This module validates keys and types without importing Chaos Toolkit, and preserves the original input.
Modules, programs and URLs are checked when a network starts.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping
from copy import deepcopy
from typing import Annotated, Any, Literal, Self

from pydantic import (
    BeforeValidator,
    ConfigDict,
    Field,
    ModelWrapValidatorHandler,
    PrivateAttr,
    WithJsonSchema,
    model_validator,
)

from faults.fields import Values, format_value, problem

ACTION_S, PROBE_S = 60.0, 10.0
"""The default timeouts of actions and probes."""
TIMEOUT_MARGIN_S = 5.0
"""The margin above a provider's own timeout, which should fire first for its better error message."""


def _is_variable(value: Any) -> bool:
    return isinstance(value, str) and "${" in value


def _validate_seconds(value: Any) -> Any:
    """Accept a positive number of seconds or a ``${variable}``; otherwise raise a validation error."""
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    if (is_number and value > 0) or _is_variable(value):
        return value
    # For a text such as "30s", suggest the bare number.
    match = re.fullmatch(r"(\d+(?:\.\d+)?) ?(?:s|secs?|seconds?)?", value) if isinstance(value, str) else None
    hint = f" (did you mean {match[1]}?)" if match else ""
    text = "{v} is not a Chaos Toolkit duration: write a number of seconds, without a unit{hint}"
    raise problem("seconds", text, v=format_value(value), hint=hint)


def _validate_literal_seconds(value: Any) -> Any:
    """Validate seconds in a field where Chaos Toolkit does not substitute variables."""
    if _is_variable(value):
        text = (
            "{v} is not substituted here; variables work only in the 'timeout' of an http provider: write "
            "a number of seconds"
        )
        raise problem("seconds", text, v=format_value(value))
    return _validate_seconds(value)


def _validate_timeouts(value: Any) -> Any:
    """Validate one timeout, or a list of the connect and read timeouts."""
    if isinstance(value, list) and len(value) == 2:
        return [_validate_seconds(timeout) for timeout in value]
    return _validate_seconds(value)


_NUMBER = {"type": "number", "exclusiveMinimum": 0, "examples": [30]}
_VARIABLE = {"type": "string", "pattern": r"\$\{"}
Seconds = Annotated[Any, BeforeValidator(_validate_literal_seconds), WithJsonSchema(_NUMBER)]
SecondsOrVariable = Annotated[
    Any, BeforeValidator(_validate_seconds), WithJsonSchema({"anyOf": [_NUMBER, _VARIABLE], "examples": [3]})
]
Timeouts = Annotated[
    Any,
    BeforeValidator(_validate_timeouts),
    WithJsonSchema({"anyOf": [_NUMBER, _VARIABLE, {"type": "array"}], "examples": [3]}),
]
Text = Annotated[str, Field(min_length=1)]
Names = Annotated[Any, WithJsonSchema({"anyOf": [{"type": "array"}, {"type": "object"}]})]


class Provider(Values):
    """Base of the providers that implement a Chaos Toolkit activity."""

    model_config = ConfigDict(populate_by_name=False)
    secrets: Names = None
    """Groups of ``chaostoolkit.secrets`` to pass to the provider."""
    configuration: Names = None
    """Entries of ``chaostoolkit.configuration`` that the provider uses."""


class PythonProvider(Provider):
    """Calls a Python function. Its module must be importable on the machine that runs Seatrial."""

    type: Literal["python"]
    """Provider type."""
    module: Text = Field(description="the module that has the function, such as chaosk8s.node.actions")
    """Module that contains the function, such as ``chaosk8s.node.actions``."""
    func: Text = Field(description="the name of the function in that module")
    """Name of the function."""
    arguments: dict[str, Any] = Field(default_factory=dict)
    """Keyword arguments for the function."""
    timeout: Timeouts = None
    """Timeout in seconds."""


class ProcessProvider(Provider):
    """Runs a program on the machine that runs Seatrial."""

    type: Literal["process"]
    """Provider type."""
    path: Text = Field(description="the program to run")
    """Name or path of the program."""
    arguments: str | list[Any] | dict[str, Any] = ""
    """Command-line arguments."""
    timeout: Seconds = None
    """Timeout in seconds."""


class HttpProvider(Provider):
    """Sends an HTTP request from the machine that runs Seatrial."""

    type: Literal["http"]
    """Provider type."""
    url: Text = Field(description="the URL to request")
    """URL of the request."""
    method: str = "GET"
    """HTTP method."""
    headers: dict[str, Any] = Field(default_factory=dict)
    """HTTP request headers."""
    arguments: Any = None
    """Query parameters for GET, otherwise the request body."""
    timeout: Timeouts = None
    """Timeout in seconds, or a list of the connect and read timeouts."""
    verify_tls: bool = True
    """Whether to verify the server's TLS certificate."""
    max_retries: int = 0
    """Number of retries after a connection failure."""


ProviderField = Annotated[PythonProvider | ProcessProvider | HttpProvider, Field(discriminator="type")]


class Pauses(Values):
    """Delays before and after a Chaos Toolkit activity."""

    before: SecondsOrVariable = None
    """Seconds to wait before the activity."""
    after: SecondsOrVariable = None
    """Seconds to wait after the activity."""


class ActivityFields(Values):
    """The fields common to Chaos Toolkit activities and probes. The original input is preserved."""

    model_config = ConfigDict(populate_by_name=False)
    called: Text | None = Field(default=None, alias="name")
    """Name shown in the journal and in reports."""
    provider: ProviderField = Field(
        description="the function, program or request to run: {type: python | process | http, …}"
    )
    """Python function, program or HTTP request to run."""
    timeout: Seconds = None
    """Seconds after which the activity is terminated. If unset, the provider's timeout plus 5 applies, or
    else 60 (10 for a probe).
    """
    pauses: Pauses | None = None
    """Delays before and after the activity."""
    background: bool = False
    """Accepted for Chaos Toolkit compatibility. Activities never block the timeline."""
    controls: list[dict[str, Any]] = Field(default_factory=list)
    """Chaos Toolkit controls that apply only to this activity."""
    secrets: Names = None
    """Groups of ``chaostoolkit.secrets`` that the activity uses."""
    configuration: Names = None
    """Entries of ``chaostoolkit.configuration`` that the activity uses."""
    _raw: dict[str, Any] = PrivateAttr(default_factory=dict)

    @model_validator(mode="wrap")
    @classmethod
    def _keep_raw(cls, value: Any, handler: ModelWrapValidatorHandler[Self]) -> Self:
        """Validate the fields, and keep a copy of the original mapping to pass to Chaos Toolkit."""
        if isinstance(value, Mapping) and "ref" in value:
            text = "'ref' is not supported in a scenario: write the activity out in full"
            raise problem("ref", text)
        parsed = handler(value)
        if isinstance(value, Mapping):
            parsed._raw = deepcopy(dict(value))
        return parsed

    def to_toolkit_dict(self, name: str, kind: str) -> dict[str, Any]:
        """Return the original input for Chaos Toolkit, with a default name and type."""
        return {"name": self.called or name, "type": kind, **deepcopy(self._raw)}


def key_of(activity: Mapping[str, Any]) -> str:
    """Return a short key: the activity's name and eight hex digits of its content hash."""
    content = json.dumps(activity, sort_keys=True, separators=(",", ":"))
    name = re.sub(r"[^A-Za-z0-9_.-]+", "-", str(activity.get("name", ""))).strip("-")[:40]
    return f"{name or 'probe'}-{hashlib.sha256(content.encode()).hexdigest()[:8]}"


def activity_timeout_s(activity: Mapping[str, Any]) -> float:
    """Return the seconds after which an activity is terminated, including its pauses.

    Use the activity's own ``timeout`` if it has one. Otherwise use its provider's timeout plus
    ``TIMEOUT_MARGIN_S``. Without either, use 60 s for an action and 10 s for a probe.
    """
    pauses = activity.get("pauses") or {}
    pauses_s = sum(_number_or_zero(pauses.get(key)) for key in ("before", "after"))
    if timeout_s := _number_or_zero(activity.get("timeout")):
        return timeout_s + pauses_s
    provider_timeout = activity.get("provider", {}).get("timeout")
    # A list holds the connect and read timeouts, which add up.
    provider_timeouts = provider_timeout if isinstance(provider_timeout, list) else [provider_timeout]
    provider_timeout_s = sum(map(_number_or_zero, provider_timeouts))
    if provider_timeout_s:
        return provider_timeout_s + TIMEOUT_MARGIN_S + pauses_s
    default_s = PROBE_S if activity.get("type") == "probe" else ACTION_S
    return default_s + pauses_s


def _number_or_zero(value: Any) -> float:
    return float(value) if isinstance(value, int | float) and not isinstance(value, bool) else 0.0


def describe_activity(activity: Mapping[str, Any], most: int = 100) -> str:
    """Describe an activity's function, program or request in at most ``most`` characters."""
    provider = activity.get("provider", {})
    kind, arguments = provider.get("type"), provider.get("arguments")
    if kind == "python":
        argument_text = ", ".join(f"{k}: {_format_argument(v)}" for k, v in (arguments or {}).items())
        call_text = f".{provider['func']}({argument_text})" if "func" in provider else ""
        text = f"{provider.get('module')}{call_text}"
    elif kind == "process":
        if isinstance(arguments, Mapping):
            arguments = [argument for pair in arguments.items() for argument in pair]
        argv = arguments if isinstance(arguments, list) else [arguments or ""]
        text = " ".join([str(provider.get("path")), *map(str, argv)]).strip()
    else:
        text = f"{str(provider.get('method', 'GET')).upper()} {provider.get('url')}"
    text = " ".join(text.split())
    return text if len(text) <= most else text[: most - 3] + "..."


def local_paths(activity: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the possible paths of the activity's module or program in the scenario's directory."""
    provider = activity.get("provider", {})
    top_level_module, _, _ = str(provider.get("module", "")).partition(".")
    path = str(provider.get("path", ""))
    if provider.get("type") == "python":
        return (f"{top_level_module}.py", f"{top_level_module}/")
    # A program name without a slash is looked up in PATH instead.
    is_relative_path = "/" in path and path[0] not in "/~"
    return (path,) if provider.get("type") == "process" and is_relative_path else ()


def _format_argument(value: Any) -> str:
    return value if isinstance(value, str) else json.dumps(value)
