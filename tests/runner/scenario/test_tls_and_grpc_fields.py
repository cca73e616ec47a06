"""Invalid TLS and gRPC settings are reported before any node is queried."""

from pathlib import Path

import pytest

from runner.engine.observe.grpc_checks import grpc_problems
from runner.engine.observe.node_facts import QueryState
from runner.engine.observe.queries import NodeQuery, entry_without_credentials
from runner.networks.description import Observe
from runner.networks.tls import TlsFields, TlsUnavailable, resolve_tls
from runner.observers.grpc_method import grpc_method
from runner.scenario.document import yaml_parser
from runner.scenario.document.parse_context import Context
from runner.scenario.observers.observe import read_observe
from runner.scenario.problems import Report

QUERY = NodeQuery("n1", "n1", grpc_method("a.B/C", {}, None, 1, {"x": "x"}), spec=Observe(tls=TlsFields()))


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("grpc: a.B.C", "write package.Service/Method"),
        ("grpc: a.B/C, params: [1]", "must be a mapping"),
        ("http: /, messages: 1", "only with grpc"),
        ("command: [x], tls: true", "'tls' cannot be used with 'command'"),
        ("http: /, tls: {key: k.pem}", "'key' needs 'cert'"),
        ("http: /, tls: {ca: ca.pem, verify: false}", "has no effect"),
        ("http: /, tls: {cert: '-----BEGIN hidden'}", "write a path or {env: NAME}"),
        ("http: /, tls: {verfy: false}", "'verify'"),
    ],
)
def test_invalid_query_is_rejected(query, message):
    document = yaml_parser.read(f"observe: {{{query}, facts: {{x: x}}}}", "s.yaml")
    report = Report(document.where)
    read_observe(document.data["observe"], ("observe",), {"api": 1}, Context(report, {}, {}))
    (problem,) = map(str, report.found)
    assert message in problem
    assert "hidden" not in problem


@pytest.mark.parametrize("key", ["ca", "cert"])
@pytest.mark.parametrize("source", ["empty", "text", "missing", {"env": "SEATRIAL_UNSET"}])
def test_unusable_certificate_is_reported(tmp_path, key, source):
    (tmp_path / "empty").touch()
    (tmp_path / "text").write_text("not PEM")
    with pytest.raises(TlsUnavailable, match=f"'tls.{key}'"):
        resolve_tls(TlsFields.model_validate({key: source}), tmp_path, str)


def test_a_missing_certificate_does_not_disable_tls():
    assert entry_without_credentials(QUERY, 0.5, "", str)["tls"] == {"verify": True}


def test_source_file_given_as_a_descriptor_set_is_rejected_with_the_fix():
    (problem,) = grpc_problems([Observe(grpc="a.B/C", descriptors=__file__)], Path())
    assert "--descriptor_set_out" in problem


@pytest.mark.parametrize(
    ("outcome", "responds"), [("too large", None), ("gRPC query: x", None), ("timeout", False)]
)
def test_node_is_not_marked_unresponsive_if_its_query_fails_inside_seatrial(outcome, responds):
    state = QueryState(QUERY, max_missed_samples=2)
    state.update({"answers": {"n1": outcome}}, 0.0, lambda node, at: at)
    assert state.is_responsive is responds
