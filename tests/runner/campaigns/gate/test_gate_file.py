"""Parsing of gate files, and errors with source positions."""

from fractions import Fraction

import pytest

from runner.campaigns.gate.gate_file import read_gate
from runner.campaigns.model import Reset
from runner.campaigns.trials.network_reset import missing

SCENARIO = """seatrial: 1
name: split
parameters: {lasting: 3s, few: 1}
sweep: {lasting: [2s, 4s], few: [1, 2]}
network: {driver: local, nodes: {count: 5, use: devnet}}
timeline:
  - {at: 1s, for: $lasting, isolate: {pick: $few}, name: split}
expect:
  - {after: split, within: 8s, that: connected}
  - {always: {no_conflict: finalized}}
"""


@pytest.fixture
def read(tmp_path):
    (tmp_path / "split.yaml").write_text(SCENARIO)
    (tmp_path / "bare.yaml").write_text("seatrial: 1\n")
    (tmp_path / "plain.yaml").write_text(
        "seatrial: 1\nnetwork: {driver: local, nodes: {count: 3, use: devnet}}\n"
    )
    (tmp_path / "small.yaml").write_text("driver: local\nnodes: {count: 4, use: devnet}\n")

    def call(text):
        file = tmp_path / "gate.yaml"
        file.write_text(text)
        return read_gate(file)

    return call


def test_gate_file_with_every_option_is_parsed(read, tmp_path):
    found = read("""
seatrial: 1
gate: launch
about: What a release must pass.
network: small.yaml
scenarios:
  - {file: split.yaml, times: 20, set: {lasting: 7s, network.nodes.count: 6}}
  - {file: split.yaml, times: 2, sweep: true, name: swept}
  - {file: split.yaml, network: small.yaml, name: small}
  - {file: bare.yaml}
baseline: before/gate.json
pass: {held: 19 of 20, never: no_conflict, inconclusive: 5%, slower: 50%}
undisturbed: 2
reset: {run: [make, fresh]}
limits: {time: 3h, parallel: 4}
""")
    assert found.problems == ()
    gate = found.gate
    assert (gate.name, gate.undisturbed, gate.time_s, gate.parallel) == ("launch", 2, 10800, 4)
    assert gate.reset.run == ("make", "fresh")
    assert gate.baseline == str(tmp_path / "before/gate.json")
    rules = gate.rules
    assert (rules.held, rules.never, rules.slower) == (Fraction(19, 20), ("no_conflict",), 0.5)
    assert [rules.allowed_failures(n) for n in (10, 20, 40)] == [0, 1, 2]
    assert rules.allowed_inconclusive(gate.trials()) == 2
    assert [s.name for s in gate.series] == [
        "split",
        *(f"swept lasting={lasting} few={few}" for lasting in ("2s", "4s") for few in (1, 2)),
        "small",
        "bare",
    ]
    assert gate.series[0].params == {"lasting": "7s"}
    assert gate.series[0].sets == {"network.nodes.count": "6"}
    assert gate.series[4].params == gate.series[4].values == {"lasting": "4s", "few": "2"}
    small = str(tmp_path / "small.yaml")
    assert [s.network for s in gate.series] == [*[""] * 5, small, small], "a scenario's own network stays"


def gate(scenarios="[{file: split.yaml}]", more=""):
    return f"seatrial: 1\ngate: x\nscenarios: {scenarios}\n{more}"


@pytest.mark.parametrize(
    ("text", "position", "message"),
    [
        ("", (1, 1), "a gate file must be a mapping"),
        ("seatrial: 1\ngate: x\n", (1, 1), "'scenarios' is missing"),
        (gate("[]"), (3, 12), "must not be empty"),
        (gate("[{file: nobody.yaml}]"), (3, 20), "cannot be read"),
        (gate("[{file: split.yaml, tims: 3}]"), (3, 32), "did you mean 'times'?"),
        (gate("[{file: plain.yaml, sweep: true}]"), (3, 39), "has no 'sweep'"),
        (gate("[{file: split.yaml}, {file: split.yaml}]"), (3, 33), "duplicate scenario name"),
        (gate("[{file: split.yaml, set: {lasting: soon}}]"), (3, 37), "'soon'"),
        (gate(more="pass: {held: 21 of 20}"), (4, 14), "expected a ratio (19 of 20)"),
        (gate(more="pass: {held: most}"), (4, 14), "expected a ratio (19 of 20)"),
        (gate(more="pass: {never: [no_conflicts]}"), (4, 16), "did you mean 'no_conflict'?"),
        (gate(more="pass: {never: never_back}"), (4, 15), "no scenario checks 'never_back'"),
        (gate(more="pass: {slower: 2}"), (4, 16), "positive percentage (50%)"),
        (gate(more="limits: {time: 2 epochs}"), (4, 16), "invalid time limit"),
        (gate(more="limits: {time: 2 h}"), (4, 16), "without the space: 2h"),
        (gate(more="limits:"), (4, 1), "'limits' has no value"),
        (gate(more="brief: yes"), (4, 8), "write true"),
        (gate("[{file: split.yaml, sweep: off}]"), (3, 39), "write false"),
        (gate("[{file: split.yaml, times: true}]"), (3, 39), "true is not a number"),
        (gate(more="undisturbed: true"), (4, 14), "true is not a number"),
        (gate(more="reset: {run: make fresh}"), (4, 14), "write [make, fresh]"),
        (gate(more="reset: {run: make stop; make}"), (4, 14), "write [sh, -c, 'make stop; make']"),
        (gate().replace("1", "'1'"), (1, 11), "without quotes"),
        (gate().replace(": x", ":\u00a0x"), (2, 6), "no-break space"),
        (gate().replace("x\n", "x\n\u2013 y\n"), (3, 1), "type a plain '-'"),
        ("```yaml\n" + gate(), (1, 1), "Markdown code fence: remove it"),
        (gate("[{file: split.yaml, times: 20000}]"), (3, 39), "must be <= 10000"),
    ],
)
def test_errors_are_reported_with_line_and_column(read, text, position, message):
    found = read(text)
    assert found.gate is None
    first = found.problems[0]
    assert message in first.message
    assert first.file.endswith(".yaml")
    assert (first.line, first.column) == position


def test_gate_warns_if_a_scenario_injects_no_fault_or_omits_a_predicate_of_the_never_rule(read):
    found = read(gate("[{file: split.yaml}, {file: plain.yaml}]", "pass: {never: no_conflict}"))
    assert found.warnings == [
        "'never' predicate 'no_conflict' is not checked by plain",
        "no fault is injected in plain",
    ]


def test_gate_warns_that_byzantine_nodes_are_not_checked(read, tmp_path):
    (tmp_path / "plain.yaml").write_text(
        SCENARIO.replace("timeline:", "timeline:\n  - {at: 1s, byzantine: n1}")
    )
    assert read(gate("[{file: plain.yaml}]")).warnings == ["Byzantine nodes are not checked in split"]


def test_unused_network_and_reset_settings_cause_warnings(read):
    found = read(gate(more="network: small.yaml\nreset: {run: [nobody-has-this]}"))
    assert [w.partition(" is not used")[0] for w in found.warnings] == ["'network'", "'reset'"]
    assert not found.missing


def test_tilde_is_expanded_in_paths(read, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / "bare.yaml").write_text("seatrial: 1\nnetwork: ~/small.yaml\n")
    assert read(gate("[{file: bare.yaml}]")).gate
    found = read(
        gate("[{file: ~/split.yaml}]", "baseline: ~/before\nreset: {run: [~/fresh.sh, ~/data]}")
    ).gate
    assert found.series[0].file == str(tmp_path / "split.yaml")
    assert found.baseline == str(tmp_path / "before")
    assert found.reset.run == (str(tmp_path / "fresh.sh"), str(tmp_path / "data"))


def test_baseline_value_last_is_a_keyword_unless_a_folder_named_last_exists(read, tmp_path):
    assert read(gate(more="baseline: last")).gate.baseline == "last"
    (tmp_path / "last").mkdir()
    assert read(gate(more="baseline: last")).gate.baseline == str(tmp_path / "last")


@pytest.mark.parametrize(
    ("program", "why"),
    [
        ("nobody-has-this", "not in PATH"),
        ("fresh.sh", "write ./fresh.sh"),
        ("./fresh.sh", "chmod +x"),
        ("./nobody", "'./nobody' was not found in"),
        ("sh", ""),
    ],
)
def test_missing_reset_program_is_reported(tmp_path, program, why):
    (tmp_path / "fresh.sh").write_text("#!/bin/sh\n")
    problem = missing(Reset((program,)), str(tmp_path))
    assert why in problem if why else not problem
