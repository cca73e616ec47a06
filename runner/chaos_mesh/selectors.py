"""Pod selectors and modes as target fields. A selector is never widened: it is kept whole, or refused."""

from __future__ import annotations

import re
from typing import Any

from faults.fields import as_list
from runner.chaos_mesh.fields import Fields, Untranslatable

_NAME = r"[A-Za-z0-9][\w./-]*"
_POD_NAME_LABEL = "statefulset.kubernetes.io/pod-name"
_REMEDY = "select the pods by label, name or host instead"


class Selectors:
    """The selectors of one scenario, whose network is in one namespace: by default the first selected."""

    def __init__(self, notes: list[str], namespace: str) -> None:
        self.namespace = namespace
        self.selected_namespaces: set[str] = set()
        self.default_namespace = ""
        """The namespace of the manifest that is being translated."""
        self._notes = notes

    def targets(self, spec: Fields) -> dict[str, Any]:
        """Translate ``selector``, ``mode`` and ``value``. Raises Untranslatable."""
        if "selector" not in spec.raw:
            raise spec.error("selector", "this field is required")
        selector = spec.child("selector")
        matching = self._named_pods(selector) if "pods" in selector else self._matching_pods(selector)
        labels = matching.get("label", {})
        names = (name for field in ("of", "but", "host") for name in matching.get(field, ()))
        values = (value for allowed in labels.values() for value in as_list(allowed))
        for name in (*names, *labels, *values):
            if name and not re.fullmatch(_NAME, name):
                raise spec.error("selector", f"{name!r:.60} is not a valid name or label; fill it in")
        if "of" in matching:
            self._notes.append(
                "In 'of', the pods of a Deployment or DaemonSet must be named NAME-1, NAME-2 and so on."
            )
        return {**matching, **self._amount(spec)} or {"of": "nodes"}

    def _named_pods(self, selector: Fields) -> dict[str, Any]:
        for key in selector.raw:
            selector.leave_out(key, "Chaos Mesh also ignores it beside 'pods'")
        pods = selector.child("pods")
        self._enter_namespace(selector, "pods", list(pods.raw))
        if not (names := pods.texts(self.namespace)):
            raise selector.error("pods", "no pod is listed")
        return {"of": names}

    def _matching_pods(self, selector: Fields) -> dict[str, Any]:
        allowed: dict[tuple[str, str], list[str]] = {}

        def restrict(field: str, key: str, values: list[str]) -> None:
            allowed[field, key] = [value for value in values if value in allowed.get((field, key), values)]
            if not allowed[field, key]:
                raise Untranslatable(selector.path, "its conditions match no pod")

        labels = selector.child("labelSelectors")
        for key in labels.raw:
            restrict("label", key, [labels.text(key, "")])
        for raw in selector.items("expressionSelectors"):
            expression = Fields(raw, f"{selector.path}.expressionSelectors")
            key, values = expression.text("key"), expression.texts("values")
            operator = expression.text("operator")
            if (key, operator) == (_POD_NAME_LABEL, "NotIn") and values:
                allowed.setdefault(("but", ""), []).extend(values)
            elif operator != "In":
                raise expression.error(
                    "operator", f"{operator!r:.60} is not supported; list values with 'In'"
                )
            elif key == _POD_NAME_LABEL:
                restrict("of", "", values)
            else:
                restrict("label", key, values)
        fields = selector.child("fieldSelectors")
        for key, field in (("metadata.name", "of"), ("spec.nodeName", "host")):
            if key in fields:
                restrict(field, "", [fields.text(key)])
        if "nodes" in selector:
            restrict("host", "", selector.texts("nodes"))
        if "Running" not in (selector.texts("podPhaseSelectors") or ["Running"]):
            raise selector.error("podPhaseSelectors", "only running pods can be nodes")
        namespaces = selector.texts("namespaces") or [self.default_namespace or self.namespace]
        if unknown := next(selector.omissions(), None):
            raise Untranslatable(unknown.what, f"{unknown.why}; {_REMEDY}")
        self._enter_namespace(selector, "namespaces", namespaces)
        label = {
            key: values if values[1:] else values[0]
            for (field, key), values in allowed.items()
            if field == "label"
        }
        names = {field: values for (field, _), values in allowed.items() if field != "label"}
        return {**names, **({"label": label} if label else {})}

    def _enter_namespace(self, selector: Fields, key: str, namespaces: list[str]) -> None:
        self.namespace = self.namespace or namespaces[0]
        self.selected_namespaces.update(namespaces)
        if others := [name for name in namespaces if name != self.namespace]:
            why = f"a network has one namespace, here {self.namespace!r}, which excludes {', '.join(others)}"
            if self.namespace not in namespaces:
                raise selector.error(key, why)
            selector.leave_out(key, why)

    def _amount(self, spec: Fields) -> dict[str, int | str]:
        mode = spec.choice("mode", "one", "all", "fixed", "fixed-percent", "random-max-percent")
        if mode in ("one", "all"):
            spec.leave_out("value", f"Chaos Mesh also ignores it with 'mode: {mode}'")
            return {"pick": 1} if mode == "one" else {}
        value = spec.number("value")
        if value < 1 or not value.is_integer() or (mode != "fixed" and value > 100):
            raise spec.error("value", "expected a positive integer, and at most 100 for a percentage")
        if mode == "fixed":
            return {"pick": f"any {value:.0f}"}
        if mode == "random-max-percent":
            spec.leave_out("mode", "the number of targets is not random: the step takes the maximum")
        return {} if value == 100 else {"pick": f"any {value:g}%"}
