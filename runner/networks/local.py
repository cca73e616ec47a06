"""The ``local`` driver: one network namespace per node, connected by a routed switch.

The driver starts the agent as a child process, sends it the node descriptions and waits for the readiness
checks. The agent makes all kernel changes, and everything it created is removed when its stdin closes.
"""

from __future__ import annotations

import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
from collections import ChainMap
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, ClassVar

import runner
from faults.agent.host import temp_folders
from faults.fault import ChoiceError, NodeInfo, Pool
from faults.fields import Targets
from faults.select import select
from runner import input_files
from runner.networks import command_variables, fingerprints, node_secrets, program_lookup, topology
from runner.networks.agents import state_directories
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import AgentLink, LinkError, OnEvent
from runner.networks.base import (
    IN_PARALLEL,
    Meanwhile,
    Missing,
    NetworkError,
    Report,
    describe_nodes,
    group_of,
    nothing,
)
from runner.networks.description import DEVNET_PORTS, Group, Network
from runner.networks.readiness import wait_ready
from runner.networks.setup_steps import SNAPSHOT_DIRECTORY, SetupRunner
from runner.networks.snapshot_sharing import SharedSnapshots

AGENT = state_directories.AGENT
EXIT_WITHIN_S = 10.0
HOST = "local"
MIN_DISK_BYTES, MAX_DISK_BYTES = 1 << 30, 8 << 40
"""The range of a volume's capacity. Only written data takes up space."""
COPY_WITHIN_S = 900.0
"""The timeout for copying data into or out of the volumes, and for the sync that ends an overlay."""


class LocalDriver:
    """A network of processes on this machine; see ``Driver`` for the contract."""

    lease_s: ClassVar[float] = 30.0
    """The lease for a hung runner. If the runner dies, EOF terminates everything immediately."""

    def __init__(self, network: Network, *, folder: str) -> None:
        self.network = network
        self.nodes: Sequence[NodeInfo] = describe_nodes(network)
        self.link: Fleet
        self._base = Path(folder)
        self._project = str(self._base.resolve()) if os.environ.get(IN_PARALLEL) else ""
        """Set if the nodes get private temporary folders."""
        self._run: Path
        self._while_waiting: Meanwhile = nothing
        self._on_event: OnEvent
        self._agent: subprocess.Popen[bytes] | None = None
        self._state: Path | None = None
        """The directory of undo records for changes that would outlive the agent."""
        self._setup_runner: SetupRunner
        self._snapshots: SharedSnapshots
        self._mounted: set[str] = set()
        """The nodes whose data folder is a volume or an overlay."""
        self._neighbours: Mapping[str, Sequence[str]] = {}

    def open(self, folder: Path, *, run: str, lease_s: float, on_event: OnEvent) -> None:
        """Start the agent, the namespaces and the links; no process of the network runs yet."""
        if missing := program_lookup.missing(self.network, self._base):
            raise Missing("; ".join(missing))
        self._run, self._on_event = folder.resolve(), on_event
        for subfolder in ("data", "logs"):
            (self._run / subfolder).mkdir(exist_ok=True)
        self._build_topology()
        log_path = self._run / "logs" / "agent.log"
        self._state = state_directories.lab_folder(run, folder)
        self._agent, read_fd, write_fd = _start_agent(self._state, self._run, self._project, log_path)
        # A fleet connects the runner to its agents. Here, one agent on this host has all nodes.
        self.link = Fleet(on_event)
        self.link.place({node.name: HOST for node in self.nodes})
        try:
            self.link.join(HOST, lambda callback: _connect(read_fd, write_fd, callback))
            descriptions = [self._described(node, argv=[]) for node in self.nodes]
            addresses = self.link.request("create", nodes=descriptions, within_s=60)["addresses"]
        except LinkError as error:
            text = _creation_failure(self._agent, log_path, error).removeprefix("seatrial: ")
            raise NetworkError(text).caused_by("not_created") from None
        self.nodes = tuple(replace(node, address=addresses[node.name]) for node in self.nodes)
        self._setup_runner = self._create_setup_runner()
        self._snapshots = SharedSnapshots(self.network, self._run, self.link, self._in_agents_mounts)

    def _create_setup_runner(self) -> SetupRunner:
        """Create the runner of the network's set-up steps, and a home folder for them if there are any."""
        home = self._run / ".home"  # for set-up commands that belong to no node
        if self.network.setup:
            home.mkdir(exist_ok=True)
        return SetupRunner(
            self.network,
            base=self._base,
            run=self._run,
            link=self.link,
            env={**_base_environment(), "HOME": str(home)},
            values=lambda: self._variables(early=True),
            choose=self._select,
            readable=self.readable_path,
        )

    def start(self, report: Report, meanwhile: Meanwhile = nothing) -> None:
        """Run the set-up steps, start the groups, then run the ``after: start`` steps.

        Each group starts once the previous group is ready.
        """
        self._while_waiting = meanwhile
        for group in self.network.groups:
            for name in group.members:
                (self._run / "data" / name).mkdir(exist_ok=True)
        try:
            self._prepare_data(report, meanwhile)
            self._start_spawner()
            self.link.request(
                "describe",
                nodes=[self._described(node, self._argv(node)) for node in self.nodes],
                within_s=60,
            )
            for group in self.network.groups:
                if not group.waits:  # a waiting group stays stopped until a ``start`` step
                    self._start_group(group, report)
            fingerprints.emit_programs(self._programs(), self._on_event)
            self._setup_runner.after_start(report, meanwhile)
        except (command_variables.UnknownVariable, ChoiceError) as error:
            raise NetworkError(str(error)) from None
        except LinkError as error:
            raise NetworkError(f"agent request failed: {error}") from None

    def _prepare_data(self, report: Report, meanwhile: Meanwhile) -> None:
        """Fill the data folders from snapshots and set-up steps, and then mount the nodes' volumes."""
        self._snapshots.share(self._base, report, meanwhile)
        self._mounted.update(self._snapshots.overlays)
        self._setup_runner.before_start(meanwhile)
        self._setup_runner.snapshot_data(report, meanwhile, but=self._snapshots.overlays)
        self._mounted.update(self.network.disks)
        for name in sorted(self._mounted):
            meanwhile()
            self.link.request("mount", node=name, within_s=COPY_WITHIN_S)

    def set_up_again(self, name: str) -> None:
        """Run the ``after: start`` steps that target this node."""
        try:
            self._setup_runner.rerun_for(name)
        except command_variables.UnknownVariable as error:
            raise NetworkError(str(error)) from None

    def close(self) -> list[str]:
        """Heal, terminate every process, and wait for the agent to exit."""
        leftovers: list[str] = []
        if self._agent is None:
            return leftovers
        within_s = COPY_WITHIN_S if self._mounted else EXIT_WITHIN_S
        with contextlib.suppress(LinkError):  # the agent's exit also cleans up, and is checked below
            leftovers += self.link.request("bye", within_s=within_s)["left"]
        self.link.close()
        try:
            self._agent.wait(within_s)
        except subprocess.TimeoutExpired:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._agent.pid, signal.SIGKILL)
            self._agent.wait()
            leftovers.append("the agent did not exit in time and had to be killed")
        self._agent = None
        for work in (self._run / SNAPSHOT_DIRECTORY).glob("*.work/work"):
            with contextlib.suppress(OSError):
                work.chmod(0o700)  # overlayfs leaves it unreadable, which would stop an upload of the run
        if self._state is not None:
            leftovers += [
                f"{text}: run 'seatrial heal' to retry the cleanup"
                for text in state_directories.heal_and_remove(self._state)
            ]
        return leftovers

    @property
    def agent_pid(self) -> int:
        """The PID of the agent, whose exit terminates the whole network."""
        if self._agent is None:
            raise NetworkError("the driver has no agent: call open() first")
        return self._agent.pid

    def data_of(self, name: str) -> Path:
        """Return a node's data directory."""
        return self._run / "data" / name

    def readable_path(self, path: Path) -> Path:
        """Return the path at which the runner can read a node's file. Raises OSError.

        Volumes, overlays and the private temporary folders are mounted only in the mount namespace of the
        agent's PID 1, its only child.
        """
        is_mounted = any(path.is_relative_to(self.data_of(node)) for node in self._mounted)
        is_private = is_mounted or (self._project and temp_folders.is_private(path, self._project))
        return self._in_agents_mounts(path) if is_private else path

    def _in_agents_mounts(self, path: Path) -> Path:
        if self._agent is None:
            return path
        pid = self._agent.pid
        child_pids = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        return Path(f"/proc/{child_pids[0]}/root{path}") if child_pids else path

    def has_limited_overlay(self, name: str) -> bool:
        """Return whether a node's data folder is an overlay that cannot rename the snapshot's folders."""
        return name in self._mounted and name in self._snapshots.limited

    def saved(self, name: str) -> Mapping[str, str]:
        """Return the values that set-up steps stored for a node with ``save``, and ``$run``."""
        return self._setup_runner.saved(name)

    def log_of(self, name: str) -> Path:
        """Return the file that receives a node's stdout and stderr."""
        return self._run / "logs" / f"{name}.log"

    # -- node descriptions

    def _build_topology(self) -> None:
        """Choose each node's neighbours, and record the edges in the run directory."""
        if self.network.topology is None:
            return
        try:
            self._neighbours = topology.neighbours(self.network.topology, self.nodes, self.network.seed)
            (self._run / "topology.txt").write_text(topology.edge_list(self._neighbours))
        except (ChoiceError, OSError) as error:
            raise NetworkError(f"topology: {error}") from None

    def _select(self, targets: Targets) -> Sequence[str]:
        return select(targets, Pool(tuple(self.nodes), random.Random(0)))

    def _variables(self, *, early: bool = False) -> dict[str, Mapping[str, str]]:
        """Return the variables that commands can use, as node name → variable → value.

        They are the node's own values (such as ``$name``), its group's ``lists``, and its neighbours in the
        topology. Pass ``early`` during set-up: lists and neighbours that refer to a value that set-up has not
        saved yet are then left out, instead of raising UnknownVariable.
        """
        group_by_node = {
            name: node_group for node_group in self.network.groups for name in node_group.members
        }
        run = str(self._run)
        all_nodes = {
            node.name: command_variables.node_variables(
                node,
                run=run,
                data=str(self.data_of(node.name)),
                ports=group_by_node[node.name].ports,
                saved=self._setup_runner.saved(node.name),
            )
            for node in self.nodes
        }
        self._add_shared_lists(all_nodes, early=early)
        self._add_neighbours(all_nodes, early=early)
        return self._with_node_lists(all_nodes)

    def _add_shared_lists(self, all_nodes: dict[str, dict[str, str]], *, early: bool) -> None:
        """Expand each group's ``lists``, and add them to its members' variables in ``all_nodes``.

        Raises UnknownVariable, except during set-up (``early``), when that group's lists are left out.
        """
        for group in self.network.groups:
            try:
                lists = command_variables.expand_lists(group, all_nodes, self._select)
            except command_variables.UnknownVariable:
                if not early:
                    raise
                lists = {}
            for name in group.members:
                all_nodes[name] |= lists

    def _add_neighbours(self, all_nodes: dict[str, dict[str, str]], *, early: bool) -> None:
        """Add the list of each node's neighbours in the topology, if any, to its variables in ``all_nodes``.

        Raises UnknownVariable, except during set-up (``early``), when the neighbours are left out.
        """
        if self.network.topology is None:
            return
        item_template = self.network.topology.each
        try:
            neighbours = command_variables.expand_neighbours(item_template, self._neighbours, all_nodes)
            for name, text in neighbours.items():
                all_nodes[name][topology.VARIABLE] = text
        except command_variables.UnknownVariable:
            if not early:
                raise

    def _with_node_lists(self, all_nodes: dict[str, dict[str, str]]) -> dict[str, Mapping[str, str]]:
        """Return each node's variables, plus those of its group's ``lists`` that differ by node.

        Such a list is a variable that joins a value of several nodes, such as their addresses. Expanding it
        for every node in advance would take quadratic time, so ``NodeLists`` expands it only when it is
        looked up.
        """
        variables: dict[str, Mapping[str, str]] = dict(all_nodes)
        for group in self.network.groups:
            if not any(map(command_variables.differs_by_node, group.lists.values())):
                continue
            for name in group.members:
                node_lists: Any = command_variables.NodeLists(group, name, all_nodes, self._select)
                variables[name] = ChainMap(node_lists, all_nodes[name])
        return variables

    def _argv(self, node: NodeInfo) -> list[str]:
        """Return a node's command, with its variables expanded."""
        group = group_of(self.network, node.name)
        all_nodes = self._variables()
        return [self._expand(argument, node, all_nodes) for argument in group.run]

    def _expand(self, argument: str, node: NodeInfo, all_nodes: Mapping[str, Mapping[str, str]]) -> str:
        substitute = partial(command_variables.substitute, values=all_nodes[node.name], others=all_nodes)
        return node_secrets.expand(argument, substitute, self._base)

    def _described(self, node: NodeInfo, argv: Sequence[str]) -> dict[str, Any]:
        """Describe a node for the agent. ``argv`` is its command, or empty while it is not yet known.

        A node is described first to create its namespace, when it has neither an address nor a command. The
        fields that need those stay empty until it is described again, after set-up.
        """
        group = group_of(self.network, node.name)
        is_devnet = group.use == "devnet"
        # Variables can be expanded only once the agent has assigned the nodes' addresses.
        env = self._expanded_env(node, group) if node.address else {}
        return {
            "name": node.name,
            "run": list(argv),
            "env": {**_base_environment(), "HOME": str(self.data_of(node.name)), **env},
            "cwd": str(self._base.resolve()),
            "log": str(self.log_of(node.name)),
            "data": str(self.data_of(node.name)),
            "restarts": group.restarts,
            "stop_s": group.stop_s(),
            "stop_signal": group.stop_signal,
            "ports": dict(group.known_ports),
            "spawner": "devnet" if is_devnet else None,
            "files": self._expanded_files(node, group) if argv else {},
            "config": self._devnet_config(node, group) if is_devnet and node.address else {},
            "disk": self._disk_spec(node.name),
            "intercept": node.name in self.network.intercepted,
            # The snapshot of the data directory after set-up, which a wipe restores.
            "kept": self._setup_runner.kept.get(node.name) if argv else None,
            "version": group.version,
            "versions": self._version_overrides(node, group)
            if node.address
            else {version: {} for version in group.versions},
        }

    def _expanded_env(self, node: NodeInfo, group: Group) -> dict[str, str]:
        """Return the group's environment variables, with the node's values substituted into them."""
        all_nodes = self._variables()
        return {variable: self._expand(value, node, all_nodes) for variable, value in group.env.items()}

    def _disk_spec(self, name: str) -> dict[str, Any] | None:
        """Describe the node's dedicated file system; None unless a disk fault targets the node."""
        slow = self.network.disks.get(name)  # whether a fault slows the node's I/O
        if slow is None:
            return None
        # ext4 keeps a part for itself, and the host's disk must be the first to fill. A tmpfs takes memory.
        size = shutil.disk_usage(self._run).free * 9 // 8
        limit = MAX_DISK_BYTES if slow else os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // 2
        return {"bytes": max(MIN_DISK_BYTES, min(size, limit) >> 20 << 20), "slow": slow}

    def _version_overrides(self, node: NodeInfo, group: Group) -> dict[str, dict[str, Any]]:
        """Return the overrides for each alternative version of a node's program."""
        all_nodes = self._variables() if group.versions else {}
        versions: dict[str, dict[str, Any]] = {}
        for name, version in group.versions.items():
            versions[name] = {
                "run": [self._expand(argument, node, all_nodes) for argument in version.run],
                "env": {
                    variable: self._expand(value, node, all_nodes) for variable, value in version.env.items()
                },
            }
            if group.use == "devnet":
                bugs = {} if version.bugs is None else {"bugs": list(version.bugs)}
                versions[name]["config"] = {"version": name, **bugs}
        return versions

    def _programs(self) -> list[fingerprints.NodeProgram]:
        named = [
            replace(one, file=one.file and str(self.readable_path(Path(one.file))))
            for one in self._named_programs()
        ]
        wrapped = {program.group for program in named if fingerprints.may_be_wrapper(program)}
        # Without a readiness check, a wrapper may not have started the node yet.
        groups = [group for group in self.network.groups if group.name in wrapped and group.ready]
        nodes = {name: group.name for group in groups for name in group.members}
        running = fingerprints.of_agents(self.link.request, nodes) if nodes else ()
        # A script that was written for this run differs from run to run.
        shared = (one for one in running if not Path(one.name).is_relative_to(self._run))
        return [*named, *fingerprints.behind_wrappers(named, shared)]

    def _named_programs(self) -> Iterator[fingerprints.NodeProgram]:
        """Yield every version of each group's program. Call after set-up, which may build them."""
        for group in self.network.groups:
            if group.use is not None:  # a built-in network, which Seatrial's version identifies
                yield fingerprints.NodeProgram(group.name, f"{group.use} of Seatrial {runner.__version__}")
                continue
            # The first member stands for the group. ``run`` is its command, and ``versions`` has the command
            # and the extra environment of each alternative version.
            node = next(member for member in self.nodes if member.name == group.members[0])
            spec = self._described(node, self._argv(node))
            folder = spec["cwd"]
            yield from fingerprints.of_command(
                group.name, spec["run"], folder=folder, path=spec["env"]["PATH"]
            )
            for name, version in spec["versions"].items():
                env = {**spec["env"], **version["env"]}
                yield from fingerprints.of_command(
                    group.name, version["run"], folder=folder, path=env["PATH"], version=name
                )

    def _expanded_files(self, node: NodeInfo, group: Group) -> dict[str, str]:
        """Return the contents of the group's ``files`` with the node's variables expanded."""
        all_nodes = self._variables() if group.files else {}
        files = {}
        for name, source in group.files.items():
            path = self._base / command_variables.substitute(source, all_nodes[node.name], all_nodes)
            try:
                text = input_files.read_text(self.readable_path(path))
            except OSError as error:
                raise NetworkError(
                    f"{node.name}: 'files' names {path}, which cannot be read: {error.strerror}"
                ) from None
            files[name] = command_variables.substitute(text, all_nodes[node.name], all_nodes)
        return files

    def _devnet_config(self, node: NodeInfo, group: Group) -> dict[str, Any]:
        """Return the configuration of a node of the built-in network."""
        devnet_nodes = [other for other in self.nodes if group_of(self.network, other.name).use == "devnet"]
        peers = self._devnet_peers(node, devnet_nodes)
        layer_duration = group.options.get("layer")  # the block interval
        return {
            "name": node.name,
            "index": node.index,
            "address": node.address,
            "port": DEVNET_PORTS["p2p"],
            "status_port": DEVNET_PORTS["status"],
            "peers": {other.name: other.address for other in peers if other.name != node.name},
            "nodes": {
                n.name: {"address": n.address, "stake": 1 if n.helper else n.stake} for n in devnet_nodes
            },
            "genesis": self.link.hello["wall_ns"] / 1e9,  # when the agent greeted the runner, as Unix time
            "layer": layer_duration.seconds() if layer_duration is not None else 1.0,
            "version": group.version,
            "bugs": list(group.bugs),
            "bugs_path": str((self._base / group.bugs_path).resolve()) if group.bugs_path else None,
            "data": str(self.data_of(node.name)),
        }

    def _devnet_peers(self, node: NodeInfo, devnet_nodes: list[NodeInfo]) -> list[NodeInfo]:
        """Return those of the built-in network's nodes that ``node`` connects to, possibly including itself.

        They are its neighbours in the topology. Without a topology, they are the members of the first group
        that uses the built-in network.
        """
        if node.name in self._neighbours:
            return [other for other in devnet_nodes if other.name in self._neighbours[node.name]]
        if len(self.network.groups) <= 1:
            return devnet_nodes
        boot_group = group_of(self.network, devnet_nodes[0].name)
        return [other for other in devnet_nodes if other.name in boot_group.members]

    @property
    def genesis_at(self) -> float | None:
        """The start of the devnet's first layer on the runner's monotonic clock; None otherwise."""
        return self.link.hello["now"] if any(group.use == "devnet" for group in self.network.groups) else None

    # -- startup

    def _start_spawner(self) -> None:
        """Start the process that spawns the built-in network's nodes, if there are any."""
        if not any(group.use == "devnet" for group in self.network.groups):
            return
        self.link.request(
            "spawner",
            name="devnet",
            argv=[sys.executable, "-s", "-m", "runner.devnet.spawner"],
            env={**_base_environment(), "PYTHONPATH": str(Path(runner.__file__).resolve().parents[1])},
            cwd="/",
            log=str(self._run / "logs" / "spawner.log"),
        )

    def _start_group(self, group: Group, report: Report) -> None:
        """Start a group's nodes, and wait until they are ready. Raises NetworkError."""
        count = len(group.members)
        report(f"starting {group.name}: {count} node{'s' if count > 1 else ''}")
        reply = self.link.request("start", nodes=list(group.members), within_s=60)
        errors = reply.get("errors", {})
        for name in group.members:
            if name in errors:
                raise NetworkError(f"{name} could not be started: {errors[name]}")
        wait_ready(self, group, self._while_waiting, self._base, self._snapshots.copy_up_s(group.members))


def _start_agent(
    state_folder: Path | None, run: Path, project: str, log_path: Path
) -> tuple[subprocess.Popen[bytes], int, int]:
    """Start the agent; return its process, a descriptor to read from it, and a descriptor to write to it.

    The agent keeps its undo records in ``state_folder``, and its stderr goes to ``log_path``.
    """
    state_args = [] if state_folder is None else ["--state", str(state_folder)]
    agent_stdin, write_fd = os.pipe()
    read_fd, agent_stdout = os.pipe()
    folder_args = ["--within", str(run), *(["--project", project] if project else [])]
    with log_path.open("wb") as log:
        # -E and -s make Python ignore the user's PYTHON* variables and site-packages.
        agent = subprocess.Popen(
            [sys.executable, "-E", "-s", str(AGENT), *state_args, *folder_args],
            stdin=agent_stdin,
            stdout=agent_stdout,
            stderr=log,
            start_new_session=True,
            cwd="/",
        )
    os.close(agent_stdin)
    os.close(agent_stdout)
    return agent, read_fd, write_fd


def _connect(read_fd: int, write_fd: int, on_event: OnEvent) -> AgentLink:
    """Open a link to the agent over its pipes. If the handshake fails, close the link and raise LinkError."""
    link = AgentLink(read_fd, write_fd, on_event)
    try:
        link.handshake()
    except LinkError:
        link.close()
        raise
    return link


def _creation_failure(agent: subprocess.Popen[bytes], log_path: Path, error: LinkError) -> str:
    """Return why the agent could not create the network: its last log line, or else the link's error."""
    # Give a failing agent time to exit, so that its last log line has the cause.
    with contextlib.suppress(subprocess.TimeoutExpired):
        agent.wait(2)
    log_lines = log_path.read_text(errors="replace").strip().splitlines()
    return log_lines[-1] if log_lines else f"cannot create the local network: {error}"


def _base_environment() -> dict[str, str]:
    """Return the nodes' base environment: PATH, locale and time zone, but no user data."""
    inherited = {
        variable: os.environ[variable] for variable in ("LANG", "LC_ALL", "TZ") if variable in os.environ
    }
    return inherited | {"PATH": program_lookup.path(), "HOME": "/nonexistent"}
