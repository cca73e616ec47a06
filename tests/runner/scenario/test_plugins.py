"""Scenarios use installed plug-ins, predicate files and preset files, and stored runs outlive them."""

import sys

import pytest

from faults import plugins
from runner.campaigns import trial_identity
from runner.engine.exec_policy import exec_problems
from runner.judge.judge import judge
from runner.networks.drivers import DRIVERS
from runner.predicates.predicate import catalogue
from runner.scenario import load
from runner.scenario.files import predicate_files
from runner.scenario.files.preset_files import INSTALLED
from tests.builders.journals import Journal, World, names
from tests.builders.plugin_package import PREDICATES, install

DEVNET = "seatrial: 2\nnetwork: {driver: local, nodes: {count: 3, use: devnet}}\n"
WITH_FILE = DEVNET + "predicates: checks.py\nexpect: [{always: below}, {always: {not: {below: -1}}}]\n"
WITH_PRESET = (
    "seatrial: 2\nnetwork: {driver: local, nodes: {count: 3, run: [x], ports: {api: 80}}, observe: USE}\n"
    "workload: USE\nexpect: [{always: tip > 0}]\n"
)
PRESET = """
observe: {http: /status, ports: {api: 80}, facts: {tip: height}}
send: {http: /kv/$key, method: PUT, body: $name, ports: {api: 80}}
find: {http: /kv/$key, ports: {api: 80}}
"""


@pytest.fixture(autouse=True)
def restart(tmp_path, monkeypatch):
    """Put ``site`` on the path. Return a function that forgets all plug-ins, as a new process does."""

    def forget():
        plugins._entry_points.cache_clear()
        sys.modules.pop("extra", None)
        monkeypatch.setattr(predicate_files, "_executed", {})
        for registry in (catalogue(), INSTALLED, DRIVERS):
            for cache in ("_added", "_plugins", "_errors"):
                monkeypatch.setattr(registry, cache, {})

    (tmp_path / "site").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path / "site")
    forget()
    yield forget
    sys.modules.pop("extra", None)


def valid(text, **options):
    loaded = load(text, **options)
    assert not loaded.problems
    return loaded.scenario


def results(scenario):
    judged = judge(scenario, Journal(World(names(3)), 12).events()).expectations
    return [one.verdict for one in judged[: len(scenario.explicit)]]


def test_scenario_that_uses_only_built_in_names_loads_without_scanning_plugin_entry_points():
    valid(
        DEVNET + "define: {ok: [up, synced]}\ntimeline: [{at: 1s, for: 1s, kill: n1}]\nexpect: [{always: ok}]"
    )
    assert plugins._entry_points.cache_info().misses == 0


def test_missing_plugin_makes_only_its_own_expectations_unknown_in_a_stored_run(tmp_path, restart):
    install(tmp_path / "site", "extra", PREDICATES, predicates={"below": "Below"})
    ran = valid(DEVNET + "expect: [{always: below}, {always: {not: {below: -1}}}, {always: height < 2}]")
    assert results(ran) == ["held", "held", "violated"]
    assert [plugin[:3] for plugin in ran.plugins] == [("predicate", "below", "extra 1.0")]
    (tmp_path / "site/extra.py").write_text(PREDICATES + "# edited")
    restart()
    assert "whose code has changed" in load(ran.resolved).notes[0]
    (tmp_path / "site").rename(tmp_path / "gone")
    restart()
    stored = valid(ran.resolved)
    assert results(stored) == ["unknown", "unknown", "violated"]
    assert "extra 1.0, which is not installed" in stored.unavailable[0]


def test_a_broken_package_affects_only_scenarios_that_need_it(tmp_path):
    install(
        tmp_path / "site", "extra", "1 / 0", predicates=dict.fromkeys(["below", "up", "synced", "ok"], "X")
    )
    assert "below" not in dict(catalogue())
    assert not valid(DEVNET + "define: {ok: [up, synced]}\nexpect: [{always: ok}]").plugins
    [problem] = load(DEVNET + "expect: [{always: below}]").problems
    assert "from extra 1.0 cannot be used: importing extra:X raised ZeroDivisionError" in problem.message


def test_two_packages_cannot_declare_one_name(tmp_path):
    for package in ("extra", "other"):
        install(tmp_path / "site", package, PREDICATES, predicates={"below": "Below"})
    assert "more than once" in load(DEVNET + "expect: [{always: below}]").problems[0].message


def test_a_predicate_file_is_executed_only_with_allow_exec(tmp_path):
    (tmp_path / "checks.py").write_text(PREDICATES + "open('executed', 'w').close()")
    checked = valid(WITH_FILE)
    assert results(checked) == results(valid(checked.resolved)) == ["unknown", "unknown"]
    assert "--allow-exec" in exec_problems(checked)[0].message
    assert not (tmp_path / "executed").exists()
    (tmp_path / "checks.py").write_text(PREDICATES)
    assert results(valid(checked.resolved, allow_exec=True)) == ["held", "held"]
    assert (tmp_path / "executed").exists()
    assert "below" not in catalogue()
    edited = valid(WITH_FILE)
    assert edited.unavailable
    assert trial_identity.differences(*map(trial_identity.of_scenario, (checked, edited)))


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("def check(self, facts):", "def check(", "invalid Python"),
        ("from seatrial", "from nowhere", "checks.py:2: ModuleNotFoundError"),
        ('name="level"', 'name="up"', "already a predicate 'up'"),
        ('("height",)', '"height"', "must list the facts"),
        ('("height",)', '("hieght",)', "did you mean 'height'"),
        ("def check(self, facts)", "def examine(self, facts)", "must define 'check'"),
        ("    limit:", "    cumulative = True\n    limit:", "must not override 'cumulative'"),
        ("limit: int", 'limit: "Undefined"', "Undefined"),
    ],
)
def test_invalid_predicate_file_is_rejected_with_a_specific_error(tmp_path, old, new, message):
    (tmp_path / "checks.py").write_text(PREDICATES.replace(old, new))
    problems = load(WITH_FILE, allow_exec=True).problems
    assert problems
    assert all(message in problem.message for problem in problems)


@pytest.mark.parametrize("use", ["kv.yaml", "kv"])
def test_stored_scenario_still_loads_after_its_preset_file_is_deleted(tmp_path, restart, use):
    (tmp_path / "kv.yaml").write_text(PRESET)
    install(tmp_path / "site", "extra", "PATH = 'kv.yaml'", presets={"kv": "PATH"})
    ran = valid(WITH_PRESET.replace("USE", use))
    assert ran.network.observe[0].facts == {"tip": "height"}
    assert ran.workload[0].name == "kv"
    (tmp_path / "kv.yaml").unlink()
    restart()
    stored = valid(ran.resolved)
    assert (stored.network, stored.workload, stored.plugins) == (ran.network, ran.workload, ran.plugins)


def test_commands_in_a_preset_file_require_allow_exec(tmp_path):
    (tmp_path / "kv.yaml").write_text(
        "observe: {command: [a], facts: {tip: h}}\nsend: {command: [b, $key]}\nfind: {program: [c]}"
    )
    assert len(exec_problems(valid(WITH_PRESET.replace("USE", "kv.yaml")))) == 3


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (PRESET.replace("method:", "metod:"), "kv.yaml:3:24: unknown key 'metod'"),
        ("observe: kv.yaml", "only bundled presets"),
        ("[]", "'observe' is missing"),
    ],
)
def test_errors_in_a_preset_file_are_reported_with_their_position(tmp_path, text, message):
    (tmp_path / "kv.yaml").write_text(text)
    assert message in "\n".join(map(str, load(WITH_PRESET.replace("USE", "kv.yaml")).problems))


DRIVER = """
from typing import ClassVar
from pydantic import field_validator
from runner.networks.config import DriverKeys
from runner.networks.drivers import DriverEntry

class Keys(DriverKeys):
    rack: str = ""
    required_keys: ClassVar = {"rack": "the rack's name"}
    _own: ClassVar = 1
    MEMBER

    @field_validator("rack")
    @classmethod
    def strip(cls, rack):
        return rack.strip()

ENTRY = DriverEntry(ARGUMENT="runner.networks.attach:AttachDriver", keys="extra:Keys")
"""


@pytest.mark.parametrize(
    ("member", "argument", "rejected"),
    [
        ("is_local = True", "driver_class", None),
        ("", "made_by", "made_by"),
        ("needed: ClassVar = {}", "driver_class", "defines needed"),
        ("here = True", "driver_class", "here"),
        ("@classmethod\n    def unable(cls, network, condition): ...", "driver_class", "defines unable"),
    ],
)
def test_a_driver_with_a_property_that_nothing_reads_is_rejected(tmp_path, member, argument, rejected):
    source = DRIVER.replace("MEMBER", member).replace("ARGUMENT", argument)
    install(tmp_path / "site", "extra", source, drivers={"rack": "ENTRY"})
    network = "{driver: rack, rack: a, nodes: {count: 1, find: {netns: $name}}}"
    problems = [str(problem) for problem in load(f"seatrial: 2\nnetwork: {network}").problems]
    assert [rejected in problem for problem in problems[:1]] == ([True] if rejected else [])
