"""The steps that a set of experiments, schedules and workflows amounts to."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from math import inf
from typing import Any, NamedTuple

from pydantic import ValidationError

from faults.fault import catalogue
from runner.chaos_mesh.experiments import EXPERIMENTS
from runner.chaos_mesh.fields import Fields, Untranslatable
from runner.chaos_mesh.selectors import Selectors
from runner.chaostoolkit.translation.omission import Omission

_MAX_TEMPLATE_RUNS, _MAX_DEPTH = 2000, 40
_SIMILAR = {"IOChaos": "'starve' with 'disk', or 'fsync'", "HTTPChaos": "'link' or 'cut' with 'ports'"}


class Step(NamedTuple):
    """A fault and its period. A momentary fault ends at its start, and a permanent one at infinity."""

    name: str
    start_s: float
    end_s: float
    kind: str
    fields: dict[str, Any]

    def choose_independently(self) -> None:
        """Let the step hit the targets of other steps too."""
        ends = [
            *self.fields.get("between", ()),
            *(self.fields[k] for k in ("from", "to") if k in self.fields),
        ]
        for targets in ends or [self.fields]:
            if isinstance(targets, dict) and targets.get("pick") == 1:
                targets["pick"] = "any 1"
        if not ends:
            self.fields.setdefault("pick", "any 100%")


class Timeline:
    """Collects steps, and everything that could not become one."""

    def __init__(self, namespace: str) -> None:
        self.steps: list[Step] = []
        self.left_out: list[Omission] = []
        self.notes: list[str] = []
        self.selectors = Selectors(self.notes, namespace)
        self._template_runs = 0

    @contextmanager
    def skipping_errors(self) -> Iterator[None]:
        """List an untranslatable part, and continue after the block."""
        step_count, note_count, namespace = len(self.steps), len(self.notes), self.selectors.namespace
        try:
            yield
        except Untranslatable as error:
            del self.steps[step_count:], self.notes[note_count:]
            self.selectors.namespace = namespace
            self.left_out.append(Omission(error.path, f"{error.why} (no step was written)"))

    def add(self, kind: str, name: str, spec: Fields, start_s: float = 0.0, limit_s: float = inf) -> float:
        """Add a resource that exists until ``limit_s``, and return when it ends. Raises Untranslatable."""
        if kind == "Workflow":
            return self._add_workflow(spec, start_s, limit_s)
        if kind == "Schedule":
            for key in ("historyLimit", "concurrencyPolicy", "startingDeadlineSeconds", "schedule"):
                spec.leave_out(key, "the experiment runs once; add 'repeat' to its step")
            self._add_embedded(spec.text("type"), name, spec, start_s, limit_s)
            return limit_s
        if kind not in EXPERIMENTS:
            hint = f"; the nearest fault is {_SIMILAR[kind]}" if kind in _SIMILAR else ""
            raise Untranslatable(spec.path, f"{kind} is not supported{hint}")
        if "remoteCluster" in spec:
            raise spec.error("remoteCluster", "remove it, and set the network's 'context' to that cluster")
        spec.leave_out("containerNames", "set 'find.container' in the network, or the whole pod is affected")
        fault_kind, fields = EXPERIMENTS[kind][1](spec, self.selectors, self.notes)
        try:
            fault = catalogue()[fault_kind].model_validate(fields)
        except ValidationError as error:
            first = error.errors()[0]
            where = ".".join([fault_kind, *map(str, first["loc"][:1])])
            raise Untranslatable(
                spec.path, f"{where}: {first['msg'].removeprefix('Value error, ')}"
            ) from None
        end_s = min(limit_s, start_s + spec.seconds("duration") if "duration" in spec else inf)
        if fault.momentary:
            end_s = start_s
            spec.leave_out("duration", "Chaos Mesh also kills only once")
        elif end_s <= start_s:
            raise Untranslatable(spec.path, "its duration is zero")
        elif end_s == inf:
            self.notes.append("A fault without a duration has 'for: rest'. Set one to check the recovery.")
        self._append(Step(self._unique_name(name), start_s, end_s, fault_kind, fields))
        return end_s

    def _append(self, step: Step) -> None:
        """Add a step. Unlike experiments, overlapping steps of one kind avoid each other's targets."""
        for other in self.steps:
            overlaps = max(other.start_s, step.start_s) < min(other.end_s, step.end_s)
            if other.kind == step.kind and (overlaps or other.start_s == step.start_s):
                step.choose_independently()
                other.choose_independently()
        self.steps.append(step)

    def _unique_name(self, name: str) -> str:
        stem = re.sub(r"[^a-z0-9]+", "-", name.lower())[:50].strip("-")
        if not re.fullmatch(r"[a-z]\w*-.*[a-z].*", stem):  # it could be the name of a group or node
            stem = f"chaos-{stem}".rstrip("-")
        taken = {step.name for step in self.steps}
        return (
            stem
            if stem not in taken
            else next(f"{stem}-{n}" for n in range(2, len(taken) + 2) if f"{stem}-{n}" not in taken)
        )

    def _add_embedded(self, kind: str, name: str, parent: Fields, start_s: float, limit_s: float) -> float:
        if kind in EXPERIMENTS:
            parent = parent.child(EXPERIMENTS[kind][0])
        elif kind in ("Schedule", "Workflow"):
            parent = parent.child(kind.lower())
        return self.add(kind, name, parent, start_s, limit_s)

    def _add_workflow(self, spec: Fields, start_s: float, limit_s: float) -> float:
        templates: dict[str, Any] = {}
        for raw in spec.items("templates"):
            if (name := Fields(raw, f"{spec.path}.templates").text("name")) in templates:
                raise spec.error("templates", f"two templates are named {name!r}")
            templates[name] = raw
        unused = dict.fromkeys(templates)

        def run(name: str, start_s: float, limit_s: float, parents: tuple[str, ...]) -> float:
            self._template_runs += 1
            if name not in templates:
                raise spec.error("templates", f"there is no template {name!r}")
            if name in parents:
                raise spec.error("templates", f"{name!r} contains itself; use 'repeat' for a loop")
            if self._template_runs > _MAX_TEMPLATE_RUNS or len(parents) > _MAX_DEPTH:
                raise spec.error("templates", f"over {_MAX_TEMPLATE_RUNS} steps, or {_MAX_DEPTH} levels")
            unused.pop(name, None)
            template = Fields(templates[name], f"{spec.path}.templates[{name}]")
            if start_s >= limit_s:
                why = "one use of it never starts: a deadline has passed, or an earlier template has none"
                self.left_out.append(Omission(template.path, why))
                return start_s
            kind, _ = template.text("templateType"), template.take("name")
            end_s = start_s
            if has_deadline := "deadline" in template or kind == "Suspend":
                limit_s = min(limit_s, start_s + template.seconds("deadline"))
            if kind in ("Serial", "Parallel"):
                for child in template.texts("children"):
                    child_start_s = end_s if kind == "Serial" else start_s
                    end_s = max(end_s, run(child, child_start_s, limit_s, (*parents, name)))
                self.left_out += template.omissions()
                return end_s
            with self.skipping_errors():
                if kind != "Suspend":
                    end_s = self._add_embedded(kind, name, template, start_s, limit_s)
                self.left_out += template.omissions()
            if not has_deadline and end_s == start_s:
                self.notes.append(f"The template {name!r} has no deadline, so the next one follows at once.")
            return limit_s if has_deadline else end_s

        end_s = run(spec.text("entry"), start_s, limit_s, ())
        why = "no translated template leads to it"
        self.left_out += [Omission(f"{spec.path}.templates[{name}]", why) for name in unused]
        return end_s
