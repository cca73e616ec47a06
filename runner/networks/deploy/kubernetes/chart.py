"""Renders and installs the chart of ``deploy.helm``, so that Helm creates only checked objects."""

from __future__ import annotations

import hashlib
import json
import tempfile
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import yaml

from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.base import Meanwhile, NetworkError
from runner.networks.deploy.backend import Backend
from runner.networks.deploy.kubernetes import objects
from runner.networks.deploy.kubernetes.helm import Helm, is_local
from runner.networks.deploy.tool_errors import ToolErrors
from runner.networks.kubernetes.api_client import Json

POST_RENDERS_HOOKS = 4
"""The first major version of Helm whose post-renderers receive hooks."""


class Chart:
    """A back end's chart with its values. Methods raise NetworkError."""

    def __init__(self, backend: Backend, errors: ToolErrors) -> None:
        deploy, expand = backend.deploy, backend.expand
        self._release, self._version = deploy.release, deploy.chart_version
        self._within_s = deploy.within.seconds()
        self._name = expand(str(deploy.helm))
        self._is_local = is_local(self._name, backend.folder)
        self._source = str(backend.folder / self._name) if self._is_local else self._name
        self._values = [backend.folder / expand(file) for file in deploy.values or ()]
        self._set = {key: expand(value) for key, value in deploy.set.items()}
        self._helm = Helm(self._within_s, {"context": str(backend.network.place.get("context", ""))}, errors)
        # Chart values may be secrets, so mask all of them in Helm's error messages.
        self._helm.errors.hide(self._set)
        for file in self._values:
            with suppress(OSError, yaml.YAMLError, RecursionError):  # Helm reports an invalid file
                events = yaml.parse(input_files.read_text(file, MAX_INVENTORY_BYTES))
                self._helm.errors.hide(
                    [event.value for event in events if isinstance(event, yaml.ScalarEvent)]
                )
        self.digests: dict[str, str] = {}
        """``NAME-VERSION.tgz`` → digest, after ``download``."""

    def download(self, folder: Path, meanwhile: Meanwhile) -> None:
        """Fetch a chart from a repository, so that one archive is checked, installed and recorded."""
        if not self._is_local:
            archive = self._helm.pull(self._source, self._version, folder / "download", meanwhile)
            self._source, self._version = str(archive), None
            name = "{name}-{version}.tgz".format_map(self._helm.chart_metadata(self._source))
            self.digests = {name: f"sha256:{hashlib.sha256(archive.read_bytes()).hexdigest()}"}

    def template(self, namespace: str, capabilities: Sequence[str], meanwhile: Meanwhile) -> list[Json]:
        """Render the chart without a cluster; ``lookup`` finds nothing."""
        text = self._helm.run("template", *capabilities, *self._arguments(namespace), meanwhile=meanwhile)
        return self._parse(text)

    def dry_run(self, namespace: str, meanwhile: Meanwhile) -> list[Json]:
        """Render the chart with read access to the cluster. Return no objects if that fails."""
        rendered: list[Json] = []
        # The objects are captured by a post-renderer, which would not see hooks before Helm 4.
        if self._helm.major_version() < POST_RENDERS_HOOKS:
            return rendered

        def capture(text: str) -> str:
            rendered.extend(self._parse(text))
            return ""  # Helm stops here, before it looks for conflicts with objects that are to be skipped

        with suppress(NetworkError, OSError), tempfile.TemporaryDirectory() as folder:
            arguments = ["--dry-run=server", *self._arguments(namespace)]
            self._helm.run_with_post_renderer(
                "template", arguments, capture, Path(folder), meanwhile=meanwhile
            )
        return rendered

    def install(
        self,
        namespace: str,
        rendered: Sequence[Json],
        check: Callable[[Sequence[Json]], Sequence[Json]],
        *,
        folder: Path,
        log: Path,
        meanwhile: Meanwhile,
    ) -> Sequence[Json]:
        """Run ``helm install``, and return the release's objects.

        Helm 4 renders the chart again, and creates the result of ``check``. Helm 3 would not let ``check``
        see the hooks, so it gets a chart that consists of the checked objects of ``rendered``.
        """
        checked: Sequence[Json] = []
        options = ["--skip-crds", f"--timeout={self._within_s:.3f}s"]
        # Helm's timeout applies to each hook separately. Allow two more periods for the rest of the install.
        hook_count = sum(len(objects.hooks_of(manifest)) for manifest in rendered)
        timeout_periods = hook_count + 2

        def post_render(text: str) -> str:
            nonlocal checked
            checked = check(self._parse(text))
            return objects.as_yaml(checked)

        if self._helm.major_version() >= POST_RENDERS_HOOKS:
            arguments = [*options, *self._arguments(namespace)]
            self._helm.run_with_post_renderer(
                "install", arguments, post_render, folder, meanwhile=meanwhile, log=log, waits=timeout_periods
            )
        else:
            checked = check(rendered)
            _write_chart(folder / "chart", checked)
            arguments = [*options, f"--namespace={namespace}", "--", self._release, str(folder / "chart")]
            self._helm.run("install", *arguments, meanwhile=meanwhile, log=log, waits=timeout_periods)
        return checked

    def _arguments(self, namespace: str) -> list[str]:
        """Return the arguments that ``helm template`` and ``helm install`` share."""
        return [
            f"--namespace={namespace}",
            *([f"--version={self._version}"] if self._version else []),
            *(f"--values={file}" for file in self._values),
            *(f"--set={key}={_escape(value)}" for key, value in self._set.items()),
            *("--", self._release, self._source),
        ]

    def _parse(self, text: str) -> list[Json]:
        """Parse Helm's output, and register its Secrets for masking in error messages."""
        rendered = objects.parse(text, f"the output of chart '{self._name}'")
        self._helm.errors.hide_secrets(rendered)
        return rendered


def _write_chart(folder: Path, contents: Sequence[Json]) -> None:
    """Write a chart of fixed objects. They are not a template, because their data may contain ``{{``."""
    (folder / "templates").mkdir(parents=True)
    (folder / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "trial", "version": "1.0.0"}))
    (folder / "objects.yaml").write_text(objects.as_yaml(contents), encoding="utf-8")
    (folder / "templates" / "objects.yaml").write_text('{{ .Files.Get "objects.yaml" }}')


def _escape(value: str) -> str:
    """Escape the characters with which ``--set`` would split a value or read it as a list."""
    return "".join(f"\\{character}" if character in "\\,{" else character for character in value)
