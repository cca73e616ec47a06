"""Runs a release gate."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Unpack

from runner.advised_commands import command
from runner.api import arguments, html_reports, loading, manifest, output
from runner.api.arguments import Assignments, File
from runner.api.campaign_session import CampaignOptions, CampaignResult, Session
from runner.api.errors import InputError, RunError
from runner.api.export_targets import event_callback
from runner.api.stored_campaign import Gate
from runner.campaigns import model, resume
from runner.campaigns.gate import state
from runner.campaigns.gate.candidate.scope import STANDARD, standard_gate
from runner.campaigns.gate.chart_pins import ChartPins
from runner.campaigns.gate.commands import GateCommands
from runner.campaigns.gate.decision import Decision
from runner.campaigns.gate.folder import GateFolder, GateFolderError, to_json
from runner.campaigns.gate.preparation import (
    choose_baseline,
    load_resumed,
    resumed_network,
    resumed_params,
    resumed_scenarios,
)
from runner.campaigns.scheduler import CampaignScheduler, TrialProcesses
from runner.campaigns.trials.sources import WAIVERS_CHANGED
from runner.networks import program_lookup
from runner.networks.base import NetworkError
from runner.records import exit_codes
from runner.records.run_directory import DirectoryError, RunDirectory
from runner.reports.digest.gate import gate_digest
from runner.reports.digest.model import Mark
from runner.reports.digest.text import digest_lines
from runner.reports.formatting import count
from runner.reports.gate import markdown
from runner.scenario.files.bundled_examples import ExampleError
from runner.scenario.portable.traits import Traits

if TYPE_CHECKING:
    from runner.campaigns.cluster.pod_pool import PodSettings
    from runner.campaigns.gate.gate_file import LoadedGate

CODES = {
    "launch": exit_codes.HELD,
    "do not launch": exit_codes.VIOLATED,
    "cannot tell": exit_codes.INCONCLUSIVE,
}


@dataclass(frozen=True)
class InCluster:
    """The Kubernetes pods that run a gate's trials. Each field matches a flag of ``seatrial gate``."""

    context: str = ""
    image: str = ""
    pod_template: File | None = None
    pod_timeout: str | None = None


class GateResult(CampaignResult, Gate):
    """A gate that has run. ``data`` is the content of ``gate.json``."""

    def __init__(self, folder: Path, data: Mapping[str, Any], *, is_complete: bool) -> None:
        self.folder, self.data, self.ended_by = folder, data, str(data["ended_by"])
        self.decision, self.reasons = data["answer"], tuple(data["reasons"])
        self.comparisons = tuple(data.get("comparisons", ()))
        self.exit_code = CODES[self.decision]
        # A fault left behind overrides any decision. An incomplete gate is aborted, unless it has failed.
        if any(trial["exit_code"] == exit_codes.NOT_HEALED for trial in data["trials"]):
            self.exit_code = exit_codes.NOT_HEALED
        elif not is_complete and self.exit_code != exit_codes.VIOLATED:
            self.exit_code = exit_codes.ABORTED


def gate(
    file: File | None = None,
    *,
    baseline: File | None = None,
    params: Assignments = None,
    run_all: bool = False,
    budget: str | None = None,
    only: str | Sequence[str] = (),
    allow_same: bool = False,
    sign: File | None = None,
    keep_failed: bool = False,
    in_cluster: InCluster | None = None,
    **options: Unpack[CampaignOptions],
) -> GateResult:
    """Run a gate file, or resume a gate's folder, until the decision is certain.

    Raises InputError or RunError. KeyboardInterrupt propagates after the heal.

    Without a ``file``, run the standard gate on ``network``. ``run_all`` is the flag ``--all``, and
    ``allow_same`` accepts a candidate that is identical to the previous version. ``budget`` is a duration,
    such as ``"30m"``, that the gate fills with extra trials; it includes a resumed gate's earlier time.
    ``only`` names the scenarios to run, and rules out a launch.
    """
    session = Session(options)
    source = _standard_gate(session) if file is None else arguments.path(file)
    signing_key = arguments.path(sign) if sign else None
    if in_cluster and keep_failed:
        raise InputError("--keep-failed cannot be used with --in-cluster: replay the failed trial instead")
    budget_s = None if budget is None else loading.wall_seconds("--budget", str(budget))
    if in_cluster and budget_s:
        raise InputError("--budget cannot be used with --in-cluster: remove one of them")
    only = [only] if isinstance(only, str) else only
    if only and budget_s:
        raise InputError("--budget cannot be used with --only: remove one of them")
    manifest.validate_key(signing_key)
    given = loading.parse_pairs("--param", arguments.assignments("params", params))

    # Load the gate with its baseline, and prepare its folder.
    with loading.campaign_errors():
        # The folder and the stored state of a resumed gate; both are None for a new gate.
        resumed_gate, stored = load_resumed(source)
        network = resumed_network(stored.gate, session.network) if stored else session.network
        pins = ChartPins(resumed_gate)  # keeps the Helm charts the same for all trials
        source = Path(stored.gate.file) if stored else source
        if stored:
            again = partial(command, "gate", resumed_gate, allow_exec=session.allow_exec, sign=signing_key)
            given = dict(resumed_params(stored.gate, given, again))
            only = resumed_scenarios(stored.gate, only)
        loaded_gate = loading.load_gate(
            source, network, allow_exec=session.allow_exec, survey=pins.survey,
            params=given, only=only, label="" if file else STANDARD,
        )  # fmt: skip
        assert loaded_gate.gate is not None
        if file is None and not in_cluster:  # a pod has its own programs, and another gate may build them
            _require_candidate(loaded_gate)
        if stored and stored.gate.sha256 != loaded_gate.gate.sha256:
            raise InputError(f"{stored.gate.file} has changed since the gate started; start a new gate")
        definition, chosen_baseline = choose_baseline(
            str(baseline or ""), loaded_gate.gate, session.out, resumed_gate, stored, note=output.warn
        )
        was_allowed = stored and stored.gate.candidate and stored.gate.candidate.allows_same
        if definition.candidate and (allow_same or was_allowed):
            definition = replace(definition, candidate=replace(definition.candidate, allows_same=True))
        parallel = session.parallel(
            loaded_gate.scenarios.items(),
            definition.parallel,
            in_cluster=bool(in_cluster),
            prefers_auto=definition.auto_jobs,
        )
        pods = _pod_settings(loaded_gate, in_cluster, parallel) if in_cluster else None
        folder = GateFolder(resumed_gate or session.create_folder(definition.name))
        if pods:
            definition = replace(definition, image=pods.image)
        definition = pins.apply(definition, folder.path, loaded_gate.scenarios)

    flags: dict[str, object] = {
        "allow_exec": session.allow_exec,
        "sign": signing_key,
        "all": run_all,
        "budget": budget,
        "keep_failed": keep_failed,
    }
    flags |= {"in_cluster": True, **asdict(in_cluster)} if in_cluster else {}
    flags |= {"baseline": baseline} if baseline and not definition.baseline else {}
    commands = GateCommands(definition, folder.path, {**flags, "jobs": options.get("jobs")})

    earlier_count = len(stored.history.results) if stored else 0
    session.note(f"{definition.name}: {count(definition.trials(), 'trial')}; {folder.path}")

    # Run the remaining trials, and decide.
    with session.running():
        scheduler = _scheduler_class(budget_s, loaded_gate)(
            definition,
            folder,
            parallel=parallel,
            baseline=chosen_baseline,
            whole=run_all,
            options=session.trial_options(keep_failed=keep_failed),
            on_trial=output.trial_reporter(earlier_count, quiet=session.quiet),
            note=session.note,
            on_refusal=partial(_announce_refusal, session, definition, folder.path),
            shows_steps=not session.quiet,
            trials=lambda: session.processes(
                parallel + any(series.is_long for series in definition.series),
                _pod_pool(pods, session, folder.path) if pods else None,
            ),
            prepare=lambda: resume.prepare_gate(
                definition, folder.path, chosen_baseline, commands.start_again()
            ),
        )
        data = _run(definition, scheduler, folder, commands)
        # A resumed gate can launch without a new trial, so it may not have tested the current files.
        earlier_runs = {entry.attempt.run for entry in stored.history.entries.values()} if stored else set()
        if data["answer"] == "launch" and {trial["run"] for trial in data["trials"]} <= earlier_runs:
            output.warn("no trial was left to run; the decision is about the recorded inputs")
        if session.exports and data["ended_by"] != WAIVERS_CHANGED:
            keys = ("gate", "answer", "reasons", "compared", "comparisons")
            session.exports.emit("gate", {key: data[key] for key in keys if key in data})
    if data["ended_by"] == WAIVERS_CHANGED:
        session.finish(GateResult(folder.path, data, is_complete=False))  # raises after a Ctrl-C
        session.note(f"{WAIVERS_CHANGED}; resuming with the new ones")
        return gate(
            folder.path, baseline=baseline, params=params, run_all=run_all, budget=budget, sign=sign,
            keep_failed=keep_failed, in_cluster=in_cluster, **options,
        )  # fmt: skip
    return session.finish(_complete(folder.path, data, signing_key, commands))


def _scheduler_class(budget_s: float | None, loaded_gate: LoadedGate) -> Callable[..., CampaignScheduler]:
    if budget_s is None:
        return CampaignScheduler
    from runner.campaigns.budget.scheduler import BudgetScheduler

    return partial(BudgetScheduler, budget_s=budget_s, loaded=loaded_gate)


def _standard_gate(session: Session) -> Path:
    if session.network is None:
        raise InputError("name a gate file, or run the standard gate with --network FILE")
    try:
        return standard_gate()
    except ExampleError as error:
        raise InputError(str(error)) from None


def _require_candidate(loaded_gate: LoadedGate) -> None:
    scenario = next(iter(loaded_gate.scenarios.values()))  # the standard gate has only one network
    versions = Traits(scenario).last_versions
    for problem in program_lookup.missing_candidates(scenario.network, versions, Path(scenario.folder)):
        raise InputError(f"{scenario.network.file}: {problem}")


def _announce_refusal(
    session: Session, gate: model.Gate, folder: Path, decision: Decision, results: Sequence[model.Result]
) -> None:
    digest = gate_digest(to_json(gate, decision, results, is_over=False), folder)
    mark = Mark.FAILED if decision.answer == "do not launch" else Mark.UNKNOWN
    failures = [replace(item, report="") for item in digest.items if item.mark is mark]
    for line in digest_lines(replace(digest, items=failures)):
        session.note(line)
    session.note("repeating the failed scenarios to compare the versions; Ctrl-C skips this")


def _run(
    gate: model.Gate, scheduler: CampaignScheduler, folder: GateFolder, commands: GateCommands
) -> dict[str, Any]:
    """Run a gate's trials, store its decision, and return the content of ``gate.json``."""
    try:
        scheduler.run()
        # Decide from the trials in the folder, which may have changed while the gate ran.
        final = state.load(folder.path)
        # ``ended_by`` is why the gate stopped early, and marks the gate as resumable. A gate that stopped
        # because it is invalid cannot be repaired by more trials, so it is stored as over instead.
        stopped_as_invalid = scheduler.ended_by == scheduler.decision().invalid
        ended_by = "" if stopped_as_invalid else scheduler.ended_by
        if not scheduler.ended_by and resume.has_other_waivers(gate, folder.path):
            ended_by = WAIVERS_CHANGED
        data = to_json(
            gate,
            final.decision,
            final.history.results,
            is_over=not ended_by,
            ended_by=ended_by,
            again=commands.resume(),
        )
        if advice := commands.to_investigate(final.decision, final.history.results):
            data["to_investigate"] = advice
        folder.store(data)
        RunDirectory(folder.path).write(folder.path / "summary.md", markdown(data, folder.path))
    except GateFolderError as error:
        raise InputError(str(error)) from None
    except (NetworkError, DirectoryError) as error:
        remedy = f"; to resume: {commands.resume()}" if state.is_gate(folder.path) else ""
        raise RunError(f"{error}{remedy}") from None
    return data


def _complete(folder: Path, data: Mapping[str, Any], key: Path | None, commands: GateCommands) -> GateResult:
    """Write the report and the manifest, and say how an unfinished gate can continue.

    ``data`` is the content of ``gate.json``. ``key`` is the file of the key that signs the manifest, if any.
    """
    html_reports.write_gate(folder, data)
    # A gate is complete if it has no trials left to run (``over``) and its manifest could be written.
    is_complete = data["over"] and manifest.write(folder, key)
    if is_complete:
        state.remove_replaced(folder)
    # The rule "inconclusive" limits the number of inconclusive trials, which resuming cannot lower.
    inconclusive_rule_unmet = any(
        rule["rule"] == "inconclusive" and rule["status"] != "passed" for rule in data["rules"]
    )
    if data["invalid"] or (inconclusive_rule_unmet and not is_complete):
        output.warn(f"this gate can no longer launch; start again: {commands.start_again()}")
    elif not is_complete:
        output.warn(f"to resume: {commands.resume()}")
    return GateResult(folder, data, is_complete=is_complete)


def _pod_settings(loaded_gate: LoadedGate, cluster: InCluster, parallel: int) -> PodSettings:
    """Return the settings of the Kubernetes pods that run a gate's trials."""
    from runner.campaigns.cluster.pod_pool import pod_settings

    assert loaded_gate.gate is not None
    template = arguments.path(cluster.pod_template) if cluster.pod_template else None
    return pod_settings(
        loaded_gate.gate, loaded_gate.scenarios, context=cluster.context, image=cluster.image,
        parallel=parallel, options=loading.pod_options(template, cluster.pod_timeout),
    )  # fmt: skip


def _pod_pool(pods: PodSettings, session: Session, folder: Path) -> TrialProcesses:
    from runner.campaigns.cluster.pod_pool import PodPool

    return PodPool(pods, event_callback(session.exports), warn=output.warn, folder=folder)
