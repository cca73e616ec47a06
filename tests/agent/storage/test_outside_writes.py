"""A power loss or a wipe proves nothing about a node that keeps its data outside its data folder."""

import os
from contextlib import ExitStack

import pytest

from faults.agent.storage.disk_wipe import _written_outside


@pytest.mark.parametrize(
    ("files", "outside"),
    [
        ({"elsewhere/appendonly.aof": "a"}, ["elsewhere/appendonly.aof"]),  # Redis, with a wrong --dir
        ({"elsewhere/node.log": "a"}, []),
        ({"elsewhere/audit.jsonl": "a", "data/db": "a"}, []),
        ({"elsewhere/db": "w", "data/db": "w"}, ["elsewhere/db"]),
    ],
)
def test_appended_file_is_data_unless_it_is_a_log(tmp_path, files, outside):
    with ExitStack() as stack:
        for name, mode in files.items():
            (tmp_path / name).parent.mkdir(exist_ok=True)
            stack.enter_context((tmp_path / name).open(mode))
        found = _written_outside([os.getpid()], str(tmp_path / "data"), None)
    assert [os.path.relpath(path, tmp_path) for path in found if path.startswith(str(tmp_path))] == outside
