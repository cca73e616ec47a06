"""Export to a real OpenSearch. ``test_elastic_common_schema`` covers responses that need a mock."""

import threading

import pytest

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.targets import exporter_of
from tests.builders.opensearch import opensearch
from tests.networks import program_installer
from tests.runner.exporters.event_builders import VERDICT, event, model, run, step

pytestmark = [
    pytest.mark.full,
    pytest.mark.long,
    pytest.mark.thirdparty,
    pytest.mark.timeout(400),
    pytest.mark.skipif(
        program_installer.find("opensearch") is None,
        reason="opensearch is not there: python3 -m tests.networks build opensearch",
    ),
]
EVENTS = [run(), step(), model(2.0), model(4.0), VERDICT]
ACTIONS = ["run", "step", "model", "fault-began", "model", "fault-ended", "verdict"]
PAUSE = threading.Event()


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with opensearch(tmp_path_factory.mktemp("opensearch")) as found:
        yield found


def delivery(server, stream, events=EVENTS):
    to = Delivery("it", exporter_of(f"elasticsearch:{server.url}/{stream}"))
    for one in events:
        to.put(one)
    return to


def actions(server, stream, query="*"):
    return [d["event"]["action"] for d in server.found(stream, query)]


def test_events_are_indexed_after_startup_and_match_the_documented_query(server):
    assert finish_all([delivery(server, "first")], 300) == []
    assert actions(server, "first") == ACTIONS
    assert actions(server, "first", 'event.action: fault-* AND seatrial.nodes: "v3"') == [
        "fault-began", "fault-ended"
    ]  # fmt: skip
    assert [s["name"] for s in server.ask("GET", "/_data_stream/first")["data_streams"]] == ["first"]


def test_delivery_is_retried_without_duplicates_while_a_full_disk_blocks_the_index(server):
    assert finish_all([delivery(server, "full", EVENTS[:1])], 300) == []
    server.ask("PUT", "/full/_settings", {"index.blocks.read_only_allow_delete": True})
    waits = delivery(server, "full")
    while not waits.unavailable_reason:
        PAUSE.wait(0.1)
    assert waits.unavailable_reason.startswith("429 cluster_block_exception")
    server.ask("PUT", "/full/_settings", {"index.blocks.read_only_allow_delete": None})
    assert finish_all([waits], 60) == []
    assert len(server.found("full")) == 1 + len(ACTIONS)
    # What it is sent again, as its answer was lost, is there once.
    twice = exporter_of(f"elasticsearch:{server.url}/full")()
    twice.send(EVENTS[:1])
    document = server.found("full")[-1]
    name = document["event"]["id"]
    assert twice._bulk([(name, b'{"@timestamp": "2026-11-24T10:00:00Z"}\n')]) == ([], "")
    assert len(server.found("full")) == 2 + len(ACTIONS)


def test_events_with_unusual_fields_are_indexed_and_huge_seeds_are_searchable(server):
    seed = 2**70
    odd = [{"": 1, "a.": 2, "b..c": {".": 3}}, {"a.": "text", "b..c": 4}, {"a.": ["x" * 40_000]}]
    events = [{**run(), "seed": seed}, *(event("log", 1.0, node="v1", text="\udcff", **one) for one in odd)]
    assert finish_all([delivery(server, "odd", events)], 300) == []
    assert actions(server, "odd", f"seatrial.seed: {seed}") == ["run", "log", "log", "log"]


def test_rejected_index_template_is_reported_with_a_mapping_error(server):
    finish_all([delivery(server, "up")], 300)
    others = {"index_patterns": ["taken*"], "priority": 500, "template": {}}
    server.ask("PUT", "/_index_template/others", others)
    events = [event("log", 1.0, text="", what=what) for what in (1, {"a": "b"})]
    lost = finish_all([delivery(server, "taken", events)], 60)[0]
    assert lost.startswith("1 of 2 events did not reach it: 400 mapper_parsing_exception")
    assert "the server also rejected the index template: 400 illegal_argument_exception" in lost
