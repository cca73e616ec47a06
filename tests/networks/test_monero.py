"""Four healthy monerod 0.18 miners. The run ends as two of them compete for block 131, as their logs show."""

import json
import tarfile
from pathlib import Path

import pytest

from runner.cli.main import main


@pytest.mark.full
def test_recorded_competing_tips_neither_fail_nor_delay_the_recovery(tmp_path, capsys):
    with tarfile.open(Path(__file__).with_name("monero_run.tar.xz")) as archive:
        archive.extractall(tmp_path)
    with pytest.raises(SystemExit) as ended:
        main(["judge", str(tmp_path / "relapse"), "--json"])
    results = json.loads(capsys.readouterr().out)["expectations"]
    (recovery,) = (one for one in results if one.get("standard") and one["of"] == "split")
    assert (ended.value.code, recovery["recovery_s"]) == (0, pytest.approx(70, abs=3))
