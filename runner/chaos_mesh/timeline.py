"""The steps that a set of experiments, schedules and workflows amounts to."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import count
from math import inf
from typing import Any

from pydantic import ValidationError

from faults.fault import catalogue
from runner.chaos_mesh.cron import parse_cron
from runner.chaos_mesh.experiments import EXPERIMENTS
from runner.chaos_mesh.fields import Fields, Untranslatable
from runner.chaos_mesh.selectors import Selectors
from runner.chaos_mesh.steps import Step
from runner.chaostoolkit.translation.omission import Omission

_MAX_TEMPLATE_RUNS, _MAX_DEPTH = 2000, 40
_MAX_SCHEDULED = 500
_ASSUMED_DEADLINE_S = 30.0
_SIMILAR = {"IOChaos": "'starve' with 'disk', or 'fsync'", "HTTPChaos": "'link' or 'cut' with 'ports'"}


class Timeline:
    """Collects steps, and everything that could not become one."""

    def __init__(self, namespace: str, horizon_s: float) -> None:
        """Endless schedules run at least twice, and until ``horizon_s``."""
        self._horizon_s = horizon_s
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
            spec.take("historyLimit")
            run = partial(self._add_embedded, spec.text("type"), name, spec)
            return self._add_schedule(spec, "schedule", run, start_s, limit_s)
        if "scheduler" in spec:  # Chaos Mesh 1
            run = partial(self._add_experiment, kind, name, spec)
            return self._add_schedule(spec.child("scheduler"), "cron", run, start_s, limit_s)
        return self._add_experiment(kind, name, spec, start_s, limit_s)

    def _add_schedule(
        self, spec: Fields, key: str, run: Callable[[float, float], float], start_s: float, limit_s: float
    ) -> float:
        next_tick, first = parse_cron(spec, key), len(self.steps)
        may_overlap = spec.choice("concurrencyPolicy", "Forbid", "Allow", default="Forbid") == "Allow"
        late_s = spec.number("startingDeadlineSeconds") if "startingDeadlineSeconds" in spec else inf
        if (due_s := next_tick(start_s)) >= limit_s:
            raise spec.error(key, "it is never due, or only after its template's deadline")
        for runs in count(1):
            end_s = run(due_s, limit_s)
            # A run that its predecessor has blocked starts late, unless it has missed its deadline.
            free_s = due_s if may_overlap else end_s
            due_s = max(free_s, next_tick(max(due_s, free_s - late_s))) if free_s < inf else inf
            if due_s >= limit_s or len(self.steps) == first:
                break
            if limit_s == inf and runs >= 2 and due_s > self._horizon_s:
                self.notes.append(
                    "An endless schedule stops when each schedule has run twice and the other faults have "
                    "ended. Raise 'repeat.times' for more."
                )
                break
            if max(runs, len(self.steps), self._template_runs) >= _MAX_SCHEDULED:
                spec.leave_out(key, f"the scenario is full, so this schedule stops after run {runs}")
                break
        for step in self.steps[first:]:
            step.is_scheduled = True
        if "@every" not in spec.raw[key]:
            self.notes.append("Cron schedules are timed as if the manifests were applied at midnight.")
        return limit_s

    def _add_experiment(self, kind: str, name: str, spec: Fields, start_s: float, limit_s: float) -> float:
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
        has_tc_filter = kind == "NetworkChaos" and "target" in spec and spec.raw["action"] != "partition"
        self.steps.append(Step(name, start_s, end_s, fault_kind, fields, has_tc_filter))
        return end_s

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
                assumed_s = min(_ASSUMED_DEADLINE_S, (limit_s - start_s) / len(templates))
                self.notes.append(f"The template {name!r} has no deadline, so it gets {assumed_s:.3g} s.")
                end_s += assumed_s
            return limit_s if has_deadline else end_s

        end_s = run(spec.text("entry"), start_s, limit_s, ())
        why = "no translated template leads to it"
        self.left_out += [Omission(f"{spec.path}.templates[{name}]", why) for name in unused]
        return end_s
