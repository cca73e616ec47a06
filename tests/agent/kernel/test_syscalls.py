"""The system call wrappers behave the same whether or not the Python build has its own."""

import os
import select
import signal
import subprocess

import pytest

from faults.agent.kernel import syscalls

pytestmark = pytest.mark.quick


@pytest.fixture(autouse=True, params=["this build", "a build without wrappers"])
def build(request, monkeypatch):
    if request.param != "this build":
        for name in ("os.pidfd_open", "os.memfd_create", "os.MFD_CLOEXEC", "signal.pidfd_send_signal"):
            monkeypatch.delattr(name, raising=False)


def test_a_pidfd_delivers_a_signal_and_reports_the_exit():
    with subprocess.Popen(["sleep", "30"]) as child, open(syscalls.pidfd_open(child.pid), "rb", 0) as pidfd:
        exits = select.poll()
        exits.register(pidfd, select.POLLIN)
        assert not os.get_inheritable(pidfd.fileno())
        assert not exits.poll(0)
        syscalls.pidfd_send_signal(pidfd.fileno(), signal.SIGTERM)
        assert child.wait() == -signal.SIGTERM
        assert exits.poll(0)
        with pytest.raises(ProcessLookupError):
            syscalls.pidfd_send_signal(pidfd.fileno(), signal.SIGTERM)


def test_invalid_process_ids_are_refused():
    with pytest.raises(ProcessLookupError):
        syscalls.pidfd_open(2**30)
    with pytest.raises(OverflowError):
        syscalls.pidfd_open(2**32 + os.getpid())


def test_a_memory_file_stores_data_and_is_not_inherited():
    with open(syscalls.memfd_create("test"), "wb", 0) as file:
        file.write(b"data")
        assert os.pread(file.fileno(), 10, 0) == b"data"
        assert not os.get_inheritable(file.fileno())
