"""The event types match stored journals, the events that agents relay, and the documentation."""

import json
import re
import tarfile
from pathlib import Path

import pytest

from runner.engine.agent_events import JOURNALLED_EVENTS
from runner.state.index import JournalIndex
from tests.builders.event_types import TYPES, type_errors

ROOT = Path(__file__).parents[3]


@pytest.mark.parametrize("folder", ["released/87fb3c1", "released/655a1e8", "released/7b6cc70a", "networks"])
def test_stored_journals_conform_to_the_declared_event_types(folder):
    with tarfile.open(ROOT / "tests" / folder / "runs.tar.xz") as archive:
        files = (archive.extractfile(one) for one in archive if one.name.endswith("journal.jsonl"))
        events = [json.loads(line) for file in files for line in file if line.endswith(b"\n")]
    assert events
    assert type_errors(events) == set()


@pytest.mark.parametrize(
    "event",
    [
        {"event": "heel", "why": "plan"},
        {"event": "heal"},
        {"event": "heal", "why": 1},
        {"event": "sample", "n": 1, "key": True, "nodes": {"n1": {"fact": {}}}},
    ],
)
def test_type_check_detects_an_unknown_event_a_missing_field_or_a_wrong_type(event):
    assert type_errors([event])


def test_only_agent_event_types_are_relayed_to_the_journal():
    assert {"crashed", "ambiguous", "host_stall"} <= set(JOURNALLED_EVENTS)
    assert {"run", "step", "end", "healed"}.isdisjoint(JOURNALLED_EVENTS)


def test_journal_index_groups_events_into_lists_by_type():
    index, events = JournalIndex(), [{"t": 1.0, "event": kind} for kind in ("clock", "wiped", "clock_check")]
    for event in events:
        index.feed(event)
    assert (index.clocks, index.wipes) == (events[::2], events[1:2])


def test_journal_documentation_lists_exactly_the_declared_event_types():
    page = (ROOT / "docs/reference/events.md").read_text()
    table = "".join(re.findall(r"^\| event \|.*\n((?:\|.*\n)+)", page, re.M))
    explained = {kind for row in table.splitlines() for kind in re.findall(r"`(\w+)`", row.split("|")[1])}
    assert explained == TYPES.keys()
