"""Credentials appear in queries and nowhere else."""

import base64
import json
from pathlib import Path

import pytest

from runner.engine.credentials import CredentialUnavailable, headers_of, missing_variables
from runner.engine.observe.queries import NodeQuery, build_queries, fetch_entry
from runner.engine.observe.sampler import Sampler
from runner.networks.agents import redaction
from runner.redaction import redact, register
from runner.scenario import load

TEXT = """seatrial: 2
network:
  driver: local
  nodes: {{run: [x], ports: {{rpc: 80}}}}
  observe: {{{way}, facts: {{name: name}}, {more}}}
"""


def scenario_with_query(more, source="http: /"):
    loaded = load(TEXT.format(way=source, more=more))
    assert not loaded.problems
    return loaded.scenario


def put(text):
    return text.replace("$data", "data")


def test_credentials_are_sent_as_http_headers_and_redacted_in_output(tmp_path, monkeypatch):
    monkeypatch.setenv("MINE", "from-outside\n")
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "cookie").write_text("user:pass word\n")
    written = "login: {file: $data/cookie}, headers: {X-Key: {env: MINE}, Accept: text/plain}"
    one = scenario_with_query(written).network.observe[0]
    basic = base64.b64encode(b"user:pass word").decode()
    expected = {"X-Key": "from-outside", "Accept": "text/plain", "Authorization": f"Basic {basic}"}
    assert headers_of(one, tmp_path, put) == expected
    assert headers_of(scenario_with_query("token: {env: MINE}").network.observe[0], tmp_path, put) == {
        "Authorization": "Bearer from-outside"
    }
    assert {redact(text) for text in ("from-outside", "user:pass word", "pass word", basic)} == {"***"}


def test_unset_environment_variable_is_reported_before_the_run(monkeypatch):
    monkeypatch.delenv("NOBODYS", raising=False)
    (problem,) = missing_variables(scenario_with_query("token: {env: NOBODYS}").network.observe)
    assert "NOBODYS" in problem


def test_missing_credential_file_raises_credential_unavailable(tmp_path):
    with pytest.raises(CredentialUnavailable, match="cookie cannot be read"):
        headers_of(scenario_with_query("login: {file: cookie}").network.observe[0], tmp_path, put)


def test_stored_scenario_contains_no_secret(monkeypatch):
    monkeypatch.setenv("MINE", "from-outside")
    configured = scenario_with_query("token: {env: MINE}")
    assert "from-outside" not in json.dumps(configured.resolved)
    assert load(configured.resolved).scenario.network.observe == configured.network.observe


def test_inline_secret_is_rejected():
    text = TEXT.format(way="http: /", more="headers: {Authorization: Bearer abc}")
    (problem,) = load(text).problems
    assert "write {env: NAME} or {file: PATH}" in problem.message


@pytest.mark.parametrize(
    ("outcome", "body"),
    [
        (True, {"name": "x from-outside"}),
        (True, "from-outside is no JSON"),
        ("exit code 1: bad password from-outside", None),
    ],
)
def test_secret_echoed_by_a_node_is_redacted(outcome, body):
    scenario = scenario_with_query("every: 1s")
    sampler = Sampler(("n1",), build_queries(scenario, ("n1",)))
    register("from-outside")
    text = body if isinstance(body, str) else json.dumps(body)
    sample = {"at": 1.0, "answers": {"n1": outcome}, "bodies": {"n1": text}}
    out = json.dumps(
        sampler.convert(redaction.parse(json.dumps(sample).encode()), 1.0, lambda node, at: at, None)
    )
    assert "from-outside" not in out
    assert "***" in out


def test_query_command_receives_its_secrets_as_environment_variables(monkeypatch):
    monkeypatch.setenv("MINE", "from-outside")
    scenario = scenario_with_query("env: {PASSWORD: {env: MINE}, LANG: C}", source="command: [tool, $name]")
    (one,) = build_queries(scenario, ("n1",))["n1"]
    assert isinstance(one, NodeQuery)
    entry = fetch_entry(one, 0.5, Path("/home"), "10.0.0.1", lambda text: text.replace("$name", "n1"))
    assert entry["command"] == ["tool", "n1"]
    assert entry["env"] == {"PASSWORD": "from-outside", "LANG": "C"}
    assert "port" not in entry
