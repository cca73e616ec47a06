"""Every condition kind has a model, agent support, verification and docs, and a stable journal format."""

import json
from pathlib import Path

import pytest

from faults.conditions.clocks import ClockCondition
from faults.conditions.condition import OnNodes, kinds, link_condition_kinds, node_condition_kinds
from faults.conditions.cuts import LinkCut
from faults.conditions.dns import DnsFailure
from faults.conditions.limits import ResourceLimits
from faults.conditions.links import LinkCondition
from faults.conditions.ports import PortCut
from faults.conditions.status import NodeStatus, Status
from faults.conditions.syscalls import SyscallRule, SyscallRules
from faults.conditions.versions import Version
from faults.model import NetworkModel
from runner.judge.claims.claim import claims, instantaneous_claims
from runner.plan import control_trial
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
    PortCut.of([26657, "p2p"]),
    SyscallRules(frozenset({SyscallRule("kill", nth=2)})),
)
"""One of each kind, with all that it can say of itself."""

FOLDERS = {"port_cuts": "cuts"}
"""Where it is not called as the kind: one transaction cuts links and ports."""
OF_PROCESSES = {"status", "clocks", "versions"}
"""What hosts do to the processes themselves has its place in the agent's timeline, and no folder."""
ROOT = Path(__file__).parents[2]


def test_every_kind_is_among_the_samples():
    assert {type(one) for one in SAMPLES} == set(kinds().values())
    assert kinds().keys() == node_condition_kinds().keys() | link_condition_kinds().keys()


@pytest.mark.parametrize("one", SAMPLES, ids=lambda one: one.key)
def test_a_condition_comes_back_from_what_it_says_of_itself(one):
    assert one
    assert one.read(json.loads(json.dumps(one.describe()))) == one


def test_what_is_journalled_of_all_kinds_is_as_ever():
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
        '"port_cuts": {"blocks": [["n1"], ["n2"]], "cut": [[0, 1, ["p2p", 26657]]]}, '
        '"syscalls": {"n1": [{"do": "kill", "call": "fsync", "files": "*", "nth": 2, "delay_s": 0.0, '
        '"id": 0.0, "text": ""}]}}'
    )


def test_every_condition_can_be_proved():
    assert {claim.of for claim in claims().values() if claim.of} == set(kinds())
    assert {name for name, claim in claims().items() if not claim.of} == instantaneous_claims() | {
        control_trial.CLAIM
    }


@pytest.mark.parametrize(("kind", "written"), WRITTEN, ids=str)
def test_what_a_fault_claims_can_be_proved(kind, written):
    claimed = fault(kind, written).claims()
    assert claimed
    assert claimed <= claims().keys()


@pytest.mark.parametrize("key", kinds())
def test_hosts_bring_every_condition_about(key):
    assert key in OF_PROCESSES or (ROOT / "faults" / "agent" / "conditions" / FOLDERS.get(key, key)).is_dir()


@pytest.mark.parametrize("key", kinds())
def test_the_protocol_tells_hosts_of_every_condition(key):
    assert f'"{key}"' in (ROOT / "docs" / "contributing" / "agent-protocol.md").read_text()


def test_two_kinds_of_one_name_are_refused():
    with pytest.raises(TypeError, match="two conditions are called 'cuts'"):
        type("Other", (OnNodes,), {"__module__": "elsewhere"}, key="cuts")
