"""Inventories that the real ``ansible-inventory`` resolves."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from runner.networks.inventory.ansible_source import load
from runner.networks.inventory.host import InventoryError

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _ansible(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


def write(files):
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
        Path(name).chmod(0o755 if text.startswith("#!") else 0o644)


def test_vault_encrypted_variables_are_read_and_hosts_keep_their_order(tmp_path, monkeypatch):
    write({"hosts": "[z]\nb\n[a]\na", "host_vars/a.yml": "ansible_port: 7", "password": "secret"})
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "password")
    subprocess.run(
        ["ansible-vault", "encrypt", "host_vars/a.yml"], input=b"", capture_output=True, check=True
    )
    assert [(host.name, host.port) for host in load(tmp_path / "hosts").hosts] == [("b", None), ("a", 7)]
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE")
    assert "a.yml is encrypted and was skipped" in load(tmp_path / "hosts").notices[-1]


def test_inventory_directory_is_merged_without_executing_scripts(tmp_path):
    script = f"#!/bin/sh\ntouch {tmp_path}/executed\necho '{{}}'\n"
    write({"ansible.cfg": "[defaults]\nvault_password_file=vault.sh", "vault.sh": script})
    write({"hosts/1": "[v]\na", "hosts/2.yml": "v: {vars: {ansible_port: 7}}"})
    assert [(host.name, host.port) for host in load(tmp_path / "hosts").hosts] == [("a", 7)]
    write({"hosts/3.sh": script})
    for source in ("hosts", "hosts/3.sh"):
        with pytest.raises(InventoryError, match="--list"):
            load(tmp_path / source)
    assert not Path("executed").exists()
