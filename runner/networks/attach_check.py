"""The ``seatrial doctor`` check for the ``attach`` driver, using a real agent as a run does."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Protocol

from runner.networks.base import Driver, NetworkError
from runner.networks.capability import Capability
from runner.networks.description import Group, Network

REMEDY = "run as root: changing the namespaces of existing nodes requires CAP_SYS_ADMIN and CAP_NET_ADMIN"


class _DriverWithState(Driver, Protocol):
    """A driver whose agent has a state directory on this machine."""

    state: Path | None


def check_attach(driver_class: Callable[..., _DriverWithState]) -> Capability:
    """Start a local agent, attach it to a temporary process, and clean up."""
    ok, detail, remedy = _attach_to_temporary_process(driver_class)
    return Capability("attaching to existing nodes", ok=ok, needed=False, detail=detail, remedy=remedy)


def _attach_to_temporary_process(driver_class: Callable[..., _DriverWithState]) -> tuple[bool, str, str]:
    """Attach an agent to a temporary ``cat`` process; return (success, detail, remedy)."""
    with (
        tempfile.TemporaryDirectory(prefix="seatrial-doctor-") as folder,
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process,
    ):
        pidfile = Path(folder) / "pid"
        pidfile.write_text(str(process.pid))  # the runner itself cannot be a node
        group = Group(name="n1", members=("n1",), find={"pidfile": str(pidfile)})
        network = Network(driver="attach", groups=(group,))
        driver = driver_class(network, folder=folder)
        try:
            driver.open(Path(folder), run="doctor", lease_s=5.0, on_event=lambda event: None)
            (capabilities,) = driver.link.capabilities.values()
        except NetworkError as error:
            return False, str(error), REMEDY
        finally:
            leftovers = driver.close()
            if not leftovers and driver.state is not None:
                shutil.rmtree(driver.state, ignore_errors=True)
    if leftovers:
        return False, "; ".join(leftovers), "run 'seatrial heal' to retry the cleanup"
    return True, f"the agent responds and can locate processes; {_describe_capabilities(capabilities)}", ""


def _describe_capabilities(capabilities: Mapping[str, Any]) -> str:
    """List an agent's available capabilities, and its unavailable ones if there are any."""
    available = sorted(name for name, value in capabilities.items() if value is True)
    missing = sorted(name for name, value in capabilities.items() if value is False)
    unavailable_text = f"; unavailable: {', '.join(missing)}" if missing else ""
    return f"available: {', '.join(available) or 'none'}{unavailable_text}"
