"""The ``answers`` events of four real CometBFT 0.38.26 validators, whose upgrade deleted ``tx_index.db``."""

import json
import lzma
from pathlib import Path

from runner.judge.comparison.periods import Period
from tests.builders.read_calls import compared

NODES = frozenset(["v1", "v2", "v3", "v4"])


def test_lost_index_shows_in_the_calls_that_use_it_and_in_no_other():
    recording = Path(__file__).parent / "recordings" / "cometbft-lost-index.json.xz"
    events = json.loads(lzma.decompress(recording.read_bytes()))
    periods = [
        Period("cut-previous", 0, 1, NODES, frozenset()),
        Period("cut-candidate", 2, 3, frozenset(), NODES),
    ]
    changes, examined = compared("periods", periods, events)
    calls = {event["call"] for event in events}
    indexed = {name for name in calls if name.startswith(("/tx", "/block_search")) and "missing" not in name}
    assert {(one.of, one.refuses) for one in changes} == {(name, True) for name in indexed}
    assert {one.of for one in examined if one.count} == calls
