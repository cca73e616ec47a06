"""A chart with ClusterIP Services, probes and an exporter gets the verdicts of the local driver."""

from __future__ import annotations

import io
import json
import sys
from pathlib import Path

import pytest

from runner.devnet.image import write_image
from tests.cluster import deployments
from tests.cluster.deployments import NETWORK
from tests.cluster.test_deploy import etcd_images, project  # noqa: F401 - fixtures
from tests.cluster.test_deploy import pytestmark as deploy_marks
from tests.networks.conftest import needs

pytestmark = [*deploy_marks, needs("helm")]
CHART = Path(__file__).with_name("mesh_chart")
NEW_IMAGE = "localhost/seatrial-mesh:2"
OBSERVE = {"http": "/status", "ports": {"status": 7001}, "facts": {"heard": "heard"}}
NODES = {"ports": {"p2p": 7000, "status": 7001}, "ready": {"port": 7001}}
RUN = [sys.executable, str(CHART / "files/mesh.py"), "$name", "$peers"]
LOCAL = {
    "driver": "local",
    "observe": OBSERVE,
    "nodes": {
        **NODES,
        "count": 3,
        "names": "mesh-",
        "lists": {"peers": {"of": "nodes", "each": "$name=$address"}},
        "run": RUN,
        "versions": {"v2": {"run": [*RUN, "v2"]}},
    },
}
DEPLOYED = {
    "deploy": {"helm": str(CHART)},
    "observe": OBSERVE,
    "nodes": {
        **NODES,
        "find": {"statefulset": "mesh", "container": "node"},
        "versions": {"v2": {"image": NEW_IMAGE}},
    },
}
UNAFFECTED = {"during": "hit", "within": "5s", "that": "heard == 2"}
FAULTS = {
    "partition": ({"for": "8s", "isolate": "mesh-1"}, [UNAFFECTED]),
    # The replies of mesh-3 reach mesh-1 from a Service's address.
    "link": ({"for": "12s", "link": {"from": "mesh-3", "to": "mesh-1", "loss": "99%"}}, [UNAFFECTED]),
    "pause": ({"for": "18s", "pause": "mesh-2"}, []),  # it outlasts the liveness probe
    "kill": ({"for": "3s", "kill": "mesh-2"}, []),
    "upgrade": ({"upgrade": {"of": "mesh-2", "to": "v2"}}, []),
}


@pytest.fixture(scope="module")
def new_image(etcd_images):  # noqa: F811
    archive = io.BytesIO()
    write_image(archive, NEW_IMAGE, command=["python3", "-V"])
    deployments.load_image(archive.getvalue())


def scenario(fault):
    step, violated = FAULTS[fault]
    recovers = {"after": "hit", "within": "30s", "hold": "2s", "that": ["connected", "heard == 2"]}
    return {
        "seatrial": 1,
        "limits": {"hit": "100%", "lose_quorum": True},
        "timeline": [{"at": "4s", "name": "hit", **step}],
        "expect": [{"before": "faults", "that": "heard == 2"}, *violated, recovers, {"always": "no_crash"}],
    }


@pytest.mark.parametrize("fault", FAULTS)
def test_the_chart_and_the_local_driver_agree_three_times_in_three(project, new_image, fault):  # noqa: F811
    violations = len(FAULTS[fault][1])
    project.edit(NETWORK, **DEPLOYED)
    (project.folder / "local.yaml").write_text(json.dumps(LOCAL))
    (project.folder / "fault.yaml").write_text(json.dumps(scenario(fault)))
    for network in ("local.yaml", NETWORK, NETWORK, NETWORK):
        project.call("run", "fault.yaml", "--network", network, code=violations)
    verdicts = [json.loads(file.read_text()) for file in project.folder.glob("runs/*/verdict.json")]
    results = [[expectation["verdict"] for expectation in verdict["expectations"]] for verdict in verdicts]
    assert results == [["held", *["violated"] * violations, "held", "held"]] * 4
