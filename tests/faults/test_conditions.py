"""Every condition kind has a model, agent support, verification and docs, and a stable journal format."""

import json
from pathlib import Path

import pytest

from faults.conditions.clocks import ClockCondition
from faults.conditions.condition import OnNodes, kinds, link_condition_kinds, node_condition_kinds
from faults.conditions.cuts import LinkCut
from faults.conditions.dns import DnsFailure
from faults.conditions.interrupted_starts import InterruptedStarts
from faults.conditions.limits import ResourceLimits
from faults.conditions.links import LinkCondition
from faults.conditions.ports import PortCut
from faults.conditions.rejections import Rejection
from faults.conditions.status import NodeStatus, Status
from faults.conditions.syscalls import SyscallRule, SyscallRules
from faults.conditions.versions import Version
from faults.model import NetworkModel
from runner.plan import control_trial
from runner.verification.claim import claims, instantaneous_claims
from tests.faults.pools import fault
from tests.faults.test_fault_algebra import WRITTEN

SAMPLES = (
    NodeStatus(Status.DOWN, "term", wipe=True),
    LinkCut(),
    LinkCondition(delay_s=0.04, loss=0.01),
    ClockCondition(5.0, ((1.0, 100.0),), ((2.0, 0.5, 1.0),), 9.0),
    ResourceLimits(cpu=0.2, disk_full=True),
    DnsFailure(frozenset({"b.example", "a.example"})),
    Version("v2"),
    InterruptedStarts(is_active=True),
    PortCut.of([26657, "p2p"]),
    Rejection(("p2p",)),
    SyscallRules(frozenset({SyscallRule("kill", nth=2)})),
)
"""One condition of each kind, with every field set."""

FOLDERS = {"port_cuts": "cuts", "rejects": "cuts"}
"""Where it is not called as the kind: one transaction cuts links and ports."""
OF_PROCESSES = {"status", "clocks", "versions"}
"""What hosts do to the processes themselves has its place in the agent's timeline, and no folder."""
ROOT = Path(__file__).parents[2]


def test_every_condition_kind_has_a_test_sample():
    assert {type(one) for one in SAMPLES} == set(kinds().values())
    assert kinds().keys() == node_condition_kinds().keys() | link_condition_kinds().keys()


@pytest.mark.parametrize("one", SAMPLES, ids=lambda one: one.key)
def test_condition_round_trips_through_its_json_description(one):
    assert one
    assert one.read(json.loads(json.dumps(one.describe()))) == one


def test_journal_format_of_all_condition_kinds_is_unchanged():
    model = NetworkModel(("n1", "n2"))
    for one in reversed(SAMPLES):
        if isinstance(one, OnNodes):
            model = model.with_nodes(["n1"], one)
        else:
            model = model.with_links(["n1"], ["n2"], one)
    assert json.dumps(model.describe()) == (
        '{"status": {"n1": {"is": "down", "signal": "term", "wipe": true}}, '
        '"cuts": {"blocks": [["n1"], ["n2"]], "cut": [[0, 1]]}, '
        '"links": {"blocks": [["n1"], ["n2"]], "shaped": [[0, 1, {"delay_s": 0.04, "loss": 0.01}]]}, '
        '"clocks": {"n1": {"offset_s": 5.0, "drifts": [[1.0, 100.0]], "strobes": [[2.0, 0.5, 1.0]], '
        '"frozen_since": 9.0}}, "limits": {"n1": {"cpu": 0.2, "disk_full": true}}, '
        '"dns": {"n1": ["a.example", "b.example"]}, "versions": {"n1": "v2"}, '
        '"interrupted_starts": {"n1": true}, '
        '"port_cuts": {"blocks": [["n1"], ["n2"]], "cut": [[0, 1, ["p2p", 26657]]]}, '
        '"rejects": {"blocks": [["n1"], ["n2"]], "cut": [[0, 1, {"ports": ["p2p"]}]]}, '
        '"syscalls": {"n1": [{"do": "kill", "call": "fsync", "files": "*", "nth": 2, "delay_s": 0.0, '
        '"id": 0.0, "text": ""}]}}'
    )


def test_every_condition_kind_has_a_verifiable_claim():
    assert {claim.of for claim in claims().values() if claim.of} == set(kinds())
    assert {name for name, claim in claims().items() if not claim.of} == instantaneous_claims() | {
        control_trial.CLAIM
    }


@pytest.mark.parametrize(("kind", "written"), WRITTEN, ids=str)
def test_faults_declare_only_claims_that_are_registered(kind, written):
    claimed = fault(kind, written).claims()
    assert claimed
    assert claimed <= claims().keys()


@pytest.mark.parametrize("key", kinds())
def test_agent_implements_every_condition_kind(key):
    assert key in OF_PROCESSES or (ROOT / "faults" / "agent" / "conditions" / FOLDERS.get(key, key)).is_dir()


@pytest.mark.parametrize("key", kinds())
def test_agent_protocol_documents_every_condition_kind(key):
    assert f"`{key}`" in (ROOT / "docs" / "contributing" / "agent-protocol.md").read_text()


def test_duplicate_condition_key_is_rejected():
    with pytest.raises(TypeError, match="two conditions are called 'cuts'"):
        type("Other", (OnNodes,), {"__module__": "elsewhere"}, key="cuts")
