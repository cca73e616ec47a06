"""The Grafana dashboard validates against the Grafana SDK's types and shows every metric."""

import json
import re
import threading
from collections.abc import Mapping
from typing import get_type_hints

import pytest
from pydantic import ConfigDict, TypeAdapter

from runner.exporters.metric_definitions import METRICS
from runner.exporters.metrics import Metrics
from runner.exporters.prometheus import MetricsEndpoint
from tests.builders.grafana_dashboard import DASHBOARD, PANELS, annotation_values, panel_values, queries
from tests.builders.prometheus import prometheus
from tests.runner.exporters.event_builders import VERDICT, event, model, run, step

OF_PROMETHEUS = {"step", "titleFormat", "textFormat", "tagKeys"}
"""What an annotation has for this data source alone, which the types leave open."""


def everything():
    """All metrics, by name."""
    load = {"v1": {"sent": 3, "acked": "0-2"}}
    waits = {"why": "pause", "until": "2026-11-24T11:00:00+00:00"}
    metrics = Metrics()
    for one in [
        *(
            run(),
            step(),
            model(2.0),
            event("load", 3.0, load="pay", nodes=load),
            event("healed", 5.0, left=[]),
        ),
        *(event("end", 5.0, why="plan"), VERDICT, event("waiting", 6.0, **waits)),
        event("gate", 7.0, gate="launch", answer="launch", reasons=[]),
    ]:
        metrics.feed(one)
    return {family.name: family for family in metrics.families()}


def test_dashboard_queries_exactly_the_exported_metrics():
    metrics = {name for query in queries(DASHBOARD) for name in re.findall(r"seatrial_\w+", query)}
    assert metrics == everything().keys()


def test_exported_metrics_have_exactly_their_documented_labels():
    exported = {name: {tuple(labels) for labels, _ in f.samples} for name, f in everything().items()}
    assert exported == {name: {definition.labels} for name, definition in METRICS.items()}


def test_faults_are_annotated_on_the_panel_of_a_user_selected_metric():
    names = {variable["name"] for variable in DASHBOARD["templating"]["list"]}
    assert {"datasource", "metric"} <= names
    assert PANELS[0]["targets"][0]["expr"] == "${metric:raw}"
    marked = DASHBOARD["annotations"]["list"]
    assert any("seatrial_fault_in_force" in mark["expr"] and mark["enable"] for mark in marked)


def test_panels_fit_the_grid_without_overlapping():
    cells = [
        (x, y)
        for panel in DASHBOARD["panels"]
        for x in range(panel["gridPos"]["x"], panel["gridPos"]["x"] + panel["gridPos"]["w"])
        for y in range(panel["gridPos"]["y"], panel["gridPos"]["y"] + panel["gridPos"]["h"])
    ]
    assert len(cells) == len(set(cells))
    assert max(x for x, _ in cells) < 24


def schema_mismatches(known, actual, where="dashboard"):
    """Yield the parts of the dashboard that Grafana's types lack or define differently."""
    if isinstance(actual, Mapping) and isinstance(known, Mapping):
        for name, value in actual.items():
            if name not in known:
                yield f"{where}.{name}"
            else:
                yield from schema_mismatches(known[name], value, f"{where}.{name}")
    elif isinstance(actual, list) and isinstance(known, list) and len(actual) == len(known):
        for i, (expected, value) in enumerate(zip(known, actual, strict=True)):
            yield from schema_mismatches(expected, value, f"{where}.{i}")
    elif known != actual:
        yield f"{where}: {actual!r} became {known!r}"


def checked(value):
    """Check every value below an object of the makers' classes, which take any, against its declared type."""
    if isinstance(value, list | dict):
        for one in value.values() if isinstance(value, dict) else value:
            checked(one)
    elif type(value).__module__.startswith("grafana_foundation_sdk.models"):
        for name, hint in get_type_hints(type(value)).items():
            own = getattr(value, name)
            TypeAdapter(hint, config=ConfigDict(arbitrary_types_allowed=True)).validate_python(own)
            checked(own)


def test_dashboard_is_valid_according_to_the_grafana_sdk():
    pytest.importorskip("grafana_foundation_sdk", reason="grafana-foundation-sdk is not installed")
    from grafana_foundation_sdk.cog.encoder import JSONEncoder
    from grafana_foundation_sdk.cog.plugins import register_default_plugins
    from grafana_foundation_sdk.models.dashboard import Dashboard

    register_default_plugins()
    read = Dashboard.from_json(DASHBOARD)
    checked(read)
    strange = set(schema_mismatches(json.loads(JSONEncoder().encode(read)), DASHBOARD))
    count = range(len(DASHBOARD["annotations"]["list"]))
    assert strange == {f"dashboard.annotations.list.{i}.{name}" for i in count for name in OF_PROMETHEUS}


@pytest.mark.long
def test_dashboard_shows_the_gate_decision_the_wait_status_and_faults_shorter_than_the_scrape_interval(
    tmp_path,
):
    page, pause = MetricsEndpoint("127.0.0.1", 0), threading.Event()
    page.send([run(), step()])
    with prometheus(tmp_path, page.port) as run_query:
        while not run_query("seatrial_fault_begun_total == 0"):
            pause.wait(0.1)
        waits = event("waiting", 6.0, why="quiet hours", until="2026-11-24T11:00:00+00:00")
        answer = event("gate", 7.0, gate="release", answer="do not launch", reasons=[])
        page.send([model(2.0), model(4.0), waits, answer])
        while not (short := annotation_values(run_query, "Short faults")):
            pause.wait(0.1)
        values = {title: panel_values(run_query, title) for title in ("Gate", "Waiting", "Next trial")}
        long = annotation_values(run_query, "Faults")
    page.close()
    assert set(short) == {"split"}
    assert long == {}
    assert values == {
        "Gate": {"release: do not launch": 1},
        "Waiting": {"quiet hours": 1},
        "Next trial": {"": 1795518000000},
    }
