import json
from base64 import b64encode

import pytest

from runner.networks.agents.redaction import parse
from runner.networks.deploy import secret_values
from runner.networks.deploy.tool_errors import ToolErrors
from runner.redaction.log_files import redact_logs
from tests.builders.simulated_engine import simulated_run

TOKEN, KEY = "Zq7vCanary4pX91kLm", bytes(range(200, 232))


def deploy(value):
    ToolErrors().hide_secrets([{"kind": "Secret", "data": {"a": b64encode(value).decode()}}])


def stored(folder, line):
    (folder / "n1.log").write_text(line)
    redact_logs(folder)
    return (folder / "n1.log").read_text()


@pytest.mark.parametrize(
    ("value", "logged"),
    [
        (f"{TOKEN}\n".encode(), TOKEN),
        (TOKEN.encode(), b64encode(TOKEN.encode()).decode()),
        (f'listen_address = "x"\r\ntoken = "{TOKEN}"\r\n'.encode(), TOKEN),
        (f"-----BEGIN KEY-----\n{TOKEN}==\n-----END KEY-----".encode(), f"{TOKEN}=="),
        (KEY, KEY.hex()),
    ],
)
def test_a_secret_is_masked_in_stored_logs(tmp_path, value, logged):
    deploy(value)
    assert stored(tmp_path, f"listen_address with {logged}\n") == "listen_address with ***\n"


def test_compose_secrets_are_masked(tmp_path):
    (tmp_path / "key").write_bytes(KEY)
    secrets = {"a": {"file": str(tmp_path / "key")}, "b": {"environment": "B"}, "c": {"external": True}}
    secret_values.register_compose({"secrets": secrets}, {"B": TOKEN})
    assert stored(tmp_path, f"{KEY.hex()} and {TOKEN}") == "*** and ***"


def test_quoted_log_lines_are_masked_but_responses_keep_their_facts(monkeypatch, tmp_path):
    deploy(TOKEN.encode())
    response = {"body": json.dumps({"genesis": TOKEN})}
    assert parse(json.dumps(response).encode()) == response
    with simulated_run(monkeypatch, tmp_path, expect=[{"always": "no_crash"}]) as run:
        run.live.fail(f"n1 exited: {TOKEN}")
        run.end()
    assert TOKEN not in json.dumps(run.written)
