"""Conformance bench for the ``ssh`` driver: the ``AttachBench`` network on two hosts with a real sshd."""

from __future__ import annotations

import shutil
from contextlib import ExitStack, closing
from dataclasses import replace
from typing import Any

import pytest

from runner.networks.base import Driver
from runner.networks.description import Network
from runner.networks.ssh import SshDriver
from tests import cloud
from tests.conformance import packet_probes
from tests.conformance.attach_bench import AttachBench
from tests.conformance.cuttable_pipes import Cuttable
from tests.conformance.docker_bench import DockerBench, start
from tests.external_network import ExternalNetwork, of_process
from tests.sshd import Hosts

NAMES = ("east", "west")


class SshBench(AttachBench):
    """Five nodes, dealt to the hosts in turn."""

    shell = "/bin/sh"
    server = ""
    """More of the servers' configuration."""

    def __init__(self) -> None:
        if not self.shell:
            pytest.skip(f"{type(self).__name__.lower()} is missing")
        super().__init__()
        try:
            self.hosts = Hosts(self.made_by_hand, NAMES, shell=self.shell, more=self.server)
        except BaseException:
            super().close()
            raise
        (group,) = self._network.groups
        dealt = tuple(NAMES[i % len(NAMES)] for i in range(len(self.names)))
        inventory = [{"name": name, "address": self.hosts.addresses[name]} for name in NAMES]
        place = {"inventory": inventory, "ssh_config": str(self.hosts.config)}
        self._network = Network("ssh", (replace(group, hosts=dealt),), place=place)

    def driver(self) -> Driver:
        """A new ssh driver, whose pipes can be cut."""
        return _OverSsh(self, self._network)

    def close(self) -> None:
        """Remove the hosts and the network."""
        self.hosts.close()
        super().close()


class Greeted(SshBench):
    """Every login prints a banner without a trailing newline."""

    server = """ForceCommand printf 'Welcome.\\nAll is logged. '; eval "$SSH_ORIGINAL_COMMAND"\n"""


class Strict(SshBench):
    """Servers that let in one at a time."""

    server = "MaxSessions 1\nMaxStartups 1\n"


class Csh(SshBench):
    """Every user's login shell is the C shell."""

    shell = shutil.which("csh") or shutil.which("tcsh") or ""


class Behind(SshBench):
    """One host is reached through the other as a jump host."""

    def __init__(self) -> None:
        super().__init__()
        east, west = (self.hosts.addresses[name] for name in NAMES)
        jump = f"Host {west}\n    ProxyJump {east}\n    ProxyUseFdpass no\n"
        self.hosts.config.write_text(jump + self.hosts.config.read_text())


class CloudBench(AttachBench):
    """Five hosts behind 1:1 NAT and a firewall, each with a plain process, probed by public address."""

    def __init__(self) -> None:
        super().__init__()
        made, (group,) = self.made_by_hand, self._network.groups
        with ExitStack() as stack:
            stack.callback(made.close)
            self.hosts = stack.enter_context(closing(Hosts(made, self.names)))
            cloud.route_through_nat(made)
            cloud.add_firewall(made, group.ports.values(), [packet_probes.PORT])
            self._stack = stack.pop_all()
        group = replace(
            group,
            find={"pidfile": f"{made.folder}/$name.pid"},
            hosts=self.names,
            ports={**group.ports, "datagrams": packet_probes.PORT},
            run=(*group.run, made.mark),
        )
        place = {"inventory": cloud.public_inventory(self.hosts), "ssh_config": str(self.hosts.config)}
        self._network = Network("ssh", (group,), place=place)

    def driver(self) -> Driver:
        """A new ssh driver, whose pipes can be cut."""
        return _OverSsh(self, self._network)

    def _spots(self) -> dict[str, packet_probes.Spot]:
        return {n: replace(spot, public=cloud.public_address(n)) for n, spot in super()._spots().items()}

    def _pids(self, node: str) -> list[int]:
        """Return the node's processes, without sshd and the agent, which share its namespace."""
        mark = self.made_by_hand.mark
        marked = packet_probes.marked(mark)
        return [pid for pid in super()._pids(node) if mark in marked.get(pid, ())]

    def footprint(self) -> Any:
        """Return the network state of every host, and the state of the nodes' processes."""
        processes = {node: [of_process(pid) for pid in self._pids(node)] for node in self.names}
        return {**super().footprint(), "processes": processes}

    def close(self) -> None:
        """Remove the hosts and the network."""
        self._stack.close()


class _OverSsh(Cuttable, SshDriver):
    """The driver itself."""


class Containers(DockerBench):
    """Containers on one host, discovered by name.

    The host's logins get DOCKER_HOST from the sshd configuration.
    """

    def __init__(self) -> None:
        super().__init__()
        self._beside = ExternalNetwork(1)
        try:
            self._beside.__enter__()
            config = f"SetEnv DOCKER_HOST={self._engine.host}\n"
            self.hosts = Hosts(self._beside, NAMES[:1], more=config)
        except BaseException:
            self._beside.close()
            raise
        (group,) = self._network.groups
        find, hosts = {"container": f"{self._project}-$name"}, NAMES[:1] * len(self.names)
        inventory = [{"name": NAMES[0], "address": self.hosts.addresses[NAMES[0]]}]
        place = {"inventory": inventory, "ssh_config": str(self.hosts.config)}
        self._network = Network("ssh", (replace(group, find=find, hosts=hosts),), place=place)

    def driver(self) -> Driver:
        """A new ssh driver, whose pipes can be cut."""
        return _OverSsh(self, self._network)

    def container(self, node: str) -> str:
        """The name of a node's container."""
        return f"{self._project}-{node}"

    def docker(self, *words: str) -> str:
        """Run a command against the host's Docker engine and return its output."""
        return self._engine.docker(*words)

    def pids(self, node: str) -> list[int]:
        """Return the container's main PID, if it runs."""
        return self._pids(node)

    def renew(self, node: str) -> None:
        """Replace the container by a new one with the same name."""
        self.docker("rm", "--force", self.container(node))
        start(self._project, node)

    def close(self) -> None:
        """Remove the host. The containers are kept for the next test."""
        self.hosts.close()
        self._beside.close()
