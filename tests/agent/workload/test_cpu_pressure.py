"""Measurement of the host's CPU pressure."""

import time

from faults.agent.workload.cpu_pressure import CpuPressure


def test_cpu_pressure_is_a_fraction_of_the_time_since_the_last_reading(tmp_path):
    file = tmp_path / "cpu"
    file.write_text("some avg10=0.00 avg60=0.00 avg300=0.00 total=1000000\nfull total=0\n")
    pressure = CpuPressure(str(file))
    time.sleep(0.05)
    assert pressure.fraction() == 0.0
    file.write_text("some avg10=0.00 avg60=0.00 avg300=0.00 total=9000000\n")
    assert pressure.fraction() == 1.0, "never more than all of it"


def test_cpu_pressure_is_none_without_kernel_support(tmp_path):
    assert CpuPressure(str(tmp_path / "none")).fraction() is None
