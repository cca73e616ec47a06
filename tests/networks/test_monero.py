"""Four healthy monerod 0.18 miners. The run ends as two of them compete for block 131, as their logs show."""

import tarfile
from pathlib import Path

import pytest

from runner.cli.main import main


def test_recorded_competing_tips_are_no_split(tmp_path):
    with tarfile.open(Path(__file__).with_name("monero_run.tar.xz")) as archive:
        archive.extractall(tmp_path)
    with pytest.raises(SystemExit) as ended:
        main(["judge", str(tmp_path / "relapse")])
    assert ended.value.code == 0
