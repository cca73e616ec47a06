"""Build the reference pages of the Python API and of ``--export`` from docstrings, for ``generate.py``."""

from __future__ import annotations

import inspect
import re
from collections.abc import Callable, Iterator
from functools import cached_property

PYTHON_SECTIONS = {
    "Trials": "run Options open_run Run",
    "Live networks": "network Network InjectedFault Sample",
    "Sweeps, gates and searches": "sweep gate explore CampaignOptions InCluster open_sweep open_gate "
    "Campaign Figure CampaignResult Gate GateResult SearchResult heal HealReport",
    "Custom predicates": "NodeCheck NetworkCheck",
    "Exceptions": "SeatrialError InputError NotHeldError ViolatedError InconclusiveError RunError "
    "NotHealedError MissingExtraError CampaignInterrupt",
}
DESCRIBED_ELSEWHERE = {"__version__", "main", "Verdict", "ExpectationVerdict"}
PRIVATE_MEMBERS = {"examine"}


def markdown(docstring: str | None) -> str:
    """Convert a docstring to Markdown, with each paragraph and list item on one line."""
    text = inspect.cleandoc(docstring or "").replace("``", "`")
    return re.sub(r"(?<!\n)\n(?!\n|- ) *", " ", text)


def _signature(function: Callable[..., object]) -> str:
    """Format a function's arguments without their types."""
    arguments = inspect.signature(function).parameters.values()
    plain = [a.replace(annotation=a.empty) for a in arguments if a.name != "self"]
    return f"```text\n{function.__name__}{inspect.Signature(plain)}\n```"


def _members(cls: type) -> Iterator[str]:
    """Yield the description of each public property and method that a class defines."""
    for name, member in vars(cls).items():
        if name.startswith("_") or name in PRIVATE_MEMBERS:
            continue
        if isinstance(member, property | cached_property):
            yield f"#### {cls.__name__}.{name}\n\n{markdown(member.__doc__)}"
        elif inspect.isfunction(member):
            yield f"#### {cls.__name__}.{name}\n\n{_signature(member)}\n\n{markdown(member.__doc__)}"


def _python_entry(definition: object, public: set[str]) -> Iterator[str]:
    from runner.scenario.reference.docstrings import attribute_docstrings

    if inspect.isfunction(definition):
        yield from (f"### {definition.__name__}()", _signature(definition), markdown(definition.__doc__))
        return
    assert isinstance(definition, type)
    yield from (f"### class {definition.__name__}", markdown(definition.__doc__))
    is_exception = issubclass(definition, BaseException)
    if bases := [f"`{b.__name__}`" for b in definition.__bases__ if is_exception or b.__name__ in public]:
        yield f"It derives from {' and '.join(bases)}."
    described = attribute_docstrings(definition.__module__).get(definition.__name__, {})
    if fields := [name for name in inspect.get_annotations(definition) if not name.startswith("_")]:
        yield "\n".join(
            f"- `{n}`" + (f": {markdown(described[n])}" if n in described else "") for n in fields
        )
    yield from _members(definition)


def python_api(note: str) -> str:
    """Build the page of the functions and classes of ``seatrial``. An unlisted public name is an error."""
    import seatrial
    from runner.api.campaign_session import CampaignOptions
    from runner.api.running import Options

    public = set(dir(seatrial)) - DESCRIBED_ELSEWHERE
    if unlisted := public - set(" ".join(PYTHON_SECTIONS.values()).split()):
        raise SystemExit(f"add {sorted(unlisted)} to PYTHON_SECTIONS in {__file__}")
    options = {"Options": Options, "CampaignOptions": CampaignOptions}
    about = (
        "The functions and classes of `import seatrial`; [the guide](../python.md) has examples. "
        "Arguments match the [flags](command-line.md) of the same name. `Options` and `CampaignOptions` "
        "list the keyword arguments that `**options` accepts."
    )
    parts = ["# Python reference", note, about]
    for title, names in PYTHON_SECTIONS.items():
        parts.append(f"## {title}")
        for name in names.split():
            parts += _python_entry(options.get(name) or getattr(seatrial, name), public)
    return "\n\n".join(parts) + "\n"


def exporters(note: str) -> str:
    """Build the page of the ``--export`` targets and the metrics."""
    from runner.exporters.metric_definitions import METRICS
    from runner.exporters.targets import BUILTIN

    about = (
        "The targets of `--export`; [Monitoring](../monitoring.md) has examples. A `_LOGIN` variable holds "
        "`USER:PASSWORD`. Append `_FILE` to the name of a variable that holds a credential or a webhook's "
        "URL to read its value from a file. Set `SSL_CERT_FILE` to use a private certificate authority."
    )
    parts = ["# Export targets and metrics", note, about]
    for kind, parser in BUILTIN.items():
        parts += [f"## {kind}", markdown(parser.__doc__)]
    rows = (
        f"| `{name}` | {m.kind} | {', '.join(f'`{label}`' for label in m.labels)} | {m.about} |"
        for name, m in METRICS.items()
    )
    parts += [
        "## Metrics",
        "Sequential trials share the same time series. Parallel trials add a `run` label to each metric of "
        "a run, and their series remain for five minutes after the trial ends.",
        "\n".join(["| metric | type | labels | value |", "| --- | --- | --- | --- |", *rows]),
    ]
    return "\n\n".join(parts) + "\n"
