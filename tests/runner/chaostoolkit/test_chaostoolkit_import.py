"""Importing experiments like those in Chaos Toolkit's tutorials: resulting scenarios and omissions."""

import json
from copy import deepcopy
from functools import reduce
from importlib.util import find_spec
from operator import getitem
from pathlib import Path
from random import Random

import pytest
from chaoslib.experiment import ensure_experiment_is_valid

from faults.chaostoolkit_fields import activity_timeout_s
from runner.chaostoolkit.translation.experiment_parser import ExperimentError, parse, read
from runner.chaostoolkit.translation.importer import import_
from runner.judge.signals.expressions import probes
from runner.scenario import load
from runner.scenario.checks.windows import within_and_hold

pytestmark = pytest.mark.long

EXPERIMENTS = sorted((Path(__file__).parent / "experiments").iterdir())
MISTAKEN = "not-all-of-it"
"""The toolkit does not take this one, either."""
NETWORK = "driver: local\nnodes: {count: 5, use: devnet}\n"

each = pytest.mark.parametrize("file", EXPERIMENTS, ids=lambda f: f.stem)


def modules(data):
    """Every module that an experiment names."""
    if isinstance(data, dict):
        found = {data["module"]} if isinstance(data.get("module"), str) else set()
        return found.union(*map(modules, data.values()))
    return set().union(*map(modules, data)) if isinstance(data, list) else set()


def missing(module):
    """Whether a module cannot be imported here."""
    try:
        return find_spec(module) is None
    except ModuleNotFoundError:
        return True


@pytest.mark.parametrize("file", [f for f in EXPERIMENTS if f.stem != MISTAKEN], ids=lambda f: f.stem)
def test_sample_experiment_is_valid_for_chaos_toolkit(file, monkeypatch):
    experiment = read(file)
    lacking = [m for m in modules(experiment) if missing(m)]
    if lacking:
        pytest.skip(f"not installed: {', '.join(lacking)}")
    for name in ("CHECKOUT_URL", "CHECKOUT_CONTEXT"):
        monkeypatch.setenv(name, "here")
    ensure_experiment_is_valid(experiment)


@each
def test_experiment_imports_as_a_valid_scenario(file, snapshot, tmp_path):
    imported = import_(read(file))
    assert imported.text == snapshot(name="scenario")
    assert [str(item) for item in imported.left_out] == snapshot(name="left out")
    (tmp_path / "network.yaml").write_text(NETWORK)
    scenario = tmp_path / "scenario.yaml"
    scenario.write_text(imported.text)
    assert load(scenario, network=tmp_path / "network.yaml").problems == []


@each
def test_every_part_that_the_import_leaves_out_is_noted_in_a_comment_in_the_scenario(file):
    imported = import_(read(file))
    comments = " ".join(line.lstrip("# ") for line in imported.text.splitlines() if line.startswith("#"))
    for item in imported.left_out:
        assert str(item) in comments


def test_imported_scenario_fails_to_load_if_the_experiment_defines_no_network():
    imported = import_(read(EXPERIMENTS[0]))
    assert "write 'network: FILE' here" in imported.text
    assert [p.message[:24] for p in load(imported.text, file="x.yaml").problems] == [
        "'network' is missing: wr"
    ]


def test_imported_step_is_renamed_if_it_collides_with_a_node_name(tmp_path):
    (tmp_path / "net.yaml").write_text(NETWORK)
    poke = {"type": "action", "name": "N1", "provider": {"type": "process", "path": "true"}}
    imported = import_({"title": "x", "method": [poke]}, network="net.yaml", file=str(tmp_path / "x.yaml"))
    assert "name: n1_2" in imported.text
    assert load(imported.text, file=str(tmp_path / "x.yaml")).problems == []


def test_imported_scenario_is_marked_as_complete_only_if_the_experiment_defines_a_network():
    assert not import_(read(EXPERIMENTS[0])).complete
    [own] = [f for f in EXPERIMENTS if f.stem == "own-faults"]
    assert import_(read(own)).complete


def test_unknown_hypothesis_strategy_is_reported():
    given = {"title": "x", "method": [], "runtime": {"hypothesis": {"strategy": "weird"}}}
    [left] = import_(given).left_out
    assert str(left).startswith("the strategy 'weird' of the hypothesis: treated as 'default'")


def test_network_is_imported_from_the_scenario_file_given_to_the_seatrial_control(tmp_path):
    network = "driver: local\n  nodes: {count: 3, run: [./node.sh], ports: {p2p: 7000}}\n"
    (tmp_path / "testnet.yaml").write_text(f"seatrial: 2\nnetwork:\n  {network}")
    provider = {"type": "python", "module": "runner.chaostoolkit.controls"}
    named = {**provider, "arguments": {"scenario": str(tmp_path / "testnet.yaml")}}
    imported = import_({"title": "x", "method": [], "controls": [{"name": "seatrial", "provider": named}]})
    loaded = load(imported.text, file="x.yaml")
    assert loaded.problems == []
    assert (loaded.scenario.folder, len(loaded.scenario.network.groups[0].members)) == (str(tmp_path), 3)


DEEP = "[" * 100_000


def bomb(first, more):
    """Build a YAML bomb with a billion values.

    ``more`` is a template for ten references to the previous line.
    """
    lines = [f"a{i}: &a{i} {more.format(', '.join([f'*a{i - 1}'] * 10))}" for i in range(1, 12)]
    return "\n".join([f"a0: &a0 {first}", *lines, "method: []"])


@pytest.mark.parametrize(
    ("file", "text", "message"),
    [
        ("x.json", '{"title": "x",', "x.json:1:15: not JSON"),
        ("x.json", '{"method": [], "method": []}', "'method' is given twice"),
        ("x.json", '{"method": [], "a": NaN}', "NaN is not a finite number"),
        ("x.json", '{"method": [], "a": ' + "9" * 5000 + "}", "more than 18 digits"),
        ("x.json", '{"method": [], "a": "\\ud800"}', "invalid Unicode"),
        ("x.json", DEEP, "nested deeper"),
        ("x.yaml", DEEP, "depth"),
        ("x.yaml", "title: x\nmethod: [", "not YAML"),
        ("x.yaml", "method: []\nmethod: []", "'method' is given twice"),
        ("x.yaml", "method: !!python/object/apply:os.system [ls]", "could not determine a constructor"),
        ("x.yaml", "method: &a [*a]", "stands for nothing that is complete there"),
        ("x.yaml", bomb("[x]", "[{}]"), "more than 100000 values"),
        ("x.yaml", bomb("{x: 1}", "{{<<: [{}]}}"), "more than 100000 values"),
        ("x.yaml", "method: []\nat: 2024-13-01", "an invalid date"),
        ("x.yaml", "", "not an experiment"),
        ("x.yaml", "title: x", "the list 'method' is missing"),
        ("x.yaml", "seatrial: 2\ntimeline: []", "already a scenario"),
        ("x.yaml", "x" * (1 << 20) + "x", "limit of 1 MiB"),
        ("x.yaml", b"\xff\xfe", "not UTF-8"),
    ],
    ids=lambda v: v[:30] if isinstance(v, str) else None,
)
def test_malformed_experiment_gives_a_one_line_error(file, text, message):
    with pytest.raises(ExperimentError) as error:
        parse(text if isinstance(text, bytes) else text.encode(), file)
    assert message in str(error.value)
    assert "\n" not in str(error.value)


def all_paths(data, path=()):
    """Yield the path of every value in a document."""
    items = data.items() if isinstance(data, dict) else enumerate(data) if isinstance(data, list) else ()
    return [w for key, value in items for w in [(*path, key), *all_paths(value, (*path, key))]]


ODD = [
    None,
    "",
    0,
    -1.5,
    True,
    [],
    {},
    [None],
    {"a": None},
    ["x"],
    {"ref": "x"},
    "${x}",
    "a\nb",
    "# x",
    "nodes",
]


@pytest.mark.sampled(1)
@pytest.mark.parametrize("seed", range(8))
def test_mutated_experiment_imports_or_fails_with_a_one_line_error(seed):
    rng = Random(seed)
    refused = []
    for _ in range(50):
        experiment = read(rng.choice(EXPERIMENTS))
        for _ in range(rng.randint(1, 3)):
            *path, last = rng.choice(all_paths(experiment))
            inner = reduce(getitem, path, experiment)
            inner[last] = deepcopy(rng.choice(ODD))
        try:
            import_(parse(json.dumps(experiment).encode(), "x.json"))  # it checks itself that the text loads
        except ExperimentError as error:
            refused.append(str(error))
    assert [text for text in refused if len(text.splitlines()) != 1] == []


def test_invalid_arguments_of_a_seatrial_action_are_reported():
    provider = {"type": "python", "module": "runner.chaostoolkit.actions", "func": "kill"}
    action = {"type": "action", "name": "x", "provider": {**provider, "arguments": {"for_": "long"}}}
    with pytest.raises(ExperimentError, match=r"'long'.*kill"):
        import_({"title": "x", "method": [action]})


def waiting_for(*providers, pause=0, **more):
    probes = [
        {"type": "probe", "name": f"p{i}", "tolerance": 0, "provider": p} for i, p in enumerate(providers)
    ]
    action = {"type": "action", "name": "restart", "provider": {"type": "process", "path": "true"}}
    hypothesis = {"title": "back", "probes": probes}
    method = [{**action, "pauses": {"after": pause}}]
    return import_({"title": "t", "steady-state-hypothesis": hypothesis, "method": method, **more})


SCRIPT = {"type": "process", "path": "wait"}
PAGE = {"type": "http", "url": "http://localhost/"}
FUNCTION = {"type": "python", "module": "rollouts", "func": "wait"}


@pytest.mark.parametrize(
    ("providers", "pause", "before_s", "after_s"),
    [
        ([SCRIPT], 0, 60, 10),
        ([{**SCRIPT, "timeout": 300}], 0, 300, 300),
        ([{**SCRIPT, "timeout": 8}], 2, 60, 10),
        ([{**SCRIPT, "timeout": 20}, {**PAGE, "timeout": [5, 25]}], 4, 60, 54),
        ([{**PAGE, "timeout": 3}], 4, 60, 4),
        ([{**PAGE, "timeout": "${patience}"}], 0, 60, 45),
        ([{**FUNCTION, "arguments": {"timeout": 120}}], 0, 120, 120),
        ([{**FUNCTION, "arguments": {"timeout": "soon"}}], 0, 60, 10),
    ],
)
def test_imported_expectation_deadlines_are_long_enough_for_the_probe_timeouts(
    providers, pause, before_s, after_s
):
    imported = waiting_for(*providers, pause=pause, configuration={"patience": 45})
    scenario = load(imported.text + "network: {driver: local, nodes: {count: 1, use: devnet}}\n").scenario
    assert [within_and_hold(one, {})[0] for one in scenario.expect] == [before_s, after_s]
    assert sum(map(activity_timeout_s, probes(scenario).values())) >= after_s - pause
    assert any(f"within {after_s}s" in note for note in imported.notes) is (after_s != pause)
