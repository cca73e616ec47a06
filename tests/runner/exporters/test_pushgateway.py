"""The Pushgateway exporter against a real server."""

import shutil
import subprocess
from urllib.request import urlopen

import pytest

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.targets import exporter_of
from tests.builders.alertmanager import free_port
from tests.runner.exporters.event_builders import VERDICT, run

PROGRAM = shutil.which("prometheus-pushgateway")


@pytest.mark.skipif(PROGRAM is None, reason="prometheus-pushgateway is not installed")
@pytest.mark.parametrize(("path", "job"), [("", "seatrial"), ("/metrics/job/nightly/instance/a", "nightly")])
def test_the_verdict_stays_in_the_pushgateway_after_the_command_exits(path, job):
    address = f"127.0.0.1:{free_port()}"
    with subprocess.Popen([PROGRAM, f"--web.listen-address={address}", "--persistence.file="]) as server:
        try:
            delivery = Delivery("it", exporter_of(f"pushgateway:http://{address}{path}"))
            delivery.put(run())
            delivery.put(VERDICT)
            assert finish_all([delivery], 60) == []
            with urlopen(f"http://{address}/metrics") as response:
                metrics = response.read().decode()
        finally:
            server.kill()
    assert f'job="{job}",scenario="halves",verdict="violated"}} 1' in metrics
