"""Bounds that ``check`` refuses, because they can never be compared with their fact."""

import pytest

from runner.scenario import load

OBSERVE = [
    {
        "http": "/status",
        "units": {"distance": "slot"},
        "facts": {
            "head": ["height", "hash"],
            "synced": {"not": "syncing"},
            "members": {"set": "members"},
            **{name: name for name in ("value", "version", "distance", "latency_ms", "block_age")},
        },
    },
    {"prometheus": "/metrics", "facts": {"memory": "rss_bytes", "open": "fds", "build": "info.version"}},
]
KILL = {"at": "1s", "for": "1s", "kill": "n1"}
PLACES = {
    "expect": lambda bound: {"expect": [{"always": bound}]},
    "not": lambda bound: {"expect": [{"always": {"not": {"is": bound, "of": "n1"}}}]},
    "where": lambda bound: {"timeline": [{**KILL, "kill": {"where": {"not": bound}, "pick": 1}}]},
    "until": lambda bound: {"timeline": [{**KILL, "until": bound}]},
    "abort": lambda bound: {"abort": [{"when": bound}]},
}


def problems(bound, place="expect"):
    nodes = {"count": 4, "run": ["x"], "ports": {"api": 80}}
    network = {"driver": "local", "nodes": nodes, "observe": OBSERVE, "units": {"slot": "12s"}}
    return load({"seatrial": 2, "network": network, "timeline": [KILL], **PLACES[place](bound)}).problems


@pytest.mark.parametrize(
    "bound",
    [
        *("value < 512mb", "value < 80%", "value > 1m30sec", "value > 1,000", "open != 5k", "open != many"),
        *("memory > 512m", "latency_ms < 200ms", "distance < 2 slots", "block_age < 1GB", "height < 1GB"),
        *("head > 2 slots", "head > abc", "synced != yes", "synced < 5", "members == abc"),
    ],
)
def test_bound_of_another_type_or_unit_is_refused(bound):
    assert len(problems(bound)) == 1


@pytest.mark.parametrize(
    "bound",
    [
        *("memory < 1.5GB", "value < 512MiB", "value < 2 slots", "value == 80%", "value >= 1.2.3"),
        *("version >= 1.0a", "build == v2", "open == true", "open != null", "latency_ms < 200"),
        *(
            "block_age < 1m30s",
            "block_age < 2m",
            "block_age < 5",
            "head == 12ab",
            "head > 5",
            "synced == 1",
            "height > 1e6",
        ),
    ],
)
def test_bound_that_may_match_its_fact_is_accepted(bound):
    assert not problems(bound)


@pytest.mark.parametrize("place", PLACES)
def test_types_are_checked_wherever_a_bound_is_written(place):
    assert not problems("memory < 512MiB", place)
    assert len(problems("memory < lots", place)) == 1
