"""Host capabilities that a plan requires, and errors for missing ones."""

from dataclasses import replace

import pytest

from faults.agent.clock.supported_architectures import ARCHITECTURES
from faults.fault import catalogue
from faults.fields import Targets
from runner.networks.description import Links
from runner.plan.planner import make
from runner.plan.validate.host_requirements import (
    CLOCK_MACHINES,
    REQUIREMENT_BY_CLAIM,
    REQUIREMENT_NAMES,
    RequiredBy,
    faulted_disks,
    missing_capabilities,
    required_capabilities,
    shaping_mismatch,
)
from tests.builders.plans import FREE, nodes, plan, scenario, step

ABLE = {
    "nft": True,
    "netem": True,
    "nfqueue": True,
    "htb": True,
    "vdso": True,
    "machine": "x86_64",
    "cgroup_cpu": True,
    "cgroup_memory": True,
    "cgroup_io": True,
    "ballast": True,
    "seccomp": True,
    "loop_device": True,
    "diag_destroy": True,
}
ONE_OF_EACH = [
    ("partition", "halves", {"cut"}),
    ("isolate", "n1", {"cut"}),
    ("eclipse", {"of": "n1", "peers": "n2"}, {"cut"}),
    ("cut", {"from": "n1", "to": "n2"}, {"cut"}),
    ("kill", "n1", {"keep_down"}),
    ("power_loss", "n1", {"keep_down", "power_loss"}),
    ("crash_point", {"then": "power_loss"}, {"intercept", "power_loss"}),
    ("fsync", {"stall": True}, {"intercept"}),
    ("pause", "n1", set()),
    ("clock", {"offset": "+30s"}, {"clock"}),
    ("link", {"delay": "40ms"}, {"shape"}),
    ("link", {"rate": "10mbit"}, {"shape"}),
    ("starve", {"cpu": "20%"}, {"starve_cpu"}),
    ("starve", {"memory": "512MiB", "disk": "full"}, {"starve_memory", "disk_full"}),
    ("starve", {"disk": "1MiB/s"}, {"disk_rate"}),
    ("dns", {"fail": "a.example"}, {"dns"}),
    ("reset", {"between": ["n1", "n2"]}, {"reset"}),
    ("restart", "n1", set()),
    ("start", "j1", set()),
]


@pytest.mark.parametrize(("kind", "written", "needed"), ONE_OF_EACH)
def test_each_fault_requires_the_expected_host_capabilities(kind, written, needed):
    momentary = catalogue()[kind].momentary
    lasting = None if momentary else "20s"
    planned = plan(step("x", kind, written, "10s", lasting, line=7), limits=FREE, waits=["j1"])
    assert required_capabilities(planned) == dict.fromkeys(needed, RequiredBy("x", 7))
    assert not missing_capabilities(required_capabilities(planned), ABLE)


def test_every_capability_is_required_by_some_fault():
    needed = set().union(*(n for _, _, n in ONE_OF_EACH))
    assert needed == set(REQUIREMENT_NAMES)
    assert set(REQUIREMENT_BY_CLAIM.values()) <= set(REQUIREMENT_NAMES)


def test_required_capability_names_the_first_step_that_needs_it():
    one = step("one", "cut", {"from": "n1", "to": "n2"}, "10s", "5s", line=3)
    two = step("two", "partition", "halves", "30s", "5s", line=4)
    assert required_capabilities(plan(one, two)) == {"cut": RequiredBy("one", 3)}
    waits = step("late", "link", {"delay": "1ms"}, None, "5s", when=object(), within="5s", line=9)
    assert required_capabilities(plan(waits)) == {"shape": RequiredBy("late", 9)}


def test_base_link_conditions_require_traffic_shaping():
    item = Links(between=(Targets(), Targets()), delay="100ms", rate="1mbit")
    whole = scenario(step("slow", "link", {"rate": "1mbit"}, "10s", "5s", line=3))
    planned = make(replace(whole, network=replace(whole.network, links=(item,))), nodes(4), 1)
    assert required_capabilities(planned) == {"shape": RequiredBy("links")}


def problem_texts(kind, written, **lacking):
    planned = plan(step("x", kind, written, "10s", None if catalogue()[kind].momentary else "20s", line=7))
    found = missing_capabilities(required_capabilities(planned), {**ABLE, **lacking}, "host2")
    assert all((p.step, p.line) == ("x", 7) for p in found)
    return [p.text for p in found]


@pytest.mark.parametrize(
    ("kind", "written", "lacking", "fragments"),
    [
        ("partition", "halves", {"nft": "denied"}, ["host2 cannot cut links: nft: denied", "nf_tables"]),
        (
            "starve",
            {"cpu": "5%"},
            {"cgroup_cpu": "read-only"},
            ["limit CPU", "read-only", "cgroup cpu controller"],
        ),
        (
            "starve",
            {"memory": "1GiB"},
            {"cgroup_memory": False},
            ["limit memory", "not available", "as root"],
        ),
        ("starve", {"disk": "1MiB/s"}, {"cgroup_io": "no io"}, ["disk throughput", "no io", "blkio"]),
        ("starve", {"disk": "full"}, {"ballast": "tmpfs"}, ["fill a node's disk", "tmpfs"]),
        ("reset", {"between": ["n1", "n2"]}, {"diag_destroy": False}, ["connections", "INET_DIAG_DESTROY"]),
        ("kill", "n1", {"keep_down": "a service"}, ["keep a node down", "a service", "'restart'"]),
        ("dns", {"fail": "a.example"}, {"dns": "no mounts"}, ["inject DNS failures", "no mounts"]),
        ("clock", {"offset": "+1s"}, {"vdso": "ptrace_scope is 3"}, ["ptrace_scope is 3", "CAP_SYS_PTRACE"]),
        (
            "link",
            {"rate": "1mbit"},
            {"htb": False, "nfqueue": "none"},
            ["htb: not available; nfqueue: none;"],
        ),
    ],
    ids=str,
)
def test_missing_capability_error_names_the_host_reason_and_fix(kind, written, lacking, fragments):
    [text] = problem_texts(kind, written, **lacking)
    assert all(fragment in text for fragment in fragments), text


def test_either_tc_or_nfqueue_is_sufficient_for_shaping():
    written = {"delay": "40ms"}
    assert not problem_texts("link", written, netem="no sch_netem")
    assert not problem_texts("link", written, nfqueue=False)
    [text] = problem_texts("link", written, netem="no sch_netem", nfqueue=False)
    assert "netem: no sch_netem; nfqueue: not available; load" in text
    assert not problem_texts("link", {"rate": "1mbit"}, htb=False)
    assert "htb: not available" in problem_texts("link", {"rate": "1mbit"}, htb=False, nfqueue=False)[0]


def test_clock_fault_is_rejected_on_an_unsupported_architecture():
    [text] = problem_texts("clock", {"offset": "+1s"}, machine="riscv64")
    assert "the vDSO clock patch does not support riscv64, only x86_64 and aarch64" in text
    assert not problem_texts("partition", "halves", machine="riscv64")


@pytest.mark.parametrize("machine", ARCHITECTURES)
def test_clock_fault_is_accepted_on_every_architecture_with_a_vdso_patch(machine):
    assert machine in CLOCK_MACHINES
    assert len(ARCHITECTURES) == len(CLOCK_MACHINES)
    assert not problem_texts("clock", {"offset": "+1s"}, machine=machine)


def test_capability_not_reported_by_the_agent_counts_as_missing():
    planned = plan(step("x", "starve", {"cpu": "5%"}, "10s", "20s"))
    [problem] = missing_capabilities(required_capabilities(planned), {"nft": True})
    assert "this machine cannot limit CPU: cgroup_cpu: not available" in problem.text


def test_disk_counts_as_faulted_only_if_a_step_fills_or_throttles_it():
    def disks_of(*steps):
        return faulted_disks(plan(*steps, limits=FREE))

    full = step("x", "starve", {"of": ["n1", "n2"], "disk": "full"}, "10s", "20s")
    slow = step("y", "starve", {"of": "n2", "disk": "1MiB/s"}, "10s", "20s")
    busy = step("z", "starve", {"of": "n3", "cpu": "20%"}, "10s", "20s")
    assert disks_of(busy) == {}
    assert disks_of(full) == {"n1": False, "n2": False}
    assert disks_of(full, slow, busy) == {"n1": False, "n2": True}


def test_link_fault_is_rejected_if_hosts_mix_netem_and_nfqueue():
    shaped = required_capabilities(plan(step("x", "link", {"delay": "40ms"}, "10s", "20s", line=7)))
    hosts = {"east": {"links": "netem"}, "west": {"links": "nfqueue"}}
    [problem] = shaping_mismatch(shaped, hosts)
    assert "east uses netem and west uses nfqueue" in problem.text
    assert shaping_mismatch(shaped, {**hosts, "west": hosts["east"]}) == []
    assert (
        shaping_mismatch(
            required_capabilities(plan(step("x", "partition", "halves", "10s", "20s", line=7))), hosts
        )
        == []
    )
