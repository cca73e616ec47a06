"""A container that the ``attach`` driver finds by name crashes once, and its restart policy hides that."""

import json
import secrets

import pytest

from tests.builders.etcd_image import GOOD
from tests.system.compose_trials import MARKS, WITHIN_S
from tests.system.conftest import docker, trial  # noqa: F401 - fixtures

pytestmark = MARKS

NODE = (
    "echo >> /starts; n=0; while read line; do n=$((n+1)); done < /starts; [ $n = $0 ] && exit 7; sleep 3600"
)


@pytest.mark.parametrize(
    ("fails_at", "verdicts"), [(2, {"violated", "inconclusive"}), (0, {"held"})], ids=["crash", "good"]
)
def test_run_does_not_hold_if_a_restarted_container_crashes_once_while_starting(
    docker,  # noqa: F811
    trial,  # noqa: F811
    tmp_path,
    fails_at,
    verdicts,
):
    """The run may be inconclusive if Docker is so slow that Seatrial starts the container itself."""
    name = f"once-{secrets.token_hex(4)}"
    scenario = {
        "seatrial": 1,
        "network": {
            "driver": "attach",
            "disposable": True,
            "nodes": {"count": 1, "find": {"container": name}},
        },
        "timeline": [{"at": "2s", "restart": "n1"}],
        "expect": [{"always": "no_crash"}, {"after": "faults", "within": "10s", "that": "up"}],
        "limits": {"hit": "100%", "lose_quorum": True},
    }
    (file := tmp_path / "once.yaml").write_text(json.dumps(scenario))
    docker("run", "--detach", "--restart=always", "--name", name, GOOD, "sh", "-c", NODE, str(fails_at))
    try:
        result = trial(file, "--json", "--fail-early").end(WITHIN_S)
    finally:
        docker("rm", "--force", name)
    assert result.verdict["verdict"] in verdicts, result
