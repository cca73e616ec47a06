"""The Grafana dashboard, and evaluation of its queries as Grafana would run them."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from tests.builders.prometheus import Ask

DASHBOARD = json.loads((Path(__file__).parents[2] / "runner/exporters/grafana.json").read_text())
PANELS = [panel for panel in DASHBOARD["panels"] if panel["type"] != "row"]
PAST_S, STEP_S = 600, 5
VARIABLES = {
    "$__range": f"{PAST_S}s",
    "$__rate_interval": "8s",
    "$__interval": f"{STEP_S}s",
    "${metric:raw}": next(v["query"] for v in DASHBOARD["templating"]["list"] if v["name"] == "metric"),
}


def queries(dashboard: Mapping[str, Any]) -> Iterator[str]:
    """Return all queries of the dashboard."""
    yield from (mark["expr"] for mark in dashboard["annotations"]["list"])
    yield from (target["expr"] for panel in PANELS for target in panel["targets"])


def panel_values(run_query: Ask, title: str) -> dict[str, float]:
    """Return the highest value of each series in a panel, by legend name."""
    panel = next(panel for panel in PANELS if panel["title"] == title)
    found = {}
    for target in panel["targets"]:
        past = {} if target.get("instant") else {"past_s": PAST_S, "step_s": STEP_S}
        for series in run_query(_filled(target["expr"]), **past):
            values = series.get("values") or [series["value"]]
            name = _named(target["legendFormat"], series["metric"])
            found[name] = max(float(value) for _, value in values)
    return found


def annotation_values(run_query: Ask, name: str) -> dict[str, list[float]]:
    """Return the titles and times that an annotation marks."""
    mark = next(mark for mark in DASHBOARD["annotations"]["list"] if mark["name"] == name)
    found = run_query(_filled(mark["expr"]), past_s=PAST_S, step_s=STEP_S)
    return {
        _named(mark["titleFormat"], series["metric"]): [t for t, value in series["values"] if float(value)]
        for series in found
    }


def _filled(query: str) -> str:
    for name, value in VARIABLES.items():
        query = query.replace(name, value)
    return query


def _named(legend: str, labels: Mapping[str, str]) -> str:
    return re.sub(r"{{(\w+)}}", lambda label: labels[label[1]], legend)
