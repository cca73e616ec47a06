"""Scenario syntax of ``network.deploy``, and the registry of deployment back ends."""

from __future__ import annotations

from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Annotated, NamedTuple

from pydantic import BeforeValidator, Field, model_validator

from faults.fields import Duration, DurationField, Values, as_list, problem
from runner.networks.secret_fields import OR_SECRET

VARIABLE = "deployment"
"""The scenario variable that holds a trial's unique deployment name."""

Word = Annotated[
    str, Field(pattern=r"^[^\x00]*$", json_schema_extra={"type": ["string", "number", "boolean"]})
]
Words = Annotated[list[Word], Field(min_length=1)]
Paths = Annotated[Words, BeforeValidator(as_list, json_schema_input_type=str | list[str])]


class BackendEntry(NamedTuple):
    """The static properties of a back end, available without importing it."""

    backend_class: str
    """The ``backend.Backend`` subclass, as ``module:class``."""
    drivers: tuple[str, ...]
    options: tuple[str, ...] = ()
    """The keys of ``deploy`` that apply to this back end, but not to all."""
    generated: tuple[str, ...] = ()
    """The driver settings that it generates for each trial, and that a scenario therefore must not set."""
    files: tuple[str, ...] = ()
    """The keys of ``deploy`` that name input files or folders."""
    replaces_nodes: bool = True
    """Whether it implements ``Backend.replace``, which wipes, upgrades and late starts need."""


_NAMESPACE_OPTIONS = ("skip", "replace_namespace", "copy_secrets")
BACKENDS: Mapping[str, BackendEntry] = {
    "compose": BackendEntry(
        "runner.networks.deploy.compose:ComposeBackend",
        ("docker",),
        generated=("project",),
        files=("compose",),
    ),
    "manifests": BackendEntry(
        "runner.networks.deploy.kubernetes.backends:ManifestsBackend",
        ("kubernetes",),
        options=_NAMESPACE_OPTIONS,
        generated=("namespace",),
        files=("manifests",),
    ),
    "helm": BackendEntry(
        "runner.networks.deploy.kubernetes.backends:HelmBackend",
        ("kubernetes",),
        options=(*_NAMESPACE_OPTIONS, "chart_version", "release", "values", "set"),
        generated=("namespace",),
        files=("helm", "values"),
    ),
    "up": BackendEntry(
        "runner.networks.deploy.commands:CommandBackend",
        ("attach", "ssh", "docker", "kubernetes"),
        options=("down", "logs"),
        replaces_nodes=False,
    ),
}
"""The back ends, by the key of ``deploy`` that selects them."""


class Deploy(Values):
    """How to deploy a fresh network for each trial. Seatrial removes the network when the trial ends.

    Example: ``deploy: {compose: compose.yaml, env: {TAG: $tag}}``. Values may use scenario parameters and
    ``$deployment``, a name that is unique to the trial. Paths are relative to the network's file.
    """

    compose: Paths | None = None
    """Compose file, or a list of files to merge in order (``driver: docker``). Each trial is a project named
    ``$deployment``. A ``container_name`` gets that prefix; the original remains the node's name, and still
    resolves in DNS. Volumes and networks with a fixed ``name`` are replaced by new ones."""
    manifests: Paths | None = None
    """Manifest files, folders or kustomizations (``driver: kubernetes``). ``${NAME}`` is replaced for the
    names in ``env``, and ``${SEATRIAL_DEPLOYMENT}`` by the namespace; other references stay. In manifests
    rendered from a chart, install hooks only set the order of creation and must succeed. Other hooks are left
    out."""
    helm: Annotated[Word, Field(min_length=1)] | None = None
    """Helm chart: a path, ``repo/chart`` or an OCI reference (``driver: kubernetes``). ``lookup`` can read
    the trial's namespace; with Helm 3 it finds nothing. Objects with ``helm.sh/resource-policy: keep`` are
    deleted with the namespace. If a delete hook is cluster-scoped or names another namespace, no delete hook
    runs. ``HELM_DRIVER``, ``HELM_DEBUG`` and the ``HELM_KUBE…`` variables that select a cluster or user are
    ignored."""
    chart_version: Word | None = None
    """Version or version range of a chart from a repository. A gate or sweep resolves it once, and stores the
    result in ``charts.json``. Default: the latest."""
    release: Word = "seatrial"
    """Helm release name, which most charts put into the names of their workloads."""
    values: Paths | None = None
    """Helm values files. A run stores only their hashes. In Helm's errors, values of eight or more characters
    are masked."""
    set: dict[str, Annotated[Word, OR_SECRET]] = Field(default_factory=dict)
    """Helm values, as for ``--set``: ``{image.tag: $tag}``. A value may be ``{env: NAME}`` or
    ``{file: PATH}``."""
    skip: Paths | None = None
    """Kubernetes objects not to create, each as ``Kind`` or ``Kind/name``."""
    replace_namespace: Word | None = None
    """Namespace that the manifests hard-code, to be replaced by the trial's namespace. With ``prod``,
    ``namespace: prod`` fields and ``.prod.svc`` DNS names are rewritten, and the labels of ``Namespace/prod``
    are kept."""
    copy_secrets: Paths | None = None
    """Secrets to copy from the agents' namespace into the trial's, such as image pull secrets."""
    up: Words | None = None
    """Command that creates the network, and exits once the nodes run. It runs in the network file's folder,
    with ``env`` and ``SEATRIAL_DEPLOYMENT`` in its environment. Requires ``down`` and ``--allow-exec``. With
    ``up``, all ``setup`` steps run on the runner's machine, ``wipe`` needs the group's ``data``, and
    ``versions`` and ``waits`` are not supported."""
    down: Words | None = None
    """Command that removes the network. It also runs after a failed or interrupted ``up``, and must succeed
    if the network is incomplete or absent."""
    logs: Words | None = None
    """Command that prints the network's logs. It runs before ``down``, and its output is stored as
    ``logs/network.log``."""
    env: dict[Annotated[str, Field(pattern=r"^[A-Za-z_][A-Za-z0-9_]*$")], Annotated[Word, OR_SECRET]] = Field(
        default_factory=dict
    )
    """Variables for the deployment's files and commands, such as an image tag. A value may be
    ``{env: NAME}`` or ``{file: PATH}``."""
    within: DurationField = Duration(300)
    """Timeout for each image pull, for the start of the network, for tasks that outlast the timeline, and for
    the removal. With Helm, it limits each install hook, and all delete hooks together (60 s after Ctrl-C)."""
    may_fail: Paths | None = None
    """Containers other than nodes whose failure is only a warning. Each is a Compose service, or a Kubernetes
    container, workload or ``workload/container``; ``*`` matches any text. A CronJob's name covers its Jobs,
    and ``helm/uninstall`` covers a failed uninstall that no hook explains."""

    def allows_failure(self, name: str, owner: str = "") -> bool:
        """Check whether ``may_fail`` matches a container, or the workload ``owner`` that it belongs to."""
        names = (name, owner, f"{owner}/{name}") if owner else (name,)
        return any(fnmatchcase(candidate, pattern) for candidate in names for pattern in self.may_fail or ())

    @property
    def kind(self) -> str:
        """The key that selects the back end."""
        return next(key for key in BACKENDS if getattr(self, key) is not None)

    @property
    def backend(self) -> BackendEntry:
        """The properties of the selected back end."""
        return BACKENDS[self.kind]

    @model_validator(mode="after")
    def _one_backend(self) -> Deploy:
        """Require exactly one back end, only options that apply to it, and a valid timeout."""
        if sum(getattr(self, key) is not None for key in BACKENDS) != 1:
            raise ValueError(f"'deploy' needs exactly one of {', '.join(BACKENDS)}")
        for key in (key for entry in BACKENDS.values() for key in entry.options):
            if key in self.model_fields_set and key not in self.backend.options:
                raise problem(key, "'{key}' does not apply to '{v}': remove it", key=key, v=self.kind)
        if self.up and not self.down:
            raise problem("up", "'up' needs 'down', the command that removes the network", needs=("down",))
        if self.within.is_protocol or self.within.value <= 0:
            raise problem("within", "'within' must be a positive wall-clock duration, such as 5m")
        return self
