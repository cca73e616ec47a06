"""Journals of Polygon Edge 1.3.2, which CI lacks. In three of them, the new version has one changed line."""

import json
import tarfile
from pathlib import Path

import pytest

from runner.cli.main import main

pytestmark = pytest.mark.quick


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("stuck", {"condition": "serves", "nodes": ["v1"]}),
        ("exponent", {"condition": "same_execution", "key": "EXP"}),
        ("refund", {"condition": "same_execution", "key": "gas used"}),
        ("pool", {"condition": "nothing_dropped"}),
    ],
)
def test_recorded_defects_fail_only_their_own_check(name, expected, tmp_path, capsys):
    with tarfile.open(Path(__file__).with_name("edge_runs.tar.xz")) as archive:
        archive.extractall(tmp_path)
    with pytest.raises(SystemExit):
        main(["judge", str(tmp_path / name), "--json"])
    results = json.loads(capsys.readouterr().out)["expectations"]
    (failure,) = (one for one in results if one["verdict"] == "violated")
    assert any(expected.items() <= cause.items() for cause in failure["causes"])
