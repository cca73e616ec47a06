"""The devnet's container image and the test Docker engine."""

from __future__ import annotations

import re
import time

import pytest

from tests.dockerd import IMAGE, engine

pytestmark = [pytest.mark.root, pytest.mark.full]


def test_devnet_containers_connect_and_finalize():
    docker = engine().docker
    docker("network", "create", "meeting")
    hosts = "meeting-{1..3}"
    try:
        for i in (1, 2, 3):
            name = f"meeting-{i}"
            command = ["python3", "-m", "runner.devnet.hosted", hosts, "--layer", "0.5"]
            docker("run", "--detach", "--name", name, "--network", "meeting", IMAGE, *command)
        until = time.monotonic() + 60
        while not re.search(r" finalized [1-9]", output := docker("logs", "meeting-2")):
            assert time.monotonic() < until, output
            time.sleep(0.2)
    finally:
        docker("rm", "--force", *(f"meeting-{i}" for i in (1, 2, 3)), check=False)
        docker("network", "rm", "meeting")
