"""The syntax of ``deploy``, and its lifecycle with real ``up`` and ``down`` commands."""

import pytest

from runner.campaigns.gate.gate_file import shared_network
from runner.campaigns.trial_identity import changes_since, differences, of_run, of_scenario
from runner.engine.input_hashes import InputHashes
from runner.engine.run import RunOptions, run_scenario
from runner.networks import drivers
from runner.networks.base import NetworkError, nothing
from runner.networks.deploy import records
from runner.networks.deploy.tools import run_tool
from runner.records.run_directory import RunDirectory
from runner.scenario import load

COMMANDS = {"up": ["touch", "$deployment.$tag"], "down": ["rm", "-f", "$deployment.$tag"]}
COMPOSE = {"driver": "docker", "deploy": {"compose": "$tag.yaml"}, "nodes": {"find": {"service": "a"}}}


@pytest.fixture
def read(tmp_path, monkeypatch):
    monkeypatch.setenv("SEATRIAL_STATE", str(tmp_path / "state"))

    def loaded(**changes):
        nodes = {"count": 2, "find": {"netns": "$deployment-$name"}}
        network = {"driver": "attach", "deploy": COMMANDS, "nodes": nodes, **changes}
        document = {"seatrial": 2, "parameters": {"tag": "v1"}, "network": network}
        return load(document, file=str(tmp_path / "test.yaml"))

    return loaded


def deployed(scenario, folder):
    driver = drivers.driver_of(scenario.network, folder=scenario.folder)
    driver.deploy(folder, print, nothing)
    return driver


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"deploy": "$tag"}, "must be a mapping"),
        ({"deploy": {**COMMANDS, "compose": "a"}}, "exactly one of"),
        ({"deploy": {"up": ["$tag"]}}, "'up' needs 'down'"),
        ({"deploy": {**COMMANDS, "up": ["$name"]}}, "'$name' is not available"),
        ({"deploy": COMPOSE["deploy"]}, "needs driver docker"),
        ({**COMPOSE, "project": "mine"}, "each trial gets its own"),
        ({"setup": {"run": ["true"]}}, "add 'after: start'"),
    ],
)
def test_invalid_deploy_settings_give_exactly_one_error(read, changes, message):
    (problem,) = read(**changes).problems
    assert message in problem.message


def test_only_isolated_deployments_run_in_parallel(read):
    assert not shared_network(read().scenario.network)
    assert not shared_network(read(**COMPOSE).scenario.network)
    assert shared_network(read(nodes={"find": {"netns": "fixed"}}).scenario.network)


def test_deployment_variable_in_a_stored_scenario_resolves_to_the_name_of_the_new_deployment(read):
    nodes = {"find": {"service": "a"}, "names": ["a-1"]}
    scenario = read(driver="docker", project="$deployment", nodes=nodes).scenario
    driver = drivers.driver_of(load(scenario.resolved).scenario.network, folder=".")
    assert driver.network.place["project"] == driver.name


@pytest.mark.parametrize("file", ["v1.yaml", ".env", "node.toml"])
def test_trial_identity_changes_if_a_file_that_compose_uses_is_edited(read, tmp_path, file):
    (tmp_path / "v1.yaml").write_text("services: {n: {volumes: [./node.toml:/node.toml]}}")
    (tmp_path / file).write_text("a")
    before = of_scenario(read(**COMPOSE).scenario)
    (tmp_path / file).write_text("bb")
    assert file in differences(before, of_scenario(read(**COMPOSE).scenario))[0]


@pytest.mark.parametrize("name", ["NOTE", "UNSET", "TAG", "SEATRIAL_DEPLOYMENT", "UNUSED"])
def test_trial_identity_depends_only_on_the_shell_variables_that_compose_reads(
    read, tmp_path, monkeypatch, name
):
    (tmp_path / "v1.yaml").write_text("services: {n: {command: [$NOTE, $UNSET, $TAG, $SEATRIAL_DEPLOYMENT]}}")
    scenario = read(**{**COMPOSE, "deploy": {"compose": "v1.yaml", "env": {"TAG": "$tag"}}}).scenario
    monkeypatch.setenv("NOTE", "first-password")
    run = RunDirectory.create(tmp_path / "runs", "test")
    run.write_scenario(scenario)
    InputHashes(scenario).record_end(run)
    assert "first-password" not in run.inputs.read_text()
    assert changes_since(of_run(run.path), scenario) == []
    monkeypatch.setenv(name, "second")
    changed = [text.split()[2] for text in changes_since(of_run(run.path), scenario)]
    assert changed == ([name] if name in ("NOTE", "UNSET") else [])


def test_deploy_commands_require_allow_exec(read, tmp_path):
    outcome = run_scenario(read().scenario, out=tmp_path)
    assert outcome.exit_code == 2
    assert "--allow-exec" in outcome.problems[0]


def test_a_failed_up_command_is_reported_and_its_deployment_is_removed(read, tmp_path):
    up = ["sh", "-c", "touch $deployment.$tag; echo no quota >&2; exit 7"]
    scenario = read(deploy={**COMMANDS, "up": up, "logs": ["ls"]}).scenario
    outcome = run_scenario(scenario, out=tmp_path / "runs", options=RunOptions(allow_exec=True))
    assert outcome.exit_code == 4
    assert "'up' failed with code 7: no quota" in outcome.message
    assert ".v1" in (outcome.directory / "logs/network.log").read_text()
    assert [*tmp_path.glob("*.v1"), *tmp_path.glob("state/*")] == []


def test_heal_removes_only_abandoned_deployments(read, tmp_path):
    running, abandoned = (deployed(read().scenario, tmp_path) for _ in range(2))
    abandoned.keep()
    results = dict(records.heal_all())
    assert results[f"deployment {running.name}"].holder
    assert [file.stem for file in tmp_path.glob("*.v1")] == [running.name]
    assert running.close() == []
    assert list(records.heal_all()) == []


def test_heal_can_be_limited_to_the_deployments_of_one_folder(read, tmp_path):
    names = []
    for folder in (tmp_path / "gate/trials/one", tmp_path / "gate-2/trials/one"):
        folder.mkdir(parents=True)
        names.append((driver := deployed(read().scenario, folder)).name)
        driver.keep()
    assert list(dict(records.heal_all(tmp_path / "gate"))) == [f"deployment {names[0]}"]
    assert [file.stem for file in tmp_path.glob("*.v1")] == names[1:]


@pytest.mark.parametrize(("resource", "out"), [("a", "other"), ("b", "runs")], ids=["resource", "folder"])
def test_deployments_that_share_an_exclusive_resource_run_one_at_a_time(
    read, tmp_path, monkeypatch, resource, out
):
    def deploy(resource, folder, meanwhile):
        driver = drivers.driver_of(read().scenario.network, folder=str(tmp_path))
        monkeypatch.setattr(driver._backend, "exclusive_resources", lambda: [f"{tmp_path}{resource}"])
        folder.mkdir(parents=True)
        driver.deploy(folder, print, meanwhile)
        return driver

    first, waits = deploy("a", tmp_path / "runs/first", nothing), []

    def end_the_first():
        if not waits:
            waits.append([file.stem for file in tmp_path.glob("*.v1")])
            first.close()

    monkeypatch.setattr("runner.networks.deploy.tools.POLL_S", 600)  # only the wait for the turn calls back
    second = deploy(resource, tmp_path / out / "second", end_the_first)
    assert (waits, second.close()) == ([[first.name]], [])


def test_a_failed_removal_is_retried_by_heal(read, tmp_path):
    driver = deployed(read(deploy={**COMMANDS, "down": ["rm", "token"]}).scenario, tmp_path)
    assert "seatrial heal" in driver.close()[0]
    (tmp_path / "token").touch()
    (record,) = tmp_path.glob("state/*")
    record.chmod(0o666)
    assert "another user can write" in next(records.heal_all())[1].left[0]
    record.chmod(0o600)
    assert next(records.heal_all())[1].undone


def test_external_tool_that_exceeds_its_timeout_raises_a_network_error():
    with pytest.raises(NetworkError, match="'sleep' timed out"):
        run_tool(["sleep", "600"], within_s=0.01)
