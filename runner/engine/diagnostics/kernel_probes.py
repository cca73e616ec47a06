"""Probes the kernel features that local trials need, by using them in temporary namespaces.

``python -m runner.engine.diagnostics.kernel_probes`` enters the same namespaces as the local agent, runs each
probe once and prints ``{probe: {"ok": bool, "detail": text}}`` as JSON. If it cannot create the namespaces,
it exits with the agent's code for that and one line on stderr. ``doctor`` interprets the results.
"""

from __future__ import annotations

import ctypes
import json
import os
import platform
import signal
import sys
from collections.abc import Callable
from contextlib import suppress

from faults.agent.clock.supported_architectures import ARCHITECTURES
from faults.agent.conditions.links.kernel_support import NETEM, NFQUEUE, shaping_support
from faults.agent.host.local_startup import boot
from faults.agent.kernel import nft
from faults.agent.lab_network import Lab

PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH = 0x4206, 0x4207, 17
WALL = 0x40000000
"""The ``__WALL`` flag of waitpid: wait for any kind of child or tracee."""
Result = dict[str, "bool | str"]


def probe_all(rootless: bool) -> int:
    """Run all probes and print the results; ``boot`` calls this instead of the agent."""
    results = {
        "namespaces": {"ok": True, "detail": "as an ordinary user" if rootless else "as root"},
        "links": _run_probe(_probe_links),
        "nftables": _run_probe(_probe_nftables),
        "ptrace": _run_probe(_probe_ptrace),
        "vdso": _run_probe(_probe_vdso),
        **_probe_shaping(),
    }
    sys.stdout.write(json.dumps(results) + "\n")
    sys.stdout.flush()
    return 0


def _run_probe(probe: Callable[[], str]) -> Result:
    """Run a probe, and return its description or its error as a result."""
    try:
        return {"ok": True, "detail": probe()}
    except (OSError, ValueError) as error:
        return {
            "ok": False,
            "detail": str(error.strerror if isinstance(error, OSError) and error.strerror else error),
        }


def _probe_links() -> str:
    """Create two network namespaces and the switch between them."""
    lab = Lab()
    try:
        locations = lab.add(2)
        return f"{len(locations)} nodes joined by a routed switch"
    finally:
        lab.close()


def _probe_nftables() -> str:
    """Create and delete an nftables table with a forward chain."""
    nftables = nft.Nft()
    try:
        nftables.commit([nft.table("probe"), nft.forward_chain("probe", "forward")])
        nftables.commit([nft.delete_table("probe")])
    finally:
        nftables.close()
    return "created a table with a forward chain"


def _probe_ptrace() -> str:
    """Attach to a process from its sibling, as the clock tracer does."""
    with _Target() as target:
        _in_child(lambda: _seize(target.pid))
    return "attached to a non-child process"


def _probe_vdso() -> str:
    """Patch the vDSO of a running process, as clock skew does."""
    if platform.machine() not in ARCHITECTURES:
        raise ValueError(
            f"clock skew needs {' or '.join(ARCHITECTURES)}, but this CPU is {platform.machine()}"
        )
    with _Target() as target:
        _in_child(lambda: _rewrite_vdso(target.pid))
    return "patched a running process"


def _probe_shaping() -> dict[str, Result]:
    """Probe netem, HTB and NFQUEUE, and report which will be used for traffic shaping."""
    support = shaping_support()
    mechanism_names = {NETEM: "netem with HTB", NFQUEUE: "Seatrial's userspace shaper on NFQUEUE"}
    chosen = mechanism_names.get(support.mechanism)
    queue_detail = {"native": "via nftables 'queue'", "target": "via the NFQUEUE target"}.get(
        support.queue, ""
    )
    return {
        "netem": _result(support.netem, "delay, jitter, loss, reordering"),
        "htb": _result(support.htb, "bandwidth limits, priority classes"),
        "nfqueue": _result(support.nfqueue, queue_detail),
        "shaping": {"ok": chosen is not None, "detail": f"uses {chosen}" if chosen else "not available"},
    }


def _result(unsupported_reason: str, detail: str) -> Result:
    return {"ok": not unsupported_reason, "detail": unsupported_reason or detail}


class _Target:
    """A child process that sleeps until the context exits."""

    def __enter__(self) -> _Target:
        self.pid = os.fork()
        if self.pid == 0:
            while True:
                signal.pause()
        return self

    def __exit__(self, *_: object) -> None:
        with suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        with suppress(ChildProcessError):  # pid 1 of the namespace may have reaped it
            os.waitpid(self.pid, 0)


def _in_child(work: Callable[[], None]) -> None:
    """Run ``work`` in a forked child process, and raise its failure in this process.

    The clock tracer is a separate process too, so this tests the permissions that it would have. A failed
    system call raises OSError with the child's errno. Any other failure is blamed on the vDSO patch, and
    raises ValueError.
    """
    pid = os.fork()
    if pid == 0:
        # The child reports through its exit code: an errno, or 255 for any other failure.
        code = 0
        try:
            work()
        except OSError as error:
            code = error.errno or 255
        except ValueError:
            code = 255
        os._exit(code)
    _, wait_status = os.waitpid(pid, 0)
    code = os.waitstatus_to_exitcode(wait_status)
    if 0 < code < 255:
        raise OSError(code, os.strerror(code))
    if code:  # 255, or negative if a signal killed the child
        raise ValueError("the vDSO could not be patched")


def _seize(pid: int) -> None:
    """Attach to a process with ptrace, wait until it stops, and detach."""
    _call_ptrace(PTRACE_SEIZE, pid)
    _call_ptrace(PTRACE_INTERRUPT, pid)
    os.waitpid(pid, WALL)
    _call_ptrace(PTRACE_DETACH, pid)


def _rewrite_vdso(pid: int) -> None:
    """Write the last byte of the stopped target's vDSO (padding) through /proc/PID/mem, and read it back."""
    _call_ptrace(PTRACE_SEIZE, pid)
    _call_ptrace(PTRACE_INTERRUPT, pid)
    os.waitpid(pid, WALL)
    with open(f"/proc/{pid}/maps") as maps:
        address_range = next((line.split()[0] for line in maps if line.rstrip().endswith("[vdso]")), None)
    if address_range is None:
        raise ValueError("no vDSO")
    _, _, end_hex = address_range.partition("-")  # START-END, where END is exclusive
    last_address = int(end_hex, 16) - 1
    memory_fd = os.open(f"/proc/{pid}/mem", os.O_RDWR)
    os.pwrite(memory_fd, b"\x5a", last_address)
    if os.pread(memory_fd, 1, last_address) != b"\x5a":
        raise ValueError("the vDSO write had no effect")
    _call_ptrace(PTRACE_DETACH, pid)


def _call_ptrace(request: int, pid: int) -> None:
    """Make a ptrace request that takes no address or data. Raises OSError."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]
    libc.ptrace.restype = ctypes.c_long
    if libc.ptrace(request, pid, None, None) == -1:
        error_number = ctypes.get_errno()
        raise OSError(error_number, os.strerror(error_number))


if __name__ == "__main__":
    boot(probe_all)
