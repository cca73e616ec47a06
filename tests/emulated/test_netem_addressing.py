"""The conformance test of network faults and peer addresses, on a kernel with netem."""

import subprocess
import sys
from pathlib import Path

import pytest

from tests.emulated import shared_root_vm, ssh_host_vm

pytestmark = pytest.mark.full

WITHIN_S = 1800
PYTEST = (
    "env", "PYTEST_DISABLE_PLUGIN_AUTOLOAD=1", "SEATRIAL_TEST_SHAPING=netem", sys.executable, "-m", "pytest",
    "--noconftest", "-o", "addopts=", "-p", "pytest_timeout", "-p", "no:cacheprovider", "-v", "--tb=short",
    "--color=no", "tests/conformance/test_addressing.py",
)  # fmt: skip
"""The tests fail unless the agents report netem. Plug-ins and ``conftest.py`` would take long to import."""


@pytest.mark.root
@pytest.mark.timeout(WITHIN_S + 120)
def test_every_fault_meets_every_way_of_addressing_with_netem(tmp_path: Path) -> None:
    if why := ssh_host_vm.why_not():
        pytest.skip(why)
    # The guest cannot cache bytecode, and compiles slowly.
    for argv in ((sys.executable, "-m", "compileall", "-q", "faults"), (*PYTEST, "--collect-only")):
        subprocess.run(argv, cwd=ssh_host_vm.ROOT, check=True)
    succeeded, output = shared_root_vm.run(PYTEST, tmp_path, within_s=WITHIN_S)
    assert succeeded, output
    assert "skipped" not in output
