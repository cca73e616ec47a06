"""From the text of Chaos Mesh manifests to the text of a scenario."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from math import inf
from typing import Any

from runner.chaos_mesh.fields import Fields, Untranslatable, quantity
from runner.chaos_mesh.steps import Step, arrange
from runner.chaos_mesh.timeline import Timeline
from runner.chaostoolkit.translation.experiment_parser import ExperimentError, parse_documents
from runner.chaostoolkit.translation.importer import ImportResult
from runner.chaostoolkit.translation.omission import Omission

_GROUP = "chaos-mesh.org/"
_PAUSED = "experiment.chaos-mesh.org/pause"
_FIRST_STEP_S = 1.0
_PLAIN = (
    r"any \d+%?|(?!(?:true|false|null|yes|no|on|off|y|n)$)[a-z][a-z0-9_./-]*|[+-]?[\d.]+(?:m?s|%|[km]bit)"
)


def manifests(raw: bytes, file: str) -> list[Any]:
    """Return a file's resources, or none unless one belongs to Chaos Mesh. Raises ExperimentError."""
    if _GROUP.encode() not in raw:
        return []
    try:
        documents = parse_documents(raw, file)
    except ExperimentError as error:
        hint = "; if it is a template of a Chaos Mesh manifest, render it first" if b"{{" in raw else ""
        raise ExperimentError(f"{error}{hint}") from None
    resources = []
    for document in documents:
        items = document.get("items") if isinstance(document, dict) else None
        resources += items if isinstance(items, list) else [document]
    return resources if any(map(_is_chaos_mesh, resources)) else []


def _is_chaos_mesh(resource: Any) -> bool:
    return isinstance(resource, dict) and str(resource.get("apiVersion")).startswith(_GROUP)


def namespace_of(network: bytes, file: str) -> str:
    """Return the namespace that a network file or scenario names, if any. Raises ExperimentError."""
    for document in parse_documents(network, file):
        if isinstance(document, dict) and isinstance(settings := document.get("network", document), dict):
            return str(settings.get("namespace") or "")
    return ""


def _timeline(resources: Sequence[Any], namespace: str, horizon_s: float = 0.0) -> Timeline:
    timeline = Timeline(namespace, horizon_s)
    for number, resource in enumerate(resources, 1):
        with timeline.skipping_errors():
            _add_resource(timeline, Fields(resource, f"document {number}"))
    if not horizon_s and any(step.is_scheduled for step in timeline.steps):
        last_s = max(step.end_s if step.end_s < inf else step.start_s for step in timeline.steps)
        return _timeline(resources, namespace, last_s)
    return timeline


def translate(resources: Sequence[Any], file: str, network: str = "", namespace: str = "") -> ImportResult:
    """Translate resources that are applied together. Raises ExperimentError if none yields a step."""
    timeline = _timeline(resources, namespace)
    selected = timeline.selectors.selected_namespaces
    if namespace and namespace not in selected and len(selected) == 1:
        (only,) = selected
        timeline = _timeline(resources, only)
        timeline.selectors.namespace = namespace
        timeline.left_out.append(
            Omission(f"namespace {only}", f"the faults hit the pods in {namespace!r} instead")
        )
    left_out = list(dict.fromkeys(timeline.left_out))
    if not timeline.steps:
        reasons = " ".join(f"{_printable(str(omission))}." for omission in left_out)
        raise ExperimentError(f"{file}: no fault of this Chaos Mesh manifest can be translated. {reasons}")
    steps = arrange(timeline.steps, timeline.notes)
    where = f", which should be in the namespace {name!r}" if (name := timeline.selectors.namespace) else ""
    notes = [f"Selectors match only the network's nodes{where}.", *dict.fromkeys(timeline.notes)]
    comments = [
        "Imported from Chaos Mesh.",
        *(f"Left out: {omission}" for omission in left_out),
        *(f"Note: {note}" for note in notes),
    ]
    lines = [
        *(f"# {_printable(comment)}" for comment in comments),
        "seatrial: 2",
        *([f"network: {_flow(network)}"] if network else []),
        "timeline:",
        *map(_format_step, steps),
    ]
    return ImportResult("\n".join(lines) + "\n", tuple(left_out), tuple(notes), complete=bool(network))


def _add_resource(timeline: Timeline, resource: Fields) -> None:
    kind, metadata = resource.text("kind"), Fields(resource.take("metadata"), f"{resource.path}.metadata")
    name = metadata.text("name", metadata.text("generateName", kind))
    resource.path = f"{kind}/{name}"
    if not _is_chaos_mesh(resource.raw):
        raise Untranslatable(resource.path, "it is not a Chaos Mesh resource")
    if metadata.child("annotations").text(_PAUSED, "") == "true":
        raise Untranslatable(resource.path, f"it is paused; remove the annotation {_PAUSED}")
    for key in ("apiVersion", "status"):
        resource.take(key)
    timeline.selectors.default_namespace = metadata.text("namespace", "")
    timeline.add(kind, name, resource.child("spec"))
    timeline.left_out += resource.omissions()


def _format_step(step: Step) -> str:
    fields: dict[str, Any] = {"name": step.name, "at": quantity(_FIRST_STEP_S + step.start_s, "s")}
    if step.end_s > step.start_s:
        fields["for"] = "rest" if step.end_s == inf else quantity(step.end_s - step.start_s, "s")
    if step.times > 1:
        fields["repeat"] = {"times": step.times, "every": quantity(step.every_s, "s")}
        if any("pick" in selector for selector in step.selectors):
            fields["repeat"]["redraw"] = True
    fields[step.kind] = step.fields
    return "  - " + "\n    ".join(f"{key}: {_flow(value)}" for key, value in fields.items())


def _flow(value: Any) -> str:
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"{_flow(key)}: {_flow(item)}" for key, item in value.items()) + "}"
    if isinstance(value, list):
        return f"[{', '.join(map(_flow, value))}]"
    return value if isinstance(value, str) and re.fullmatch(_PLAIN, value) else json.dumps(value)


def _printable(text: str) -> str:
    return "".join(character if character.isprintable() else " " for character in text)
