"""Set-up steps of a local network: commands and copies before startup or once nodes are ready.

This module runs the steps in order and stores their output. The driver decides when to run them.
"""

from __future__ import annotations

import shutil
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import wait
from functools import partial
from pathlib import Path
from typing import Any

from faults.agent.disks.data_folder import copy, copy_file
from faults.fields import Targets, has_selector
from runner import daemon_threads
from runner.networks import command_variables, node_secrets
from runner.networks.agents.fleet import Fleet
from runner.networks.agents.link import LinkError
from runner.networks.base import Meanwhile, NetworkError, Report, nothing
from runner.networks.description import Network, Setup
from runner.redaction import names, redact, register

COMMAND_TIMEOUT_S = 120.0
"""The default command timeout."""
RETRY_INTERVAL_S = 0.25
"""The retry interval for a failed command whose step has ``within``."""
PAUSE_S = 0.05
TAIL_BYTES = 1 << 16
SNAPSHOT_DIRECTORY = ".set-up"
"""The subdirectory of the run directory that holds snapshots of the initial data directories."""

Values = Mapping[str, Mapping[str, str]]


class SetupRunner:
    """The set-up steps of one network.

    ``values`` returns every node's current command variables. ``choose`` resolves target fields to node
    names.
    """

    def __init__(
        self,
        network: Network,
        *,
        base: Path,
        run: Path,
        link: Fleet,
        env: Mapping[str, str],
        values: Callable[[], Values],
        choose: Callable[[Targets], Sequence[str]],
        readable: Callable[[Path], Path] = Path,
    ) -> None:
        """Prepare the steps, whose commands the agent behind ``link`` runs in the folder ``base``.

        ``run`` is the run directory. ``values`` returns every node's current command variables, and
        ``choose`` resolves a step's target fields to node names. ``readable`` translates a path that the
        nodes see into one that the runner can use.
        """
        self._network, self._base, self._run_folder, self._link, self._env = network, base, run, link, env
        self._values, self._choose, self._readable = values, choose, readable
        self._late_nodes = {name for group in network.groups if group.waits for name in group.members}
        self._variables_by_node: dict[str, dict[str, str]] = {
            name: {} for group in network.groups for name in group.members
        }
        self._shared_variables: dict[str, str] = {}
        self.kept: dict[str, str] = {}
        """Node → the snapshot of its data directory before the first start, restored after a wipe."""

    def saved(self, node: str) -> dict[str, str]:
        """Return the variables stored by ``save`` that a node's commands can use, and ``$run``."""
        return {"run": str(self._run_folder), **self._shared_variables, **self._variables_by_node[node]}

    def before_start(self, meanwhile: Meanwhile) -> None:
        """Run the steps that precede the first start. Raises NetworkError, LinkError, UnknownVariable."""
        for step in self._network.setup:
            if step.after is None:
                self._run_step(step, self._targets(step), meanwhile)

    def snapshot_data(self, report: Report, meanwhile: Meanwhile, *, but: Collection[str] = ()) -> None:
        """Copy each node's data directory after set-up, so that a wipe can restore it.

        Running set-up again instead could generate different keys. ``kept`` records each copy's path.
        """
        data, snapshots = self._run_folder / "data", self._run_folder / SNAPSHOT_DIRECTORY
        for name in self._variables_by_node:
            if name in but or not any((data / name).iterdir()):
                continue
            try:
                in_thread(partial(copy, str(data / name), str(snapshots / name)), meanwhile)
                self.kept[name] = str(snapshots / name)
            except OSError as error:
                report(
                    f"cannot snapshot the data directory of {name}, so a wipe would lose the files "
                    f"that set-up created: {error}"
                )

    def after_start(self, report: Report, meanwhile: Meanwhile) -> None:
        """Run the ``after: start`` steps, skipping nodes whose start is deferred.

        Raises NetworkError, LinkError, UnknownVariable.
        """
        steps = [step for step in self._network.setup if step.after is not None]
        if steps:
            report(f"setting up: {len(steps)} step{'s' if len(steps) > 1 else ''} after the start")
        for step in steps:
            self._run_step(
                step, [node for node in self._targets(step) if node not in self._late_nodes], meanwhile
            )

    def rerun_for(self, name: str) -> None:
        """Run the per-node ``after: start`` steps that target this node."""
        for step in self._network.setup:
            if step.after is not None and has_selector(step) and name in self._choose(step):
                self._run_step(step, [name], nothing)

    def _targets(self, step: Setup) -> Sequence[str | None]:
        """Return a step's target nodes, or ``[None]`` for an untargeted step, which runs once."""
        return self._choose(step) if has_selector(step) else [None]

    def _run_step(self, step: Setup, nodes: Sequence[str | None], meanwhile: Meanwhile) -> None:
        """Run a step's copy or command for each node (None: no node), and store output for ``save``."""
        for name in nodes:
            all_values = self._values()
            values = all_values[name] if name else {"run": str(self._run_folder), **self._shared_variables}
            if step.copy_ is not None:
                source, target = (
                    command_variables.substitute(path or "", values, all_values)
                    for path in (step.copy_, step.to)
                )
                paths = (self._readable(self._base / source), self._readable(Path(target)))
                in_thread(partial(_copy, *paths), meanwhile)
                continue
            substitute = partial(command_variables.substitute, values=values, others=all_values)
            argv = [node_secrets.expand(argument, substitute, self._base) for argument in step.run or ()]
            output = self._command(step, name, argv, meanwhile)
            if step.save:
                if names.is_secret_name(step.save):
                    register(output)
                saved_variables = self._variables_by_node[name] if name else self._shared_variables
                saved_variables[step.save] = output

    def _command(self, step: Setup, name: str | None, argv: Sequence[str], meanwhile: Meanwhile) -> str:
        """Run a command, retrying until the step's ``within``, and return its standard output.

        ``name`` is the node for which it runs, if any. A step without ``within`` gets a single attempt.
        Raises NetworkError with the command's last line of output, or LinkError.
        """
        limit_s = COMMAND_TIMEOUT_S if step.within is None else step.within.seconds(self._network.units)
        log = self._run_folder / "logs" / "setup.log"
        deadline = time.monotonic() + limit_s
        command = f"set-up command '{redact(' '.join(argv))}'" + (f" of {name}" if name else "")
        failure = ""
        while True:
            left_s = max(PAUSE_S, deadline - time.monotonic())
            offset = log.stat().st_size if log.exists() else 0  # where this attempt's output begins
            try:
                reply = self._attempt(name, argv, log, left_s, meanwhile)
            except (LinkError, NetworkError) as error:
                if not _is_timeout(error, deadline):
                    raise
                # The deadline cut this attempt short, so an earlier attempt's error is more useful.
                timeout = f"timed out after {limit_s:g}s{_last_line(log, offset)}"
                raise NetworkError(f"{command} {failure or timeout}") from None
            if not reply["code"]:  # exit code 0
                return str(reply["out"]).strip()
            failure = _describe_failure(step, reply["code"], _last_line(log, offset))
            if step.within is None or time.monotonic() + RETRY_INTERVAL_S > deadline:
                raise NetworkError(f"{command} {failure}")
            _sleep(RETRY_INTERVAL_S, meanwhile)

    def _attempt(
        self, name: str | None, argv: Sequence[str], log: Path, within_s: float, meanwhile: Meanwhile
    ) -> Mapping[str, Any]:
        """Have the agent run a command once; return its exit ``code`` and stdout (``out``).

        ``name`` is the node for which it runs, if any; that node's data directory becomes ``HOME``. Errors
        are written to ``log``. ``meanwhile`` is called repeatedly during the wait, and may abort it.
        """
        env = self._env if name is None else {**self._env, "HOME": str(self._run_folder / "data" / name)}
        reply: Mapping[str, Any] = self._link.request(
            "command",
            argv=argv,
            env=env,
            cwd=str(self._base.resolve()),
            node=name,
            log=str(log),
            timeout=within_s,
            within_s=within_s + 10,  # the agent's own timeout must fire first
            meanwhile=meanwhile,
        )
        return reply


def in_thread[Result](work: Callable[[], Result], meanwhile: Meanwhile) -> Result:
    """Do slow work on files, and call ``meanwhile`` often. If that raises, the work is abandoned."""
    done = daemon_threads.start("set-up", work)
    while not wait([done], PAUSE_S).done:
        meanwhile()
    return done.result()


def _last_line(log: Path, offset: int) -> str:
    """Return ``": LINE"`` for the last line written after the byte offset, or an empty string."""
    try:
        with log.open("rb") as file:
            file.seek(max(offset, log.stat().st_size - TAIL_BYTES))
            lines = file.read().decode(errors="replace").strip().splitlines()
    except OSError:
        return ""
    return f": {redact(lines[-1])[:300]}" if lines else ""


def _describe_failure(step: Setup, code: int, last_line: str) -> str:
    """Describe an attempt that exited with a non-zero code."""
    tried = "" if step.within is None else f", retried for {step.within}"
    text = f"failed with code {code}{tried}{last_line}"
    if step.after is not None and step.within is None:
        text += " (to retry a temporary failure, add 'within: 30s' to the step)"
    return text


def _is_timeout(error: LinkError | NetworkError, deadline: float) -> bool:
    """Return whether a command's error is a timeout: a failure at about the monotonic time ``deadline``.

    A LinkError of another ``kind`` than ``failed`` is not, because it may be a lost connection to the agent.
    """
    is_command_failure = getattr(error, "kind", "failed") == "failed"
    return is_command_failure and time.monotonic() >= deadline - PAUSE_S


def _sleep(seconds: float, meanwhile: Meanwhile = nothing) -> None:
    """Sleep, calling ``meanwhile`` often so that it can abort the wait."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        meanwhile()
        time.sleep(PAUSE_S)


def _copy(source: Path, target: Path) -> None:
    """Copy a file or a directory tree, creating the target's folders. Raises NetworkError."""
    try:
        if source.is_dir():
            shutil.copytree(source, target, copy_function=copy_file, dirs_exist_ok=True)
        else:
            target.parent.mkdir(parents=True, exist_ok=True)
            copy_file(str(source), str(target / source.name if target.is_dir() else target))
    except OSError as error:
        raise NetworkError(f"cannot copy {source} to {target}: {error.strerror or error}") from None
