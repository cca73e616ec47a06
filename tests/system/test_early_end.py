"""On request, a trial ends once its verdict is certain, and reports how long it observed."""

import json

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]

SCENARIO = """seatrial: 1
name: split
network:
  driver: local
  nodes: {count: 5, use: devnet, layer: 200ms}
timeline:
  - {at: 1s, for: 3s, partition: halves, name: split}
expect:
  - {during: split, that: components == 2}
  - {after: split, within: 60s, hold: 1s, that: [connected, {agree: head}]}
  - {always: {no_conflict: finalized}}
"""


@pytest.mark.parametrize(
    ("arguments", "code", "why", "reason"),
    [
        (["--brief"], 0, "decided", "'always' was watched for"),
        (
            ["--fail-early", "--set", "network.nodes.bugs=[finalizes-without-quorum]"],
            1,
            "violated",
            "conflict in",
        ),
        (["--brief", "--set", "network.nodes.bugs=[finalizes-without-quorum]"], 1, "violated", "conflict in"),
    ],
)
def test_run_ends_early_when_the_verdict_is_certain(run, tmp_path, arguments, code, why, reason):
    (tmp_path / "split.yaml").write_text(SCENARIO)
    ended = run(tmp_path / "split.yaml", *arguments)
    assert ended.code == code, str(ended)
    assert any(reason in r for r in ended.verdict["reasons"])
    (journal,) = tmp_path.rglob("journal.jsonl")
    last = [json.loads(line) for line in journal.read_text().splitlines()][-1]
    assert (last["event"], last["why"]) == ("end", why)
    assert last["t"] < 60, "the window after the split alone is longer"
    assert seatrial("judge", str(journal.parent), "--json").verdict == ended.verdict
