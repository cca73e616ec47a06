"""Runs the Helm client for one release. ``chart`` renders and installs a deployment's chart."""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import yaml

from runner.networks.base import Meanwhile, Missing, NetworkError, nothing
from runner.networks.deploy.kubernetes import post_renderer
from runner.networks.deploy.kubernetes.namespace import Namespace
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.deploy.tools import run_tool
from runner.networks.kubernetes.api_client import SECRETS

UNINSTALL_WITHIN_S = 60.0
"""The time for a release's delete hooks after Ctrl-C, and in ``heal``."""
_OVERRIDES = ("CONTEXT", "APISERVER", "TOKEN", "ASUSER", "ASGROUPS", "CAFILE", "TLS_SERVER_NAME")
_ENVIRONMENT = {
    **{f"HELM_KUBE{name}": "" for name in _OVERRIDES},  # they would select another cluster or user
    "HELM_DRIVER": "secret",  # the release record must be deleted with the namespace
    "HELM_DEBUG": "false",  # debug output includes the values
}


def is_local(chart: str, folder: Path) -> bool:
    """Return whether ``deploy.helm`` names a folder or an archive, rather than a chart to download."""
    return chart.startswith((".", "/")) or os.path.exists(folder / chart)


def workspace_of(deployment: str) -> Path:
    """Return the folder for a deployment's temporary files. It is outside the run directory."""
    return Path(tempfile.gettempdir(), f"{deployment}-helm")


class Helm:
    """The ``helm`` in ``PATH``. ``origin`` is a ``Cluster.origin``. Methods raise NetworkError."""

    def __init__(
        self, within_s: float, origin: Mapping[str, str] | None = None, errors: ToolErrors | None = None
    ) -> None:
        self._within_s, self._origin = within_s, origin or {}
        self.errors = errors or ToolErrors()

    def run(
        self,
        command: str,
        *arguments: str,
        meanwhile: Meanwhile = nothing,
        log: Path | None = None,
        waits: int = 1,
        plugins: Path | None = None,
    ) -> str:
        """Run a Helm command, and return its stdout.

        ``meanwhile`` is called repeatedly while Helm runs.

        ``waits`` multiplies the timeout, for a command that waits for several hooks in turn. ``plugins`` is
        the folder of the post-renderer plug-in, if one is used.

        Only errors and warnings go to ``log``, because a chart's notes often include passwords.
        """
        context, kubeconfig_files = self._origin.get("context"), self._origin.get("kubeconfig")
        env = dict(_ENVIRONMENT)
        if plugins:
            env.update(post_renderer.environment(plugins))
        if context and kubeconfig_files:
            env["KUBECONFIG"] = kubeconfig_files
        context_flags = [f"--kube-context={context}"] if context else []
        argv = ["helm", command, *context_flags, *arguments]
        result = run_tool(argv, within_s=self._within_s * waits, env=env, meanwhile=meanwhile)
        return self.errors.checked(f"helm {command}", result, log)

    def major_version(self) -> int:
        """Return the client's major version."""
        match = re.search(r"\d+", self.run("version", "--short"))
        return int(match[0]) if match else 0

    def chart_metadata(self, chart: str, version: str | None = None) -> dict[str, str]:
        """Return the name and the exact version of the chart that an installation would use now."""
        options = [f"--version={version}"] if version else []
        with suppress(yaml.YAMLError):
            for document in yaml.load_all(self.run("show", "chart", *options, "--", chart), yaml.BaseLoader):
                match document:
                    case {"name": str(name), "version": str(exact)}:
                        return {"name": name, "version": exact}
        raise Missing(f"'helm show chart' printed no version for '{chart}'")

    def pull(self, chart: str, version: str | None, folder: Path, meanwhile: Meanwhile) -> Path:
        """Download a chart into a new folder, and return its archive."""
        folder.mkdir()
        options = [f"--version={version}"] if version else []
        self.run("pull", f"--destination={folder}", *options, "--", chart, meanwhile=meanwhile)
        for archive in folder.iterdir():
            return archive
        raise Missing(f"'helm pull' downloaded nothing for '{chart}'")

    def run_with_post_renderer(
        self,
        command: str,
        arguments: Sequence[str],
        edit: Callable[[str], str],
        folder: Path,
        *,
        meanwhile: Meanwhile,
        log: Path | None = None,
        waits: int = 1,
    ) -> None:
        """Run a command of Helm 4, which passes its rendered YAML through ``edit`` before using it.

        The plug-in that calls ``edit`` is written to ``folder``, which must be private. ``waits`` multiplies
        the timeout. ``meanwhile`` is called repeatedly while Helm runs.
        """
        with post_renderer.serving(folder / "plugins", edit) as respond:

            def tick() -> None:
                respond()
                meanwhile()

            options = [f"--post-renderer={post_renderer.NAME}", *arguments]
            self.run(command, *options, meanwhile=tick, log=log, waits=waits, plugins=folder / "plugins")


@contextmanager
def private_folder(path: Path) -> Iterator[Path]:
    """Create a folder that only this user can read, and remove it afterwards."""
    path.mkdir(mode=0o700)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def uninstall(
    namespace: Namespace,
    release: str,
    within_s: float,
    errors: ToolErrors | None = None,
    *,
    orphan: bool = False,
    meanwhile: Meanwhile = nothing,
) -> str:
    """Uninstall a release if its namespace is Seatrial's; return the cause of a failure, or "".

    A failure leaves nothing that the deletion of the namespace does not remove. ``orphan`` leaves the pods
    to that deletion too, which does not wait for their grace period.
    """
    try:
        if not namespace.is_active():
            return ""
        # Helm stores each revision of a release as a Secret.
        records, _ = namespace.cluster.list(SECRETS, namespace.name, f"owner=helm,name={release}")
        if not records:
            return ""
        # The hooks of an incomplete release would wait for objects that were never created.
        is_deployed = any(record["metadata"]["labels"].get("status") == "deployed" for record in records)
        helm = Helm(within_s, namespace.cluster.origin, errors)
        options = [f"--namespace={namespace.name}", *([] if is_deployed else ["--no-hooks"])]
        options += ["--cascade=orphan"] if orphan else []
        helm.run("uninstall", *options, f"--timeout={within_s:.0f}s", "--", release, meanwhile=meanwhile)
    except NetworkError as error:
        return str(error)
    return ""
