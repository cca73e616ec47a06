"""Reports quote the first other value that a lookup returned."""

import json
from types import SimpleNamespace

import pytest

from faults.agent.workload.found_keys import FoundKeys
from faults.agent.workload.outcomes import Value
from faults.agent.workload.read_after_write import Reader
from runner.networks.agents import redaction
from runner.redaction import register

TOKEN = "Zq7Kp2Xw9Lm4Vt8Rb3Nc6Yd1Hf5Gj0Ss"


@pytest.mark.parametrize("lookup", ["find", "read"])
def test_only_the_first_mismatched_value_is_reported_and_it_is_truncated_and_redacted(lookup):
    register(TOKEN)
    outcome = Value({"text": "v"}).compare(f"{'x' * 70} {TOKEN} {'y' * 900}".encode(), str)
    keys, reader = FoundKeys("n1"), Reader(SimpleNamespace(open_transport=lambda *_: None), {"node": "n1"})
    for key in ((0, 7), (0, 8)):
        keys.note_wrong(key, outcome[1])
        reader._on_response(key, 0.0, outcome)
    source = keys if lookup == "find" else reader
    mismatch = redaction.parse(json.dumps(source.report()).encode())["mismatch"]
    assert (mismatch["stream"], mismatch["number"]) == (0, 7)
    assert f"'{'x' * 70} ***'" in mismatch["text"]
    assert source.report() is None
