"""``seatrial explain``: topics, wrapping and JSON output."""

import json

import pytest
import yaml

from runner.scenario.reference.explain import explain


def test_explain_lists_topics_and_wraps_at_80_columns(call):
    everything = call("explain").stdout
    for word in ("partition", "connected", "duration", "devnet"):
        assert word in everything
    assert "``" not in everything
    assert max(map(len, everything.splitlines())) <= 80
    page = call("explain", "clock").stdout
    assert "offset" in page
    assert max(map(len, page.splitlines())) <= 80


@pytest.mark.parametrize("topic", ["activity", "probe", "partition", "upgrade"])
def test_wrapped_examples_remain_valid_yaml(call, topic):
    shown = call("explain", topic).stdout
    assert max(map(len, shown.splitlines())) <= 80
    (copied,) = yaml.safe_load("timeline:\n" + shown.partition("Example:\n")[2])["timeline"]
    assert copied == yaml.safe_load(explain(topic)["example"])
    assert shown.count("\n  - ") == 1


def test_explain_json_gives_structured_output(call):
    bugs = json.loads(call("explain", "devnet", "--json").stdout)["bugs"]
    assert len(bugs) >= 10
    assert set(bugs[0]) == {"name", "about", "caught_by", "expectation", "reason_has"}
    assert json.loads(call("explain", "kill", "--json").stdout)["short"] == "of"


def test_unknown_topic_is_rejected_with_a_suggestion(call):
    done = call("explain", "partitoin")
    assert done.exit_code == 2
    assert "did you mean 'partition'" in done.stderr
