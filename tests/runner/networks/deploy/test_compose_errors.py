"""Compose's errors reach the user without the secrets that they quote."""

import json
import sys

import pytest

from runner.networks.base import Missing
from runner.networks.deploy import compose
from runner.networks.deploy.backend import backend_of
from runner.scenario import load

SECRET = "hunter2-Zq7v"


@pytest.fixture
def backend(tmp_path, monkeypatch):
    """Build a back end from files, with a Compose that prints ``out`` and fails if it prints ``err``."""

    def build(files, *, out="", err=""):
        for name, text in {"compose.yaml": "services: {n: {env_file: node.env}}", **files}.items():
            (tmp_path / name).write_text(text)
        script = f"import sys; print({out!r}); sys.exit({err or 0!r})"
        monkeypatch.setattr(compose, "compose_command", lambda: (sys.executable, "-S", "-c", script))
        monkeypatch.setenv("TOKEN", SECRET)
        deploy = {"compose": "compose.yaml"}
        network = {"driver": "docker", "deploy": deploy, "nodes": {"find": {"service": "validator"}}}
        scenario = load({"seatrial": 2, "network": network}, file=str(tmp_path / "test.yaml")).scenario
        return backend_of(scenario.network, name="trial", folder=str(tmp_path))

    return build


@pytest.mark.parametrize(
    ("files", "quoted"),
    [
        ({".env": f'KEY="{SECRET}\nB=2\n'}, f'"{SECRET}'),
        ({".env": f"KEY=a\n{SECRET}+x==\n"}, f'"{SECRET}+x=="'),
        ({".env": f"export KEY='{SECRET}' # the key\n"}, SECRET),
        ({"node.env": f"KEY={SECRET}\\${{x\n"}, json.dumps(f"{SECRET}\\${{x")),
        ({".env": f"KEY={SECRET * 60}"}, SECRET * 60),
        ({"compose.yaml": "services: {n: {init: $TOKEN}}"}, SECRET),
        ({"compose.yaml": "secrets: {key: {environment: TOKEN}}"}, SECRET),
        ({"compose.yaml": f"services: {{n: {{environment: ['KEY={SECRET}${{']}}}}"}, f"{SECRET}${{"),
    ],
    ids=["open quote", "stray line", "quoted", "escaped", "long", "shell", "secret", "literal"],
)
def test_rejection_by_compose_keeps_its_cause_but_not_the_value(backend, files, quoted):
    with pytest.raises(Missing, match="line 3: invalid") as error:
        backend(files, err=f"line 3: invalid {quoted}").survey()
    assert SECRET not in str(error.value)


def test_failure_of_a_container_is_recorded_with_its_names_but_without_its_variables(backend):
    environment = {"KEY": "resolved-by-compose", "MONIKER": "validator", "IMAGE": "chain:1.2.3"}
    service = {"image": "chain:1.2.3", "environment": environment}
    deployment = backend({}, out=json.dumps({"name": "mine", "services": {"validator": service}}))
    deployment.survey()
    deployment.ledger.gap("trial-validator-1 of chain:1.2.3: bad key resolved-by-compose")
    assert deployment.ledger.drain()[0]["text"] == "trial-validator-1 of chain:1.2.3: bad key ***"
