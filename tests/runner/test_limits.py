"""Oversized input is refused before it is expanded, and the manual states the limits in the code."""

import re
from pathlib import Path

import pytest

from faults import churn
from faults.agent.monitor.connections import udp_counters
from faults.agent.queries import http_parser
from faults.agent.queries import model as question
from faults.damage import Damage
from runner import input_files, limits, yaml_size
from runner.input_files import size_text
from runner.networks import local, tls, topology
from runner.networks.drivers import nodes_of
from runner.networks.inventory import allowlist, ansible
from runner.observers import peer_lists
from runner.plan.planner import PlanError, make
from runner.plan.validate import size_limits
from runner.scenario import load, model
from runner.scenario.checks import predicates
from runner.scenario.document import yaml_parser
from runner.scenario.networks.topology import MAX_FILE_BYTES, MAX_FILE_EDGES
from runner.scenario.observers.observe_fields import ObserveFields
from runner.scenario.workloads import workload_fields

LIMITS = {
    "Scenario, network": size_text(yaml_parser.MAX_BYTES),
    "Values in a YAML file": yaml_size.MAX_VALUES,
    "Nesting depth": yaml_size.MAX_DEPTH,
    "Digits": yaml_parser.MAX_DIGITS,
    "Text that aliases": size_text(yaml_size.MAX_EXPANDED_BYTES),
    "Preset or predicate": size_text(limits.MAX_PLUGIN_FILE_BYTES),
    "Credential file": size_text(limits.MAX_CREDENTIAL_BYTES),
    "TLS certificate": size_text(tls._MAX_PEM_BYTES),
    "Ansible inventory": size_text(limits.MAX_INVENTORY_BYTES),
    "Terraform state": size_text(limits.MAX_DATA_BYTES),
    "Nodes": limits.MAX_NODES,
    "A [topology]": f"{size_text(MAX_FILE_BYTES)}, {MAX_FILE_EDGES:,} edges",
    "`degree`": topology.MAX_DEGREE,
    "Hosts": ansible.MAX_HOSTS,
    "Terraform or Consul": allowlist.MAX_HOSTS,
    "`repeat.times`": model.Repeat.model_json_schema()["properties"]["times"]["maximum"],
    "Faults in a timeline": size_limits.MAX_OCCURRENCES,
    "Leaves and joins": churn.MAX_EVENTS,
    "Fault intervals": size_limits.MAX_SPANS,
    "Predicates": predicates.MAX_LEAVES,
    "Nesting depth of a condition": predicates.MAX_LEVELS,
    "Workload requests": workload_fields.MAX_RATE_HZ,
    "Trials": limits.MAX_TRIALS,
    "`--jobs`": limits.MAX_JOBS,
    "Each of a node's": size_text(limits.MAX_DATA_BYTES),
    "Response to an observer": size_text(http_parser.MAX_BODY),
    "A node's [peer list]": f"{peer_lists.MAX_LENGTH:,} characters",
    "UDP flows": udp_counters.MAX_FLOWS,
    "Data folder": f"{local.MAX_DISK_BYTES >> 40} TiB",
    "Bits": Damage.model_json_schema()["properties"]["flip"]["anyOf"][0]["maximum"],
    "`messages`": ObserveFields.model_json_schema()["properties"]["messages"]["anyOf"][0]["maximum"],
    "Prometheus": size_text(question.LARGE),
}
HEAD = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 4, run: [x]}}\n"


def problems(rest, **options):
    loaded = load(HEAD + rest, **options)
    if loaded.problems:
        return "\n".join(map(str, loaded.problems))
    try:
        make(loaded.scenario, nodes_of(loaded.scenario.network), 1)
    except PlanError as error:
        return str(error)
    return ""


def test_documented_limits_match_the_code():
    page = (Path(__file__).parents[2] / "docs/reference/input-limits.md").read_text()
    rows = re.findall(r"^\| (.+) \| (\d.*) \|$", page, re.MULTILINE)
    for (label, stated), (start, limit) in zip(rows, LIMITS.items(), strict=True):
        assert label.startswith(start)
        assert stated == (limit if isinstance(limit, str) else f"{limit:,.0f}"), label


@pytest.mark.parametrize(
    "steps",
    [
        "{at: 1s, for: 900h, isolate: n1, flap: 100ms}",
        "{at: 1s, for: 1s, isolate: n1, flap: 0.0000001ms}",
        "{at: 1s, for: 11s, isolate: n1, flap: 1s, repeat: {times: 1000, every: 1m}}",
        "{at: 1s, for: 900h, churn: 100/s}",
        "{at: 1s, for: 1s, pause: n1, repeat: {times: 1000, every: 2s}}, " * 11,
    ],
    ids=["long flap", "fast flap", "repeated flap", "churn", "many repeats"],
)
def test_a_huge_timeline_is_refused(steps):
    assert "10,000" in problems(f"timeline: [{steps}]")


def test_a_timeline_at_its_limits_is_accepted(monkeypatch):
    monkeypatch.setattr(size_limits, "MAX_OCCURRENCES", 10)
    monkeypatch.setattr(size_limits, "MAX_SPANS", 10)
    assert not problems("timeline: [{at: 1s, for: 7s, isolate: n1, flap: 700ms}]")
    assert "reaches 11 faults" in problems("timeline: [{at: 1s, for: 7100ms, isolate: n1, flap: 700ms}]")
    assert "10 fault intervals" in problems("timeline: [{at: 1s, for: 20s, churn: 1/s}]")


def test_the_node_limit_applies_to_the_total_of_all_groups():
    groups = ", ".join(f"{{group: g{i}, names: g{i}n, count: 6000, run: [x]}}" for i in range(900))
    assert "reaches 12,000 nodes" in problems("", sets=[f"network.nodes=[{groups}]"])


def test_parameter_expansion_beyond_the_size_limit_is_rejected():
    assert "16 MiB" in problems(f"parameters: {{a: {'x' * 200_000}}}\nabout: {'$a ' * 1000}")


@pytest.mark.parametrize("header", ['X-A: "a\\r\\nb"', "X-A: café", '"X A:": b'])
def test_a_header_that_cannot_be_sent_is_refused(header):
    assert "header" in problems(
        f"workload: {{send: {{http: /$key, headers: {{{header}}}, ports: {{a: 80}}}}}}"
    )


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_credential_file_is_decoded_despite_a_byte_order_mark_or_crlf(tmp_path, encoding):
    (tmp_path / "login").write_bytes("me:pässword\r\n".encode(encoding))
    assert input_files.read_credential(tmp_path / "login") == "me:pässword"


def test_a_utf_16_file_is_refused_with_the_remedy(tmp_path):
    (tmp_path / "login").write_text("me:password", encoding="utf-16")
    with pytest.raises(OSError, match="save it as UTF-8"):
        input_files.read_credential(tmp_path / "login")


def test_an_endless_credential_file_is_refused_at_the_size_limit():
    with pytest.raises(OSError, match="limit of 64 KiB"):
        input_files.read_credential(Path("/dev/zero"))
