"""Builders for trials that real Docker Compose deploys, in a private engine."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.builders.etcd_image import GOOD
from tests.networks.conftest import needs

MARKS = [
    pytest.mark.system,
    pytest.mark.root,
    pytest.mark.timeout(900),
    needs("etcd"),
    needs("docker-compose"),
]

WITHIN_S = 400
NODE = """\
trap 'exit 0' TERM
for disk in /named /anonymous /bound; do
  [ -f $disk/used ] && kept="$kept $disk"; [ -d $disk ] && : > $disk/used
done
{ read line; read line; } < /usr/local/bin/etcd
case $line in ETCD*) image=new;; *) image=old;; esac
echo "$image$kept"
sleep 3600 & wait
"""
"""A node that prints its image and the disks on which it finds data from an earlier start."""
SERVICE = {"image": GOOD, "command": ["sh", "-c", NODE.replace("$", "$$")], "labels": {"role": "node"}}
NODES = {"group": "main", "find": {"labels": {"role": "node"}}, "ready": {"log": "old"}}


def write(folder: Path, compose: dict, timeline: list, **network) -> Path:
    (folder / "compose.yaml").write_text(json.dumps(compose))
    network = {"driver": "docker", "deploy": {"compose": "compose.yaml"}, "nodes": NODES, **network}
    scenario = {"seatrial": 1, "network": network, "timeline": timeline, "expect": [{"always": "no_crash"}]}
    (folder / "test.yaml").write_text(json.dumps(scenario))
    return folder / "test.yaml"


def deployments(folder: Path) -> set[str]:
    return {log.read_text().split()[1] for log in folder.rglob("deploy.log")}


def leftovers(docker, folder: Path) -> list[str]:
    """List the resources, records and copies of this test's deployments, by name rather than by label."""
    names = tuple(deployments(folder))
    assert names
    found = docker("ps", "--all", "--format", "{{.Names}}").split()
    found += [
        n for kind in ("network", "volume") for n in docker(kind, "ls", "--format", "{{.Name}}").split()
    ]
    found += [entry.name for entry in folder.glob("state/*")]
    return [name for name in found if name.startswith(names)]
