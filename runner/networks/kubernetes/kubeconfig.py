"""Cluster selection and authentication from the kubeconfig, following ``kubectl``'s rules.

The files in ``KUBECONFIG`` are merged, skipping empty entries and missing files; the default is
``~/.kube/config``. A pod's service account is used only if these define no context. Unlike with ``kubectl``,
changing a cluster requires an explicit context: ``current-context`` is never assumed.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import Any

from runner import input_files
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.base import NetworkError
from runner.networks.kubernetes.formatting import join_names, strip_errno

SERVICE_ACCOUNT_ONLY = {"KUBECONFIG": os.devnull}
"""An environment that forces the pod's service account, ignoring any kubeconfig in the image."""
_PREFERRED: ContextVar[str] = ContextVar("kubeconfig", default="")


def location() -> str:
    """Return the kubeconfig's files as absolute paths, in the form of ``KUBECONFIG``."""
    files = filter(None, _kubeconfig().split(os.pathsep))
    return os.pathsep.join(os.path.abspath(os.path.expanduser(file)) for file in files)


@contextmanager
def preferring(files: str) -> Iterator[None]:
    """Use these kubeconfig files instead of ``KUBECONFIG`` within the block, if any of them exists.

    ``files`` is a list of paths in the form of ``KUBECONFIG``, as ``location()`` returned it earlier.
    """
    token = _PREFERRED.set(files if any(map(os.path.exists, files.split(os.pathsep))) else "")
    try:
        yield
    finally:
        _PREFERRED.reset(token)


def current_context() -> str:
    """Return ``kubectl``'s current context, or an empty string for a pod's service account.

    Use this only for read-only checks. Raises NetworkError.
    """
    names, current = _contexts()
    return "" if not names and _in_pod() else current


def configuration(context: str) -> Any:
    """Return the client configuration, with endpoint and credentials, for a context.

    Raises NetworkError, which lists the available contexts if this one is unknown.
    """
    try:
        from kubernetes import config
        from kubernetes.client import Configuration
    except ImportError:
        text = "driver 'kubernetes' requires the Python client: pip install kubernetes"
        raise NetworkError(text) from None
    client_config = Configuration()
    names, _ = _contexts()
    if not context and not names and _in_pod():
        try:
            config.load_incluster_config(client_configuration=client_config)
        except config.ConfigException as error:
            raise NetworkError(f"this pod cannot log in as its service account: {error}") from None
        return client_config
    _require_known_context(context, names)
    _reject_impersonation(context)
    _load_context(context, client_config)
    return client_config


def _require_known_context(context: str, names: list[str]) -> None:
    """Raise NetworkError unless ``context`` is one of the kubeconfig's context ``names``."""
    if not names:
        text = (
            f"no cluster is configured: {_kubeconfig()} defines no context; set "
            "KUBECONFIG to use another file"
        )
        raise NetworkError(text)
    if context not in names:
        available = f"the kubeconfig defines {join_names(names)}"
        if context:
            raise NetworkError(f"unknown context '{context}': {available}")
        hint = f"write 'context: {names[0]}' in the network"
        raise NetworkError(f"the network needs 'context' to select the target cluster: {available} ({hint})")


def _load_context(context: str, client_config: Any) -> None:
    """Load a context's endpoint and credentials into ``client_config``. Raises NetworkError."""
    from kubernetes import config

    # The client only logs some failures, such as those of a credential plugin.
    collector = _ErrorCollector()
    logging.getLogger().addHandler(collector)
    try:
        files = os.pathsep.join(_files())
        config.load_kube_config(files, context, client_configuration=client_config, persist_config=False)
    except (config.ConfigException, OSError, ValueError) as error:
        raise NetworkError(f"cannot load context '{context}' from the kubeconfig: {error}") from None
    finally:
        logging.getLogger().removeHandler(collector)
    if collector.errors:
        raise NetworkError(f"context '{context}': authentication failed: {strip_errno(collector.errors[0])}")


def _in_pod() -> bool:
    return "KUBERNETES_SERVICE_HOST" in os.environ


def _kubeconfig() -> str:
    """Return the kubeconfig's search path: the one from ``preferring``, KUBECONFIG, or the default."""
    return _PREFERRED.get() or os.environ.get("KUBECONFIG") or "~/.kube/config"


def _files() -> dict[str, Mapping[str, Any]]:
    """Return the parsed contents of each non-empty kubeconfig file. Raises NetworkError."""
    import yaml

    from runner import yaml_size

    documents: dict[str, Mapping[str, Any]] = {}
    for file in filter(None, _kubeconfig().split(os.pathsep)):
        try:
            text = input_files.read_text(Path(file).expanduser(), MAX_INVENTORY_BYTES)
            yaml_size.check(text)
            document = yaml.safe_load(text)
        except FileNotFoundError:
            continue
        except OSError as error:
            raise NetworkError(f"the kubeconfig {file} cannot be read: {error.strerror}") from None
        except yaml_size.TooLarge as error:
            raise NetworkError(f"the kubeconfig {file} cannot be read: {error}") from None
        except yaml.YAMLError, ValueError:
            document = "invalid YAML"  # rejected below, like any other value that is not a mapping
        if document is not None and not isinstance(document, dict):
            raise NetworkError(f"{file} is not a valid kubeconfig: fix the file or set KUBECONFIG")
        if document:
            documents[file] = document
    return documents


def _entries_by_name(kind: str) -> dict[str, Any]:
    """Return all 'contexts' or 'users' by name; the first file to define a name wins."""
    entries: dict[str, Any] = {}
    for file, document in _files().items():
        try:
            for entry in document.get(kind) or ():
                # An entry of ``users`` is {name: …, user: {…}}, and likewise for ``contexts``.
                entries.setdefault(str(entry["name"]), dict(entry.get(kind.removesuffix("s")) or {}))
        except AttributeError, KeyError, TypeError, ValueError:
            raise NetworkError(f"{file} is not a valid kubeconfig: fix the file or set KUBECONFIG") from None
    return entries


def _contexts() -> tuple[list[str], str]:
    """Return all context names, and the current context or an empty string."""
    # The first file that sets ``current-context`` wins.
    current_by_file = (str(document.get("current-context") or "") for document in _files().values())
    return sorted(_entries_by_name("contexts")), next(filter(None, current_by_file), "")


def _reject_impersonation(context: str) -> None:
    """Reject a context that uses impersonation (``as``, ``as-groups``, …).

    The Python client ignores these keys, so the run would have the permissions of the authenticated user,
    often an administrator.
    """
    users = _entries_by_name("users")
    user_name = str(_entries_by_name("contexts")[context].get("user"))
    user = users.get(user_name, {})
    if settings := [f"{key}: {value}" for key, value in user.items() if key == "as" or key.startswith("as-")]:
        raise NetworkError(
            f"context '{context}' uses impersonation ({', '.join(settings)}), which is not supported: use a "
            "context whose own user has the required permissions"
        )


class _ErrorCollector(logging.Handler):
    """Captures errors that the client only logs, such as a missing or failing credential plugin."""

    def __init__(self) -> None:
        super().__init__(logging.ERROR)
        self.errors: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        """Store the record's message."""
        self.errors.append(record.getMessage())
