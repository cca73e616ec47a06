"""The standard gate refuses a defect of the new version, and shows whether the previous one has it."""

import json

import pytest

from tests.system.conftest import seatrial

pytestmark = [pytest.mark.system, pytest.mark.lab]


@pytest.mark.parametrize(
    ("previous", "failure", "trials"),
    [pytest.param({"bugs": "loses-its-disk"}, "same", 1, marks=pytest.mark.core), ({}, "new", 3)],
)
def test_a_refusal_is_repeated_until_it_is_known_to_be_new(tmp_path, previous, failure, trials):
    nodes = {"count": 4, "use": "devnet", "layer": "300ms", "versions": {"v2": {"bugs": "loses-its-disk"}}}
    nodes |= previous
    (network := tmp_path / "network.yaml").write_text(json.dumps({"driver": "local", "nodes": nodes}))
    options = "--out", str(tmp_path / "runs"), "--only", "crash-all", "--jobs", "1", "--json"
    ended = seatrial("gate", "--network", str(network), *options, within_s=450)
    assert ended.code == 1, str(ended)
    assert [(one["scenario"], one["failure"]) for one in ended.verdict["regressions"]] == [
        ("crash-all", failure)
    ]
    assert [one["verdict"] for one in ended.verdict["trials"]] == ["violated"] * trials
    (folder,) = (tmp_path / "runs").glob("*-standard")
    assert seatrial("gate", str(folder), "--json").verdict["regressions"] == ended.verdict["regressions"]
    assert seatrial("verify", str(folder)).code == 0
