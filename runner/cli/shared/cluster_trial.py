"""``run --in-cluster`` and ``kube follow``: show a remote trial's progress and result."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import typer

from runner.advised_commands import command
from runner.api import loading
from runner.api.trial import TrialResult
from runner.campaigns.cluster.trial_job import ENTRYPOINT, discard, stream_events, submit, unpack
from runner.cli.shared import console, inputs
from runner.cli.shared.trial_results import TrialOptions, finish
from runner.records import exit_codes
from runner.records.verdict_file import read_verdict
from runner.reports.formatting import clean

if TYPE_CHECKING:
    from runner.networks.kubernetes.job import PodOptions, RunnerJob
    from runner.scenario.model import Scenario


pod_options = inputs.exit_on_input_error()(loading.pod_options)


def run(
    scenario: Scenario, options: TrialOptions, words: Sequence[str], *, image: str, pod: PodOptions
) -> None:
    """Submit a trial as a Kubernetes Job, follow it, download its result and exit with the verdict's code.

    ``words`` are the command-line flags for the runner in the cluster.
    """
    from runner.networks.base import NetworkError

    try:
        with inputs.exit_on_setup_error():
            job, context = submit(scenario, words, image=image, options=pod)
    except NetworkError as error:
        console.fail(str(error), exit_codes.ABORTED)
    if not options.quiet:
        console.note(f"the trial runs in the cluster as {_reattach_hint(job, context, options.out)}")
    follow(job, context, scenario, options)


def follow(job: RunnerJob, context: str, scenario: Scenario | None, options: TrialOptions) -> None:
    """Show a trial's progress and download its result. Ctrl-C detaches without stopping it.

    Then exit with the trial's code. ``context`` is the kubeconfig context, for the hint on reattaching. If
    ``scenario`` is None, it is downloaded from the Job.
    """
    from runner.cli.shared.progress_display import show_progress
    from runner.networks.base import NetworkError
    from runner.networks.kubernetes.job import JobEnded

    try:
        job.wait()
        scenario = scenario or _scenario_of(job)
        with show_progress(scenario, quiet=options.quiet, color=options.color) as listener:
            for event in stream_events(job):
                if options.exports:
                    options.exports.feed(event)
                listener(event)
        result = _fetch(job, options.out)
        if options.exports and result.verdict:
            options.exports.emit_verdict(result.verdict)
    except KeyboardInterrupt:
        console.note(f"\nthe trial continues in the cluster as {_reattach_hint(job, context, options.out)}")
        raise typer.Exit(exit_codes.ABORTED) from None
    except JobEnded as error:
        with contextlib.suppress(NetworkError):  # or a failing image pull would be retried forever
            discard(job, scenario)
        hint = (
            "check that the cluster can pull --image, and that it has Seatrial and the 'kubernetes' package; "
            "otherwise the Job was deleted or its result was already downloaded"
        )
        console.fail(f"{error}: {hint}", exit_codes.ABORTED)
    except NetworkError as error:
        console.note(f"seatrial: {clean(str(error))}")
        console.note(f"the trial continues in the cluster as {_reattach_hint(job, context, options.out)}")
        raise typer.Exit(exit_codes.ABORTED) from None
    except OSError as error:
        console.note(f"seatrial: {options.out}: {error.strerror}; choose another folder with --out")
        console.note(f"the result stays in the cluster for an hour as {_reattach_hint(job, context)}")
        raise typer.Exit(exit_codes.ABORTED) from None
    finish([result], options)


def _reattach_hint(job: RunnerJob, context: str, out: Path | None = None) -> str:
    """Name a trial's Job, with the commands to reattach to it and to stop it."""
    place = {"context": context, "agents": job.namespace}
    follow = command("kube follow", job.name, **place, out=None if out == Path("runs") else out)
    return (
        f"Job {job.namespace}/{job.name}\n"
        f"  reattach:  {follow}\n"
        f"  stop:      {command('kube end', job.name, **place)}"
    )


def _scenario_of(job: RunnerJob) -> Scenario:
    """Download and load the scenario of a submitted trial."""
    import yaml

    from runner.scenario import load

    loaded = load(yaml.safe_load(job.run_command([*ENTRYPOINT, "scenario"])), file=job.name)
    if loaded.scenario is None:
        console.fail(f"{job.name}: its scenario is for another version of Seatrial", exit_codes.ABORTED)
    return loaded.scenario


def _fetch(job: RunnerJob, out: Path) -> TrialResult:
    """Download the run directory and let the Job finish. Raises NetworkError."""
    # "take" prints the result archive, and "leave" confirms the download.
    code, output, directory = unpack(job.run_command([*ENTRYPOINT, "take"]), out)
    job.run_command([*ENTRYPOINT, "leave"])
    if directory is None:
        console.note(output.rstrip())
        return TrialResult(job.name, code, None, None, "the runner in the cluster rejected the trial")
    verdict = read_verdict(directory)
    message = ""
    if not verdict:
        last_output_line = (output.strip().splitlines() or [""])[-1]
        message = f"there is no verdict: {last_output_line}"
    return TrialResult(job.name, code, verdict, directory, message)
