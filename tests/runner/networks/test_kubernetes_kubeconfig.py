"""Error messages for unusable kubeconfig files."""

from __future__ import annotations

import pytest
from kubernetes.config import incluster_config

from runner.networks.base import NetworkError
from runner.networks.kubernetes.api_client import Cluster
from runner.networks.kubernetes.kubeconfig import SERVICE_ACCOUNT_ONLY, configuration, current_context

GOOD = """
clusters: [{name: x, cluster: {server: "http://127.0.0.1:1"}}]
contexts: [{name: x, context: {cluster: x, user: x}}]
users: [{name: x, user: %s}]
"""


@pytest.mark.parametrize(
    ("text", "context", "message"),
    [
        (None, "x", "no cluster is configured: .*file defines no context"),
        ("{a: b: c", "x", "file is not a valid kubeconfig"),
        ("some text", "x", "file is not a valid kubeconfig"),
        ("contexts: [{name: x, context: y}]", "x", "file is not a valid kubeconfig"),
        (GOOD % "{}", "", r"needs 'context'.*defines x \(write 'context: x' in the network\)"),
        (GOOD % "{}", "y", "unknown context 'y': the kubeconfig defines x"),
        (
            GOOD % "{exec: {apiVersion: client.authentication.k8s.io/v1, command: no-such}}",
            "x",
            "authentication failed: No such file .*no-such",
        ),
        (
            GOOD % "{as: admin, as-groups: [all], token: t}",
            "x",
            "impersonation .as: admin, as-groups",
        ),
        (
            GOOD % "{token: t}",
            "x",
            r"cannot reach the API server at http://127.0.0.1:1 \(context 'x'\): Connection refused",
        ),
    ],
)
def test_unusable_kubeconfig_gives_a_one_line_error(tmp_path, monkeypatch, text, context, message):
    file = tmp_path / "file"
    if text is not None:
        file.write_text(text)
    monkeypatch.setenv("KUBECONFIG", str(file))
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    with pytest.raises(NetworkError, match=message) as refused:
        Cluster(context).about()
    assert "\n" not in str(refused.value)


def test_empty_entries_and_missing_or_empty_files_in_kubeconfig_are_skipped(tmp_path, monkeypatch):
    """This matches kubectl. KUBECONFIG=$KUBECONFIG:file leaves an empty entry if the variable was unset."""
    good, empty = tmp_path / "good", tmp_path / "empty"
    good.write_text(GOOD % "{token: t}" + "current-context: x")
    empty.touch()
    monkeypatch.setenv("KUBECONFIG", f":{tmp_path}/missing:{empty}::{good}:")
    assert configuration("x").host == "http://127.0.0.1:1"
    assert current_context() == "x"


def test_service_account_is_used_only_without_a_kubeconfig(tmp_path, monkeypatch):
    """This matches kubectl. Otherwise a run could affect a cluster other than the configured one."""
    monkeypatch.setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
    monkeypatch.setenv("KUBERNETES_SERVICE_PORT", "1")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    account_folder = tmp_path / "account"
    account_folder.mkdir()
    for name in ("token", "ca.crt"):
        (account_folder / name).write_text("t")
    monkeypatch.setattr(incluster_config, "SERVICE_TOKEN_FILENAME", str(account_folder / "token"))
    monkeypatch.setattr(incluster_config, "SERVICE_CERT_FILENAME", str(account_folder / "ca.crt"))
    assert configuration("").host == "https://127.0.0.1:1"
    assert current_context() == ""
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").write_text(GOOD % "{token: t}" + "current-context: x")
    assert current_context() == "x"
    with pytest.raises(NetworkError, match=r"needs 'context'.*defines x"):
        configuration("")
    assert configuration("x").host == "http://127.0.0.1:1"
    monkeypatch.setenv("KUBECONFIG", SERVICE_ACCOUNT_ONLY["KUBECONFIG"])
    assert (current_context(), configuration("").host) == ("", "https://127.0.0.1:1")
