"""A node that runs as another user owns the ``files`` that are written into its folder."""

import os

import pytest

from faults.agent.disks.data_folder import write_files

pytestmark = pytest.mark.root
NODE, OTHER = 4321, 4322


def test_new_entries_get_the_owner_of_their_folder(tmp_path):
    (tmp_path / "kept").touch()
    os.chown(tmp_path / "kept", OTHER, OTHER)
    os.chown(tmp_path, NODE, NODE)
    write_files(str(tmp_path), {"config/deep/node.toml": "a", "kept": "b"})
    owners = {path.name: (path.stat().st_uid, path.stat().st_gid) for path in tmp_path.rglob("*")}
    assert owners == dict.fromkeys(["config", "deep", "node.toml"], (NODE, NODE)) | {"kept": (OTHER, OTHER)}
