"""Checks this machine's capabilities for local trials, and gives a remedy for each missing one."""

from __future__ import annotations

import json
import os
import platform
import subprocess
import sys
from collections.abc import Mapping, Sized
from contextlib import suppress
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Any

import runner
from faults.agent.clock.supported_architectures import ARCHITECTURES
from faults.agent.conditions.limits.cgroups import Owner, works
from faults.agent.kernel.cgroup_hierarchies import CPU, IO, MEMORY
from runner.networks import drivers
from runner.networks.capability import Capability

PROBES_WITHIN_S = 30.0


def check_machine() -> list[Capability]:
    """Check this machine's capabilities, starting with those that local trials require."""
    return [_check_python(), *_kernel_capabilities(*run_probes()), _agent(), *_check_optional()]


def _check_python() -> Capability:
    return Capability("Python", ok=True, needed=True, detail=platform.python_version())


def run_probes() -> tuple[Mapping[str, Any], str]:
    """Run ``kernel_probes`` in a subprocess; return its results, and its error if it produced none."""
    argv = [sys.executable, "-m", "runner.engine.diagnostics.kernel_probes"]

    root = str(Path(runner.__file__).resolve().parent.parent)
    env = {**os.environ, "PYTHONPATH": os.pathsep.join([root, *filter(None, [os.environ.get("PYTHONPATH")])])}
    read_fd, write_fd = os.pipe()  # the probes exit on EOF, even if this process is killed
    try:
        completed = subprocess.run(
            argv, stdin=read_fd, capture_output=True, text=True, timeout=PROBES_WITHIN_S, env=env, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        return {}, f"the kernel probes did not finish: {error}"
    finally:
        os.close(read_fd)
        os.close(write_fd)
    with suppress(ValueError):
        return json.loads(completed.stdout), ""
    stderr = completed.stderr.strip().splitlines()
    if stderr:
        return {}, stderr[-1].removeprefix("seatrial: ")
    return {}, f"the kernel probes exited with code {completed.returncode}"


def _kernel_capabilities(results: Mapping[str, Any], probe_error: str) -> list[Capability]:
    """Convert probe results to capabilities; report only namespaces if those were refused."""
    if probe_error or "namespaces" not in results:
        return [
            Capability("namespaces", ok=False, needed=True, detail="cannot be created", remedy=probe_error)
        ]
    # Each row: probe key, displayed name, whether local trials need it, and remedy.
    rows = (
        ("namespaces", "user, network, process and mount namespaces", True, ""),
        ("links", "virtual links and addresses", True, _module_remedy("veth")),
        ("nftables", "nftables (network partitions)", True, _module_remedy("nf_tables")),
        ("ptrace", "ptrace (clock skew)", True, _ptrace_remedy()),
        ("vdso", "vDSO patching (clock skew)", True, _vdso_remedy()),
        ("shaping", "traffic shaping", False, "see netem and NFQUEUE below: one of them is needed"),
        ("netem", "netem", False, _module_remedy("sch_netem", "linux-modules-extra")),
        ("htb", "htb", False, _module_remedy("sch_htb", "linux-modules-extra")),
        ("nfqueue", "NFQUEUE", False, _module_remedy("nfnetlink_queue and xt_NFQUEUE")),
    )
    capabilities = []
    for key, name, needed, remedy in rows:
        result = results.get(key, {"ok": False, "detail": "not checked"})
        ok = bool(result["ok"])
        capabilities.append(Capability(name, ok, needed, str(result["detail"]), "" if ok else remedy))
    return capabilities


def _agent() -> Capability:
    """Start a real agent, create two nodes and shut it down, as a trial would."""
    name = "the agent, end to end"
    try:
        from runner.networks.agents.link import AgentLink, LinkError
        from runner.networks.local import AGENT
    except ImportError as error:
        return Capability(
            name, ok=False, needed=True, detail=f"cannot be loaded: {error}", remedy="reinstall Seatrial"
        )
    child, from_agent, to_agent = _start_agent(str(AGENT))
    link = AgentLink(from_agent, to_agent, lambda event: None)
    try:
        hello = link.handshake(within_s=10)
        created = link.request("create", nodes=[_dummy_node("a"), _dummy_node("b")], within_s=10)
        detail = _describe_agent(hello, created["addresses"])
        return Capability(name, ok=True, needed=True, detail=detail)
    except (LinkError, KeyError, TypeError) as error:
        link.close()
        stderr = _wait_for_exit(child)
        return Capability(
            name, ok=False, needed=True, detail=stderr or str(error), remedy="see what is missing above"
        )
    finally:
        link.close()
        _wait_for_exit(child)


def _start_agent(script: str) -> tuple[subprocess.Popen[bytes], int, int]:
    """Start an agent; return its process, and the file descriptors for reading from it and writing to it."""
    agent_stdin, to_agent = os.pipe()
    from_agent, agent_stdout = os.pipe()
    try:
        child = subprocess.Popen(
            [sys.executable, "-E", "-s", script],
            stdin=agent_stdin,
            stdout=agent_stdout,
            stderr=subprocess.PIPE,
            start_new_session=True,
            cwd="/",
        )
    finally:
        os.close(agent_stdin)
        os.close(agent_stdout)
    return child, from_agent, to_agent


def _describe_agent(hello: Mapping[str, Any], addresses: Sized) -> str:
    """Describe a working agent by the capabilities in its handshake and the addresses of its new nodes."""
    capabilities = hello.get("capabilities") or {}
    supported = sorted(name for name, value in capabilities.items() if value is True)
    detail = f"responded and created {len(addresses)} nodes"
    return f"{detail}; capabilities: {', '.join(supported)}" if supported else detail


def _dummy_node(name: str) -> dict[str, Any]:
    """Return the agent's description of a node that runs nothing."""
    return {
        "name": name,
        "run": ["true"],
        "env": {},
        "cwd": "/",
        "log": os.devnull,
        "restarts": "never",
        "data": "/",
        "spawner": None,
        "config": {},
    }


def _wait_for_exit(child: subprocess.Popen[bytes]) -> str:
    """Wait for an agent whose stdin was closed; return the last line of its stderr."""
    try:
        _, stderr = child.communicate(timeout=5)
    except subprocess.TimeoutExpired:
        child.kill()
        _, stderr = child.communicate()
    except ValueError:  # communicate() was already called
        return ""
    lines = stderr.decode(errors="replace").strip().splitlines()
    return lines[-1].removeprefix("seatrial: ") if lines else ""


def _check_optional() -> list[Capability]:
    """Check the capabilities that only some faults and drivers need."""

    is_root = os.geteuid() == 0
    return [
        Capability(
            "root",
            ok=is_root,
            needed=False,
            detail="yes" if is_root else "no",
            remedy="not needed for local trials",
        ),
        _check_cgroups(),
        *drivers.installed(),
        _check_chaostoolkit(),
    ]


def _check_chaostoolkit() -> Capability:
    """Check whether Chaos Toolkit is installed."""
    name, remedy = (
        "Chaos Toolkit",
        "only 'activity' and 'probe' need it: pip install chaostoolkit-lib",
    )
    try:
        return Capability(
            name, ok=True, needed=False, detail=f"chaostoolkit-lib {version('chaostoolkit-lib')}", remedy=""
        )
    except PackageNotFoundError:
        return Capability(
            name, ok=False, needed=False, detail="chaostoolkit-lib is not installed", remedy=remedy
        )


def _check_cgroups() -> Capability:
    """Check the CPU, memory and I/O cgroup controllers with a real process."""
    remedy = "resource limits need root or a delegated cgroup: systemd-run --user --scope -p Delegate=yes"
    labels = {CPU: "CPU", MEMORY: "memory", IO: "disk I/O"}
    Owner.claim()  # record this process as the owner of the cgroups that the check creates
    # ``works`` tries a controller. It returns None on success, and otherwise the error message.
    errors = {controller: works(controller) for controller in labels}
    working = [labels[controller] for controller, error in errors.items() if error is None]
    problems = [f"{labels[controller]}: {error}" for controller, error in errors.items() if error is not None]
    clauses = [f"can limit {', '.join(working)}"] if working else []
    clauses += [f"cannot limit {text}" for text in problems]
    detail = "; ".join(clauses)
    return Capability("cgroups", ok=not problems, needed=False, detail=detail, remedy=remedy)


def _module_remedy(module: str, package: str = "") -> str:
    package_note = f" (on Debian and Ubuntu in the package {package})" if package else ""
    return f"as root: modprobe {module.split()[0]}, or a kernel built with {module}{package_note}"


def _ptrace_remedy() -> str:
    """Return how to allow ptrace, depending on whether Yama restricts it."""
    with suppress(OSError):
        scope = Path("/proc/sys/kernel/yama/ptrace_scope").read_text().strip()
        if scope in ("1", "2", "3"):
            value = "0" if scope != "3" else "0 and reboot"  # a running kernel cannot leave scope 3
            return f"kernel.yama.ptrace_scope is {scope}; as root: sysctl kernel.yama.ptrace_scope={value}"
    return (
        "clock skew needs ptrace; in a container, use --cap-add SYS_PTRACE --security-opt seccomp=unconfined"
    )


def _vdso_remedy() -> str:
    """Return the advice for a machine on which clock skew cannot patch the vDSO."""
    if platform.machine() not in ARCHITECTURES:
        return f"clock skew needs an {' or '.join(ARCHITECTURES)} CPU; all other faults work"
    return "clock skew needs ptrace to patch the vDSO: see the ptrace check above"
