"""Measurement of the host's CPU pressure."""

import time

from faults.agent.workload.cpu_pressure import CpuPressure


def test_the_share_is_of_the_time_since_it_was_last_asked(tmp_path):
    file = tmp_path / "cpu"
    file.write_text("some avg10=0.00 avg60=0.00 avg300=0.00 total=1000000\nfull total=0\n")
    pressure = CpuPressure(str(file))
    time.sleep(0.05)
    assert pressure.fraction() == 0.0
    file.write_text("some avg10=0.00 avg60=0.00 avg300=0.00 total=9000000\n")
    assert pressure.fraction() == 1.0, "never more than all of it"


def test_a_kernel_that_does_not_tell(tmp_path):
    assert CpuPressure(str(tmp_path / "none")).fraction() is None
