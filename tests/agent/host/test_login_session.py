"""A daemon that is started in a login session leaves that session's cgroup."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from faults.agent.host.login_session import leave_session

pytestmark = [pytest.mark.quick, pytest.mark.root]


@pytest.fixture
def session() -> Iterator[Path]:
    """The control group of a session, as systemd names them."""
    mounts = [Path("/sys/fs/cgroup"), Path("/sys/fs/cgroup/unified")]
    mount = next((m for m in mounts if (m / "cgroup.controllers").exists()), None)
    if mount is None:
        pytest.skip("there are no control groups of version 2 here")
    cgroup = mount / f"user.slice/user-{os.getpid()}.slice/session-1.scope"
    cgroup.mkdir(parents=True)
    yield cgroup
    for group in (cgroup, cgroup.parent, cgroup.parent.parent):
        with contextlib.suppress(OSError):  # others may have one of theirs in it
            group.rmdir()


@pytest.mark.parametrize("leaves", [True, False])
def test_agent_process_can_move_itself_out_of_the_cgroup_of_its_login_session(
    session: Path, leaves: bool
) -> None:
    code = f"""
import sys; sys.path.insert(0, {os.getcwd()!r})
open({str(session / "cgroup.procs")!r}, "w").write("0")
from faults.agent.host.login_session import leave_session
{leave_session.__name__ + "()" if leaves else ""}
print(open("/proc/self/cgroup").read())
"""
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert (session.name in result) is not leaves
