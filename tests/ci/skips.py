"""The skips that CI accepts. Any other skip means that a set-up failed, and fails CI."""

from tests.ci.shipped import matcher

ALLOWED = (
    # The test does not apply to this driver or this host.
    ("conformance/", "this driver does not claim"),
    ("agent/clock/test_patch_safety.py", "this kernel's functions begin with long instructions"),
    ("agent/discovery/test_lookup.py", "systemd runs here"),
    ("system/test_faults_briefly_removed.py", "this kernel shapes links without a queue"),
    ("runner/cli/test_heal.py", "orphans are given to a python program here"),
    ("runner/cli/test_doctor.py", "the system's interpreter is of another version"),
    # Optional third-party programs and data that .ci/common.sh does not install.
    ("runner/networks/test_inventory_consul.py", "conda-forge consul"),
    ("runner/networks/test_inventory_terraform.py", "conda-forge opentofu"),
    ("runner/chaostoolkit/test_chaostoolkit_import.py::*[pods]", "not installed: chaosk8s"),
    ("runner/networks/agents/test_deployment.py", "no Python 3.8 here"),
)
"""Pairs of a test ID prefix and a part of the skip's reason."""


def allowed(test: str, reason: str) -> bool:
    """Return whether this test may be skipped for this reason."""
    return any(matcher([prefix]).match(test) and text in reason for prefix, text in ALLOWED)
