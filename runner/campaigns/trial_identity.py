"""The identity of a trial: its scenario, parameters, referenced files, and node programs or images.

Trials may be pooled only if ``differences`` finds none. A baseline may differ in the release only.
"""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import lru_cache
from pathlib import Path
from typing import Any

from runner.engine.input_hashes import SECRET, InputFile, InputHashes, digest
from runner.engine.programs.code_files import changed_on_disk
from runner.records.compression import CorruptFileError, open_content
from runner.records.run_directory import RunDirectory
from runner.records.running_programs import Running, replacements
from runner.scenario.document import yaml_parser
from runner.scenario.document.overrides import read_file
from runner.scenario.document.parameters import format_scalar, recorded_values
from runner.scenario.files.plugin_usage import PluginUsage
from runner.scenario.model import Scenario
from runner.scenario.resolved_keys import RESOLVED, STANDARD

_LABELS = frozenset({"seatrial", "name", "about", "parameters", "sweep", RESOLVED})
_RELEASE = re.compile(
    r"(parameters|network\.(setup|needs|deploy|nodes(\.\d+)?\.(run|env|files|bugs|bugs_path|versions?))"
    r"|timeline\.\d+\.upgrade\.to)(\.|$)"
)
"""Settings that say how the release is built and started. A parameter counts where it is substituted."""
_INTERPRETER = re.compile(
    r"/(bin|shims)/(python|pypy|(ba|da|a|z)?sh|busybox|env|java|ruby|perl|php|lua|nodejs|deno|bun)[\d.]*$"
    r"|(^/usr|^/usr/local|/node/.*)/bin/node$"
)
_ACCEPT = re.compile(r"network\.accept(\.|$)")
"""The waivers of differences. Only a gate's decision uses them, and no trial."""
_WAIVERS = re.compile(r"(network\.waive|expect)(\.|$)")
_LONE_WAIVER = re.compile(r"^network\.waive\.(?!\d)")
_QUANTITY = re.compile(r"[\d.]{1,5} ?[a-z%]{0,6}")
_OPTIONAL = ("network.context", ".found")
"""Absent in scenarios that are sent into the cluster, and before discovery. That is not a difference."""


@dataclass(frozen=True)
class Program:
    """An executable, script or image. ``child``: another process of the node started it."""

    group: str
    name: str
    sha256: str = ""
    child: bool = False

    def __str__(self) -> str:
        return f"{os.path.basename(self.name)} {self.sha256[:7]}".strip()


@dataclass(frozen=True)
class Identity:
    """The inputs of a trial. Parts that a run did not record are empty, and are not compared."""

    settings: Mapping[str, str] = field(default_factory=dict)
    """The resolved scenario as paths and values, independent of the folder that it was checked out in."""
    files: Mapping[str, InputFile] | None = None
    """Referenced files by relative path; None if not recorded."""
    programs: tuple[Program, ...] = ()
    variables: Mapping[str, str] | None = None
    """Hashes of the shell variables that the deployment uses and that were set; None if not recorded."""
    plugins: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Hashes of the plug-ins, for comparing different scenarios. Only ``settings`` stores them in JSON."""
    unhashed: tuple[str, ...] = field(default=(), compare=False, kw_only=True)
    """The top-level folders that the scenario names. Only ``inputs.json`` stores them."""
    running: Running = field(default=Running(), compare=False, kw_only=True)
    """What the nodes were seen to run, also behind start scripts. Only ``inputs.json`` stores it."""

    def release(self) -> str:
        """Return the node programs with short hashes."""
        return ", ".join(sorted(self.program_names()))

    def program_names(self) -> set[str]:
        """Return each program that the commands name or that did a node's work, with its short hash."""
        named = {program.sha256 for program in self.programs}
        main = (one for one in self.running.programs if one.role == "main" and one.sha256 not in named)
        return set(map(str, (*self.programs, *main)))

    def contents(self) -> frozenset[str]:
        """Return the hashes of all programs, input files, shell variables and plug-ins."""
        files = (file.digest for file in (self.files or {}).values() if not file.is_output)
        programs = (program.sha256 or program.name for program in self.programs)
        running = (program.sha256 for program in self.running.programs)
        return frozenset(
            {*files, *programs, *running, *(self.variables or {}).values(), *self.plugins.values()}
        )

    def is_interpreter_only(self) -> bool:
        """Return whether all known programs of the nodes are interpreters, such as Python or a shell.

        The code that they run is then unknown.
        """
        files = (self.files or {}).values()
        # ``release`` marks the files that the nodes use, as opposed to those of the test.
        program_files = [file.path for file in files if file.release and file.kind == "program"]
        node_programs = [program.name for program in self.programs]
        named = [*node_programs, *program_files]
        running = [program.name for program in self.running.programs if program.role in ("main", "module")]
        if running:  # a start script only led to those
            named = [name for name in named if not name.endswith(".sh")]
        return bool(node_programs) and all(map(_INTERPRETER.search, [*named, *running]))

    def to_json(self) -> dict[str, Any]:
        """Return the identity as plain data."""
        data = {**asdict(self), "programs": [asdict(program) for program in self.programs]}
        del data["plugins"], data["unhashed"], data["running"]
        if self.variables is None:
            del data["variables"]
        return data

    @classmethod
    def from_json(cls, data: Mapping[str, Any]) -> Identity:
        """Read plain data. Raises KeyError, TypeError, ValueError or AttributeError if it is damaged."""
        files = None if data["files"] is None else {k: InputFile(**v) for k, v in data["files"].items()}
        programs = tuple(Program(**p) for p in data["programs"])
        return cls(dict(data["settings"]), files, programs, _variables(data))


def of_run(folder: Path, amended: bytes = b"") -> Identity:
    """Read a trial's inputs (settings, files, programs and shell variables) from its run folder.

    A part that is missing or damaged stays empty, and is then left out of comparisons. ``amended`` replaces
    the run's ``scenario.yaml``.
    """
    run = RunDirectory(folder)
    scenario_text = amended or read_file(run.scenario, shown="", problems=[]) or b""
    settings, scenario_folder, plugins = _parsed(scenario_text)
    files = variables = None
    unhashed: tuple[str, ...] = ()
    running = Running()
    with suppress(OSError, ValueError, KeyError, TypeError):
        data = json.loads(run.inputs.read_bytes())
        files = _relative([InputFile(**f) for f in data["files"]], scenario_folder)
        variables, unhashed = _variables(data), tuple(map(str, data.get("unhashed", ())))
        running = Running.from_json(data["running"])
    return Identity(settings, files, _programs(run), variables, plugins, unhashed=unhashed, running=running)


def _variables(data: Mapping[str, Any]) -> dict[str, str] | None:
    """Return the hashes of the shell variables in stored inputs, or None if they were not recorded."""
    return {k: str(v) for k, v in dict(data["variables"]).items()} if "variables" in data else None


def of_scenario(scenario: Scenario) -> Identity:
    """Return the identity that a trial would have now, without the programs, which only a run reports."""
    settings, scenario_folder, plugins = _settings(scenario.resolved)
    hashes = InputHashes(scenario)
    files = _relative(list(hashes.files.values()), scenario_folder)
    return Identity(settings, files, variables=hashes.variables, plugins=plugins)


def with_outputs(identity: Identity, trials: Sequence[Identity]) -> Identity:
    """Mark referenced files as outputs if other trials of the scenario were seen to write them."""
    if identity.files is None:
        return identity
    return replace(identity, files=_with_outputs(identity.files, [t.files for t in trials if t.files]))


def _with_outputs(
    files: Mapping[str, InputFile], others: Sequence[Mapping[str, InputFile]]
) -> dict[str, InputFile]:
    """Return one trial's ``files``, with those marked as outputs that trials were seen to write.

    A scenario may refer to a path that the trial itself writes, such as a node's data folder. A change there
    must not count as a changed input. One trial may not show all such writes, so this also uses the files of
    the other trials (``others``). All mappings are keyed by the file's name.
    """
    outputs_by_trial = [
        {name: file for name, file in trial_files.items() if file.is_output}
        for trial_files in (files, *others)
    ]
    state_folders = _state_folders(outputs_by_trial)
    marked = dict(files)
    all_outputs = [(name, file) for outputs in outputs_by_trial for name, file in outputs.items()]
    for name, file in all_outputs:
        is_inside_folder = file.kind == "member"
        if is_inside_folder and name.startswith(state_folders):
            marked.pop(name, None)  # it is node state, in a folder that every trial changed
            continue
        # A folder is an output if any trial changed it. A file is one only if this trial wrote it too.
        was_saved_unchanged = name in files and files[name].rewritten
        if file.kind == "folder" or was_saved_unchanged:
            marked[name] = replace(files.get(name, file), written=True, rewritten=False)
    return marked


def _state_folders(outputs_by_trial: Sequence[Mapping[str, InputFile]]) -> tuple[str, ...]:
    """Return the path prefixes ("NAME/") of the outputs that every trial changed.

    Nodes keep their state in such folders. Elsewhere, a changed file may be a user's edit.
    """
    return tuple(
        f"{name}/" for name in outputs_by_trial[0] if all(name in outputs for outputs in outputs_by_trial)
    )


def differences(before: Identity, after: Identity, *, ignore_release: bool = False) -> list[str]:
    """Describe each input that differs between trials. ``ignore_release`` skips the software under test."""
    changes = [
        *(list(_diff_programs(before.programs, after.programs)) or _diff_running(before, after)),
        *_diff_settings(before.settings, after.settings),
        *_diff_variables(before.variables, after.variables),
    ]
    if before.files is not None and after.files is not None:
        # Files that both trials ran as node programs are compared above.
        run_in_both = _files_run_as_programs(before) & _files_run_as_programs(after)
        before_files = {name: file for name, file in before.files.items() if name not in run_in_both}
        after_files = {name: file for name, file in after.files.items() if name not in run_in_both}
        changes += _diff_files(before_files, after_files)
    return [text for text, is_release in changes if not (is_release and ignore_release)]


def _files_run_as_programs(identity: Identity) -> set[str]:
    """Return the names of the referenced files whose path and hash match one of the node programs."""
    programs = {(program.name, program.sha256) for program in identity.programs}
    return {name for name, file in (identity.files or {}).items() if (file.path, file.digest) in programs}


def changes_since(recorded: Identity, scenario: Scenario, *, ignore_waivers: bool = False) -> list[str]:
    """Describe the inputs of ``scenario`` that have changed on this machine since a trial ran here.

    ``recorded`` is that trial's identity. This cannot detect changed programs on an existing network, because
    only a run reports them. The caller must compare the next trial for that. ``ignore_waivers`` skips the
    settings that the network's waivers determine.
    """
    now = of_scenario(scenario)
    if ignore_waivers:
        recorded, now = (
            replace(
                one, settings={path: text for path, text in one.settings.items() if not _WAIVERS.match(path)}
            )
            for one in (recorded, now)
        )
    if recorded.files is not None:
        # Files that the trial wrote are not inputs. Keep their recorded state, so that they compare equal.
        outputs = {name: file for name, file in recorded.files.items() if file.is_output}
        now = replace(now, files={**(now.files or {}), **outputs})
    elif scenario.network.driver == "local":
        # No files were recorded. The node programs are on this machine, so hash those again instead.
        rehashed = [
            replace(program, sha256=digest(program.name) or program.sha256) for program in recorded.programs
        ]
        now = replace(now, programs=tuple(rehashed))
    changes = differences(recorded, now)
    if scenario.network.driver == "local":  # the programs behind start scripts
        named = {file.path for file in (recorded.files or {}).values()}
        changes += changed_on_disk([one for one in recorded.running.programs if one.name not in named])
    return changes


def conflicts(one: Identity, other: Identity, *, same_build: bool = False) -> list[str]:
    """Describe the differences which show that two trials did not run with the same software or files.

    The trials may run different scenarios, so their settings may differ, and each may have inputs of its own.
    But a program, file, shell variable or plug-in that both use must be the same in both.

    ``same_build`` means that their set-up steps build the same programs, even if those steps differ.
    """
    changed_plugins = [
        label for label, sha256 in one.plugins.items() if other.plugins.get(label, sha256) != sha256
    ]
    one_setup, other_setup = _settings_under(one, "network.setup"), _settings_under(other, "network.setup")
    if one_setup and other_setup and one_setup != other_setup and not same_build:
        return changed_plugins  # different set-up steps may build different programs at one path
    one_programs, other_programs = _comparable_programs(one, other)
    # Compare only the files and the shell variables that both trials have.
    one_files = {file.path: file for file in (one.files or {}).values()}
    other_files = {file.path: file for file in (other.files or {}).values()}
    one_files, other_files = _with_shared_keys(one_files, other_files)
    one_variables, other_variables = _with_shared_keys(one.variables or {}, other.variables or {})
    changes = (
        *(list(_diff_programs(one_programs, other_programs)) or _diff_running(one, other)),
        *_diff_files(one_files, other_files),
        *_diff_variables(one_variables, other_variables),
    )
    return [text for text, _ in changes] + changed_plugins


def _comparable_programs(one: Identity, other: Identity) -> tuple[Sequence[Program], Sequence[Program]]:
    """Return, for each of two trials, the node programs to compare with the other's.

    On different networks, these are only the programs whose name both trials have, without their node groups.
    """
    if _settings_under(one, "network.") == _settings_under(other, "network."):
        return one.programs, other.programs
    shared_names = {program.name for program in one.programs} & {program.name for program in other.programs}

    def shared_programs(trial: Identity) -> tuple[Program, ...]:
        return tuple(replace(program, group="") for program in trial.programs if program.name in shared_names)

    return shared_programs(one), shared_programs(other)


def _settings_under(identity: Identity, prefix: str) -> dict[str, str]:
    """Return the settings whose dotted path begins with ``prefix``."""
    return {path: value for path, value in identity.settings.items() if path.startswith(prefix)}


def _with_shared_keys(
    one: Mapping[str, Any], other: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Reduce both mappings to the keys that they share."""
    shared = one.keys() & other.keys()
    return {key: one[key] for key in shared}, {key: other[key] for key in shared}


def _diff_variables(
    before: Mapping[str, str] | None, after: Mapping[str, str] | None
) -> Iterator[tuple[str, bool]]:
    """Yield (description, is part of the release) for each shell variable whose hash has changed.

    The release is the software under test, to which every variable belongs. A side is None if its trial did
    not record the variables.
    """
    if before is None or after is None:
        return
    for name in sorted({*before, *after}):
        old, new = (side.get(name, "unset") for side in (before, after))
        if _differ(old, new, absent="unset"):
            yield f"shell variable {name} ({old[:7]} → {new[:7]})", True


def _diff_settings(before: Mapping[str, str], after: Mapping[str, str]) -> Iterator[tuple[str, bool]]:
    """Yield (description, is part of the release) for each scenario setting that has changed.

    The release is the software under test. The mappings have each setting's value by its dotted path.
    """
    if not before or not after or before == after:
        return
    # A single waiver is the same as a list of one, and an empty list the same as none.
    before, after = (
        {_LONE_WAIVER.sub(r"\g<0>0.", path): value for path, value in side.items() if path != "network.waive"}
        for side in (before, after)
    )
    for path in {**before, **after}:
        old, new = before.get(path), after.get(path)
        is_optional_and_absent = path.endswith(_OPTIONAL) and None in (old, new)
        if old != new and not is_optional_and_absent:
            # Only quantities, such as "5s", can be shown. All other values are stored as hashes.
            are_quantities = all(_QUANTITY.fullmatch(value or "") for value in (old, new))
            description = f"{path} ({old} → {new})" if are_quantities else path
            yield description, bool(_RELEASE.match(path))


def _diff_files(
    before: Mapping[str, InputFile], after: Mapping[str, InputFile]
) -> Iterator[tuple[str, bool]]:
    """Yield (description, is part of the release) for each input file that has changed.

    The release is the software under test. Files that the trials themselves wrote are not inputs.
    """
    before = _with_outputs(before, others=[after])
    for name in sorted({*before, *after}):
        versions = [files[name] for files in (before, after) if name in files]
        old_hash = before[name].digest if name in before else "absent"
        new_hash = after[name].digest if name in after else "absent"
        if _differ(old_hash, new_hash, absent="absent") and _is_input(versions):
            is_release = any(file.release for file in versions)
            yield f"file {name} ({old_hash[:7]} → {new_hash[:7]})", is_release


def _differ(old: str, new: str, *, absent: str) -> bool:
    """Return whether two hashes show a change. A secret has none, so only its presence counts."""
    return old != new and (SECRET not in (old, new) or absent in (old, new))


def _is_input(versions: Sequence[InputFile]) -> bool:
    """Return whether a file that differs between two trials must be reported as a changed input.

    ``versions`` has the file as each trial recorded it, or one item if only one trial has the file.
    """
    # A file that was added to or removed from a folder already shows in the folder's own hash.
    is_inside_folder = versions[0].kind == "member"
    if len(versions) == 1 and is_inside_folder:
        return False
    if not any(file.is_output for file in versions):
        return True
    # A trial changed it. That makes a folder an output. A file is an output only if each trial that has it
    # wrote it; otherwise the change may be a user's edit.
    is_folder = versions[0].kind == "folder"
    is_output = is_folder or all(file.written for file in versions)
    return not is_output


def _diff_programs(before: Sequence[Program], after: Sequence[Program]) -> Iterator[tuple[str, bool]]:
    """Yield one (description, is part of the release) pair if the node programs have changed.

    The release is the software under test, to which the programs always belong.
    """
    if not before or not after or before == after:
        return
    removed, added = _only_in(before, after), _only_in(after, before)
    shared_names = {program.name for program in before} & {program.name for program in after}
    is_replaced = bool(removed and added)
    # A child process that only one trial saw is a short-lived helper, such as a health check.
    only_helpers_differ = all(
        program.child and program.name not in shared_names for program in (*removed, *added)
    )
    if is_replaced or not only_helpers_differ:
        old_names = ", ".join(sorted({str(program) for program in removed})) or "absent"
        new_names = ", ".join(sorted({str(program) for program in added})) or "absent"
        yield f"node program ({old_names} → {new_names})", True


def _diff_running(before: Identity, after: Identity) -> Iterator[tuple[str, bool]]:
    """Yield (description, is part of the release) for each version in which other programs were running."""
    one, other = (
        {path: value for path, value in _settings_under(side, "network.").items() if _RELEASE.match(path)}
        for side in (before, after)
    )
    for text in replacements(before.running.programs, after.running.programs, by_name_only=one != other):
        yield text, True


def _only_in(programs: Sequence[Program], others: Sequence[Program]) -> list[Program]:
    """Return the programs that ``others`` lacks, compared by group and by hash, or else by name."""
    other_keys = {(program.group, program.sha256 or program.name) for program in others}
    return [
        program for program in programs if (program.group, program.sha256 or program.name) not in other_keys
    ]


def _relative(files: Sequence[InputFile], home: str) -> dict[str, InputFile]:
    """Key the files by their path relative to ``home``, unless the two share only the root folder."""

    def name(path: str) -> str:
        return os.path.relpath(path, home) if home and os.path.commonpath([path, home]) != "/" else path

    return {name(file.path): file for file in files}


@lru_cache(maxsize=32)
def _parsed(text: bytes) -> tuple[Mapping[str, str], str, Mapping[str, str]]:
    """Parse a stored scenario, and return its settings, its original folder and its plug-ins' hashes."""
    data = yaml_parser.read(text, "scenario.yaml").data
    return _settings(data) if isinstance(data, dict) else ({}, "", {})


def _settings(document: Mapping[str, Any]) -> tuple[Mapping[str, str], str, Mapping[str, str]]:
    """Return a resolved scenario's values by dotted path, its file's folder and its plug-ins' hashes.

    The values include the parameters and plug-ins, but not labels such as the name. Values that may be
    credentials are hashed.
    """
    # The ``RESOLVED`` section has metadata: the file's folder (``home``), the parameters and the plug-ins.
    origin = document[RESOLVED] if isinstance(document.get(RESOLVED), Mapping) else {}
    home = os.path.normpath(str(origin["home"])) if origin.get("home") else ""
    settings = {k: v for k, v in document.items() if k not in _LABELS}
    if document.get("seatrial", 1) != 1:  # the identities that earlier releases stored have no format
        settings["seatrial"] = document["seatrial"]
    if STANDARD in origin:
        settings[STANDARD] = origin[STANDARD]
    plugins = PluginUsage(origin)
    for plugin in plugins.stored_plugins():
        settings[f"{plugin.kind} {plugin.name}"] = f"{plugin.source} {plugin.sha256}"
    leaves = _leaves({**settings, "parameters": recorded_values(origin) or {}}, path="")
    # Make paths relative, so that the settings do not depend on where the project is checked out.
    values = {}
    for path, text in leaves:
        if _ACCEPT.match(path):
            continue
        portable_text = text.replace(f"{home}/", "./") if home else text
        values[path] = _masked(portable_text)
    return values, home, plugins.stored_hashes()


def _masked(value: str) -> str:
    """Hash all values but quantities: arguments, headers and variables may hold credentials."""
    if _QUANTITY.fullmatch(value):
        return value
    return f"#{hashlib.sha256(value.encode(errors='replace')).hexdigest()[:12]}"


def _leaves(value: Any, path: str) -> Iterator[tuple[str, str]]:
    """Yield the dotted path and text of each scalar. Lists of nodes and hosts yield their length."""
    if isinstance(value, list | tuple) and path.endswith((".found", "network.inventory")):
        yield path, str(len(value))  # a reset may give nodes and hosts new names and addresses
    elif not isinstance(value, Mapping | list | tuple):
        yield path, format_scalar(value)
    elif not value:
        yield path, ""
    else:
        children = value.items() if isinstance(value, Mapping) else enumerate(value)
        for key, child in children:
            yield from _leaves(child, f"{path}.{key}" if path else str(key))


def _programs(run: RunDirectory) -> tuple[Program, ...]:
    """Read the node programs from a run's journal; return none if it is unreadable or has none."""
    with (
        suppress(OSError, CorruptFileError, ValueError, KeyError, TypeError),
        open_content(run.journal) as journal,
    ):
        for line in journal:
            # Searching the start of the line first avoids parsing every event of a large journal.
            if b'"programs"' not in line[:120]:
                continue
            event = json.loads(line)
            if event["event"] != "programs":
                continue
            programs = [_program(row) for row in event["programs"]]
            # A process that has just exited, or a container that is restarting, has no hash. Keep such a
            # program only if nothing better is known about its group.
            hashed_groups = {program.group for program in programs if program.sha256}
            return tuple(
                program for program in programs if program.sha256 or program.group not in hashed_groups
            )
    return ()


def _program(row: Mapping[str, Any]) -> Program:
    """Convert one entry of the journal's ``programs`` event."""
    # Linux appends " (deleted)" to the path of a running executable whose file was removed or replaced.
    name = str(row["program"]).removesuffix(" (deleted)")
    group = f"{row.get('group', '')} {row.get('version', '')}".strip()
    return Program(group, name, str(row.get("sha256") or ""), bool(row.get("child")))
