"""``seatrial kube``: prints RBAC manifests, and follows or ends in-cluster trials."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer

from runner.api import manifest
from runner.cli.shared import console
from runner.cli.shared.options import Evidence, JsonFlag, NoColor, Quiet, Sign
from runner.records import exit_codes

if TYPE_CHECKING:
    from runner.networks.kubernetes.job import RunnerJob

Mechanism = Literal["chaos-mesh"]

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial kube plan-rights --namespace testnet              review the manifests\n"
    "  seatrial kube plan-rights --namespace testnet | kubectl apply -f -\n"
    "  seatrial kube plan-rights --deploy                         for a fresh namespace per trial\n\n"
    "\b\nAn existing namespace's owner must also opt in to trials:\n"
    "  kubectl annotate namespace testnet seatrial.dev/allow=true"
)


Name = Annotated[str, typer.Argument(metavar="NAME", help="Job name, from 'run --in-cluster'.")]
Context = Annotated[str, typer.Option("--context", metavar="NAME", help="Kubeconfig context to use.")]
Agents = Annotated[str, typer.Option("--agents", metavar="NAME", help="Namespace of Seatrial's agents.")]


def register(app: typer.Typer) -> None:
    """Add the commands."""
    group = typer.Typer(no_args_is_help=True, help="Set up Kubernetes RBAC and manage in-cluster trials.")
    group.command("plan-rights", epilog=EPILOG, short_help="Print the RBAC manifests that trials need.")(
        plan_rights
    )
    group.command("follow", short_help="Reattach to an in-cluster trial.")(follow)
    group.command("end", short_help="Stop an in-cluster trial.")(end)
    app.add_typer(group, name="kube")


def plan_rights(
    namespace: Annotated[
        list[str],
        typer.Option(
            "--namespace",
            "-n",
            metavar="NAME",
            help="Namespace of the network's pods (repeatable).",
            show_default=False,
        ),
    ] = [],  # noqa: B006 - typer copies it
    deploy: Annotated[
        bool,
        typer.Option("--deploy", help="Add the cluster-wide permissions to deploy a namespace per trial."),
    ] = False,
    agents: Annotated[
        str, typer.Option("--agents", metavar="NAME", help="Namespace to create for Seatrial's agents.")
    ] = "seatrial",
    mechanism: Annotated[
        Mechanism | None,
        typer.Option(
            "--mechanism",
            help="Add the permissions for this fault injection backend (the network's 'mechanism').",
            show_default=False,
        ),
    ] = None,
) -> None:
    """Print the RBAC manifests that trials need, to review and apply. The cluster is not contacted."""
    from runner.networks.kubernetes import rbac

    if not namespace and not deploy:
        console.fail("pass --namespace NAME for an existing network, or --deploy for a network with 'deploy'")
    console.out(rbac.as_yaml(namespace, agents, mechanism, deploy=deploy), end="")


def follow(
    name: Name,
    context: Context,
    agents: Agents = "seatrial",
    out: Annotated[
        Path, typer.Option("--out", metavar="DIR", help="Folder into which the run directory is copied.")
    ] = Path("runs"),
    evidence: Evidence = False,
    sign: Sign = None,
    json: JsonFlag = False,
    quiet: Quiet = False,
    no_color: NoColor = False,
) -> None:
    """Follow a trial that was started with 'run --in-cluster', and download its result.

    The result is kept for an hour after the trial ends. The exit code is the verdict's.
    """
    from runner.cli.shared import cluster_trial
    from runner.cli.shared.trial_results import TrialOptions

    manifest.validate_key(sign)
    options = TrialOptions(
        out=out,
        json=json,
        quiet=quiet,
        color=not no_color,
        evidence=evidence or sign is not None,
        sign=sign,
    )
    cluster_trial.follow(_job(name, context, agents), context, scenario=None, options=options)


def end(name: Name, context: Context, agents: Agents = "seatrial") -> None:
    """Stop an in-cluster trial and heal its faults. Download the partial result with 'kube follow'."""
    from runner.campaigns.cluster.trial_job import ENTRYPOINT
    from runner.networks.base import NetworkError

    try:
        _job(name, context, agents).run_command([*ENTRYPOINT, "end"])
    except NetworkError as error:
        console.fail(str(error), exit_codes.ABORTED)
    console.out(f"{name} is shutting down")


def _job(name: str, context: str, agents: str) -> RunnerJob:
    """Return the handle of a trial's Job in the namespace ``agents``; exit on a cluster error."""
    from runner.networks.base import NetworkError
    from runner.networks.kubernetes.api_client import Cluster
    from runner.networks.kubernetes.job import RunnerJob

    try:
        return RunnerJob(Cluster(context), agents, name)
    except NetworkError as error:
        console.fail(str(error), exit_codes.ABORTED)
