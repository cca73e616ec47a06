"""Submits a trial as a Kubernetes Job, streams its journal and unpacks its result."""

from __future__ import annotations

import contextlib
import copy
import io
import itertools
import json
import shutil
import tarfile
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from runner.campaigns.cluster import pod_entrypoint, uploads
from runner.campaigns.errors import SetupError
from runner.records.private_folders import make_output_folder, make_private
from runner.redaction import placeholders

if TYPE_CHECKING:
    from runner.networks.deploy.config import Deploy
    from runner.networks.kubernetes.job import PodOptions, RunnerJob
    from runner.scenario.model import Scenario

MAX_TRIAL_BYTES = 128 * 1024 - 64
"""Size limit of one environment variable in bytes, just below Linux's MAX_ARG_STRLEN."""
ENTRYPOINT = ("python3", "-m", "runner.campaigns.cluster.pod_entrypoint")
RETRY_WITHIN_S = 60.0
"""How long to retry a lost cluster connection while following a trial."""
PAUSE_S = 1.0


def default_image(place: Mapping[str, Any], options: PodOptions) -> str:
    """Return the agents' image for a runner's pod. Raises SetupError if that pod cannot have Seatrial."""
    from runner.networks.kubernetes.agent_pods import IMAGE, image_of

    if image_of(place) == IMAGE and not options.template:  # a template may mount or install it
        raise SetupError(f"--in-cluster: the agents' image {IMAGE} lacks Seatrial: pass --image")
    return image_of(place)


def submit(
    scenario: Scenario, words: Sequence[str], *, image: str, options: PodOptions
) -> tuple[RunnerJob, str]:
    """Create the trial's Job; return it and its kubeconfig context. Raises SetupError or NetworkError.

    ``words`` are further flags for ``seatrial run``.
    """
    from runner.networks.kubernetes.agent_pods import agent_namespace
    from runner.networks.kubernetes.api_client import Cluster
    from runner.networks.kubernetes.job import RunnerJob
    from runner.networks.kubernetes.kubeconfig import SERVICE_ACCOUNT_ONLY
    from runner.networks.kubernetes.rbac import ACCOUNT

    network = scenario.network
    if network.driver != "kubernetes":
        raise SetupError(f"--in-cluster is for networks with 'driver: kubernetes', not '{network.driver}'")
    image = image or default_image(network.place, options)
    files = uploads.pack(scenario)
    trial = serialize_trial(scenario, words, files)
    # Files may hold keys. Like secrets, they must stay out of the pod's spec.
    is_inline = not (files or scenario.secrets) and len(trial) <= MAX_TRIAL_BYTES
    cluster = Cluster(str(network.place.get("context", "")))
    job = RunnerJob.send(
        cluster,
        agent_namespace(network.place),
        image=image,
        service_account=ACCOUNT,
        argv=ENTRYPOINT,
        environment={**SERVICE_ACCOUNT_ONLY, **({pod_entrypoint.TRIAL: trial} if is_inline else {})},
        options=options,
    )
    if not is_inline:
        try:
            job.run_command([*ENTRYPOINT, "receive"], f"{trial}\n".encode())
        except BaseException:
            job.delete()
            raise
    return job, cluster.context


def namespace_deployment(scenario: Scenario) -> Deploy | None:
    """Return the scenario's ``deploy`` if it creates a namespace for each trial."""
    deploy = scenario.network.deploy
    return deploy if deploy and "namespace" in deploy.backend.generated else None


def discard(job: RunnerJob, scenario: Scenario | None) -> None:
    """Delete a Job whose pod is lost, and the namespace that it deployed. Raises NetworkError."""
    from runner.networks.deploy.kubernetes.removal import remove_job

    if scenario and (deploy := namespace_deployment(scenario)):
        remove_job(job.cluster, job.namespace, job.name, deploy.within.seconds())
    else:
        job.delete()


def serialize_trial(scenario: Scenario, words: Sequence[str], files: bytes = b"") -> str:
    """Serialize a scenario with its flags (``words``) and its file archive for a pod.

    The kubeconfig context is omitted, because it is not needed inside the cluster.
    """
    import yaml

    resolved = copy.deepcopy(dict(scenario.resolved))
    resolved["network"] = {k: v for k, v in resolved["network"].items() if k != "context"}
    secrets = {placeholders.variable_of(label): value for label, value in scenario.secrets.items() if value}
    return pod_entrypoint.encode_trial(
        yaml.safe_dump(resolved, sort_keys=False, allow_unicode=True), words, files, secrets
    )


def stream_events(errand: RunnerJob) -> Iterator[dict[str, Any]]:
    """Stream the journal of a Job (``errand``) to its end, reconnecting as needed. Raises NetworkError."""
    from runner.networks.base import NetworkError
    from runner.networks.kubernetes.job import JobEnded

    event_count = 0
    last_event_at = time.monotonic()
    while True:
        try:
            for line in errand.lines([*ENTRYPOINT, "follow", str(event_count)]):
                event_count += 1
                last_event_at = time.monotonic()
                yield json.loads(line)
            return
        except NetworkError as error:
            if isinstance(error, JobEnded) or time.monotonic() - last_event_at > RETRY_WITHIN_S:
                raise
            time.sleep(PAUSE_S)


def unpack(result: bytes, out: Path, run: str = "") -> tuple[int, str, Path | None]:
    """Extract a result archive into ``out``; return the exit code, output and run directory.

    ``run`` overrides the directory's name. A name in use gets a numeric suffix. Raises OSError.
    """
    with tarfile.open(fileobj=io.BytesIO(result)) as tar:
        # The archive's file "code" has the exit code, and "said" the trial's output.
        texts = {name: tar.extractfile(name).read().decode(errors="replace") for name in ("code", "said")}  # type: ignore[union-attr]
        run_members = [member for member in tar.getmembers() if member.name.startswith("runs/")]
        directory = None
        if run_members:
            archived_name = run_members[0].name.split("/")[1]  # NAME in "runs/NAME/…"
            directory = _create_unique_directory(out, run or archived_name)
            for member in run_members:
                _extract(tar, member, directory)
    return int(texts["code"]), texts["said"], directory


def _extract(tar: tarfile.TarFile, member: tarfile.TarInfo, directory: Path) -> None:
    """Write a file or folder, but no link. Debian 12's Python lacks the extraction filters of ``tarfile``."""
    parts = Path(member.name).parts[2:]
    if ".." in parts:
        return
    path = directory.joinpath(*parts)
    if member.isdir():
        path.mkdir(parents=True, exist_ok=True)
    elif not member.issym() and (source := tar.extractfile(member)):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(member.mode & 0o755 | 0o600)
        with path.open("wb") as file:
            shutil.copyfileobj(source, file)


def _create_unique_directory(out: Path, name: str) -> Path:
    """Create a directory with this name, adding a numeric suffix if it exists."""
    make_output_folder(out)
    for number in itertools.count(1):
        path = out / (name if number == 1 else f"{name}-{number}")
        with contextlib.suppress(FileExistsError):
            make_private(path)
            return path
    raise AssertionError
