"""On any network, the standard gate's faults meet the candidate, and its decision says what they covered."""

import json
import random
import shutil
from dataclasses import replace
from types import SimpleNamespace

import pytest

from faults.node_pool import NodeInfo
from faults.upgrade import FIRST_VERSION
from runner.campaigns.gate import folder
from runner.campaigns.gate.candidate.regressions import compare
from runner.campaigns.gate.candidate.scope import standard_gate, standard_scenarios
from runner.campaigns.gate.candidate.shared_trials import scenario_names
from runner.campaigns.gate.decision import decide
from runner.campaigns.gate.gate_file import read_gate, scenario_of
from runner.campaigns.model import Candidate, GateTrial
from runner.campaigns.scheduler import early_end
from runner.campaigns.trials.symptoms import failures_in
from runner.networks.drivers import nodes_of
from runner.records.blind_spots import Incident
from runner.records.cause import Cause
from runner.records.comparison import TrialComparison
from runner.records.standard_checks import NotChecked
from runner.records.stops import StopVerdict
from runner.records.verdict import FaultVerdict, Interval
from runner.reports.digest.gate import gate_digest
from runner.reports.gate import render_text
from runner.scenario.checks.standard_checks import standard_checks
from runner.scenario.portable.needs import F_IS_ZERO_IF_EQUAL
from tests.runner.campaigns.builders import gate, results
from tests.runner.campaigns.gate.planned_faults import NODES, OPERATIONS, occurrences
from tests.runner.campaigns.gate.test_differences import CPU

pytestmark = pytest.mark.long

HALT = {"when": {"log": "NEEDED"}, "within": "2m"}
CANDIDATE = Candidate({"nodes": "new"}, "old", ["n1"])


def read(tmp_path, file=None, survey=None, **keys):
    network = {"driver": "local", "observe": "cometbft", "nodes": NODES, **keys}
    (tmp_path / "network.yaml").write_text(json.dumps({k: v for k, v in network.items() if v}, indent=1))
    return read_gate(file or standard_gate(), network=tmp_path / "network.yaml", survey=survey)


def only(tmp_path, *names):
    file = shutil.copytree(standard_gate().parent, tmp_path / "copy") / "gate.yaml"
    lines = file.read_text().splitlines(keepends=True)
    file.write_text("".join(one for one in lines if "file:" not in one or any(n in one for n in names)))
    return file


@pytest.mark.parametrize(("keys", "runs_contracts"), [({}, True), ({"contracts": False}, False)])
def test_an_evm_workload_runs_contracts_by_default(tmp_path, keys, runs_contracts):
    workload = {"send": {"use": "evm", "key": {"env": "KEY"}}, "rate": "4/s", **keys}
    loaded = read(tmp_path, only(tmp_path, "upgrade"), observe="evm", workload=workload)
    assert {one.workload[0].contracts for one in loaded.scenarios.values()} == {runs_contracts}


@pytest.mark.parametrize(
    ("count", "left_out"),
    [(2, {"crash-f", "partition-f", "partition-thirds"}), (3, {"crash-f", "partition-f"}), (4, set())],
)
def test_a_small_network_leaves_out_what_it_has_too_few_nodes_for(tmp_path, count, left_out):
    loaded = read(tmp_path, nodes={"count": count, "run": ["node"]})
    assert loaded.gate.left_out.keys() & {"crash-f", "partition-f", "partition-thirds"} == left_out
    assert all(occurrences(scenario, 1) for scenario in loaded.scenarios.values())


@pytest.mark.parametrize(("stake", "reason"), [({}, F_IS_ZERO_IF_EQUAL), ({"stake": [5, 4, 1]}, None)])
def test_three_validators_that_report_their_power_need_a_stake_for_f(tmp_path, stake, reason):
    loaded = read(tmp_path, nodes={"count": 3, "run": ["node"], **stake}, observe="cometbft")
    assert loaded.gate.left_out.get("crash-f") == reason


def generated_groups(rng):
    groups = [{"group": "voters", "names": "v", "count": rng.choice([4, 5, 7]), "run": ["old", "$data"]}]
    for name in rng.sample(["full", "boot"], rng.randrange(3)):
        groups.append({**groups[0], "group": name, "names": name, "count": rng.randint(1, 3), "stake": 0})
    for group in rng.sample(groups, rng.randint(1, len(groups))):
        group["versions"] = {name: {"run": [name]} for name in rng.sample(["a", "b", "c"], rng.randint(1, 2))}
    return groups


@pytest.mark.sampled(1)
@pytest.mark.parametrize("seed", range(5))
def test_every_kind_of_fault_meets_the_candidate(tmp_path, seed):
    groups = generated_groups(random.Random(seed))
    loaded = read(tmp_path, nodes=groups, units={"epoch": "20s"})
    wanted = {
        f"{group['names']}{number + 1}": [*group["versions"]][-1]
        for group in groups
        for number in range(group["count"] if "versions" in group else 0)
    }
    is_split = any(group["count"] > 1 for group in groups if "versions" in group)
    assert set(loaded.gate.left_out) == {
        "replace-containers",
        "membership",
        *["compare-halves"] * (not is_split),
    }
    for series in loaded.gate.series:
        scenario, running, met = loaded.scenarios[series.name], {}, {}
        for one in occurrences(scenario, seed):
            if getattr(one.fault, "to", "") == FIRST_VERSION:
                assert one.chosen.targets == tuple(node.name for node in nodes_of(scenario.network))
            elif one.fault.kind == "upgrade":
                assert not met or series.compares
                running |= dict.fromkeys(one.chosen.targets, one.fault.to)
            else:
                met.setdefault(one.fault.kind, set()).update(running.keys() & one.chosen.targets)
        assert running.items() <= wanted.items()
        is_mixed = series.role == "mixed"
        assert 0 < len(running) < len(nodes_of(scenario.network)) if is_mixed else running == wanted
        assert all(met.values()) or series.compares, series.name
        if series.name == "resync":
            wiped = [step.fault.of[0] for step in scenario.timeline if getattr(step.fault, "wipe", False)]
            assert sorted(node[:-1] for node in set(wiped)) == sorted({node[:-1] for node in wanted})
        previous = scenario_of(replace(series, role="previous"))
        kinds = [step.kind.replace("upgrade", "restart") for step in scenario.timeline]
        assert [step.kind for step in previous.timeline] == kinds


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "nodes",
    [
        NODES | {"count": 1},
        NODES | {"count": 2},
        NODES | {"stake": [70, 10, 10, 10]},
        [NODES | {"group": "main"}, {"group": "proxy", "helper": True, "run": ["proxy"]}],
        [NODES | {"group": "main"}, NODES | {"group": "late", "names": "late", "waits": True}],
    ],
)
def test_every_scenario_that_an_unusual_network_keeps_can_be_planned(tmp_path, nodes):
    loaded = read(tmp_path, nodes=nodes)
    assert {"crash-all", "long", "upgrade"} <= set(scenario_names(loaded.scenarios))
    for scenario in loaded.scenarios.values():
        assert len({one.step for one in occurrences(scenario, 1)}) == len(scenario.timeline)


def test_a_network_that_declares_everything_gets_the_whole_life_cycle(tmp_path):
    loaded = read(
        tmp_path, units={"epoch": "20s"}, operations=OPERATIONS, workload={"send": "cometbft", "rate": "5/s"}
    )
    assert set(standard_scenarios()) - set(scenario_names(loaded.scenarios)) == {"replace-containers"}
    pauses = "pause-leader+clock-skew"
    for name in (pauses, "interrupted-migration+crash-f", "membership", "epoch", "resync"):
        planned = occurrences(loaded.scenarios[name], 1)
        _, first, others, *_ = (one for one in planned if one.kind != "interrupt_start")
        assert set(first.chosen.targets).isdisjoint(others.chosen.targets)
    assert occurrences(loaded.scenarios[pauses], 1)[1].chosen.targets == ("n1",)
    assert loaded.scenarios["membership"].timeline[1].fault.operation == "exit"
    assert loaded.scenarios["resync"].workload[0].to.of == ("n1", "n2", "n3")
    assert loaded.scenarios["long"].explicit[-1].that.predicate.rate > 1 / 3
    assert early_end(loaded.gate, loaded.gate.series[0], GateTrial("s", 1), whole=True) == "violated"
    assert loaded.gate.auto_jobs

    trials = [
        replace(one, comparison=series.compares and TrialComparison(series.compares, "old", "new", (CPU,)))
        for series in loaded.gate.series
        for one in results(series.name, "+" * series.times)
    ]
    data = folder.to_json(loaded.gate, decide(loaded.gate, trials), trials, is_over=True)
    text = render_text(data, directory="runs")
    assert data["answer"] == "launch"
    mixed = [one["name"] for one in data["series"] if one["role"] == "mixed"]
    assert mixed == ["compare-halves", "mixed-crash+mixed-partition"]
    assert all(name in text for name in standard_scenarios())
    assert text.count("\n") < 24
    assert folder.gate_of(json.loads(json.dumps(data))).candidate == loaded.gate.candidate


@pytest.mark.parametrize("name", ["disk-stall", "restart-isolated"])
def test_the_validator_with_the_most_stake_stands_in_for_a_leader(tmp_path, name):
    file = only(tmp_path, name)
    scenario = read(tmp_path, file, nodes=NODES | {"stake": [1, 1, 10, 1]}).scenarios[name]
    assert {one.chosen.targets for seed in range(4) for one in occurrences(scenario, seed)[1:]} == {("n3",)}
    assert read(tmp_path, file, observe="etcd").scenarios[name].timeline[1].fault.where


@pytest.mark.parametrize("name", ["disk-stall", "restart-isolated"])
@pytest.mark.parametrize("stake", [1, [1, 1, 10, 1]])
def test_the_steps_that_follow_up_on_a_fault_are_repeated_with_it(tmp_path, name, stake):
    voters = {"group": "voters", "count": 4, "run": ["old", "$data"], "stake": stake}
    replica = NODES | {"group": "replicas", "names": "r", "count": 1, "stake": 0}
    scenario = read(tmp_path, only(tmp_path, name), nodes=[voters, replica]).scenarios[name]
    _, *faults = occurrences(scenario, 1)
    assert [one.chosen.targets for one in faults[2:]] == [("r1",)] * 2
    assert faults[3].start_s - faults[2].start_s == pytest.approx(faults[1].start_s - faults[0].start_s)


def test_the_stall_before_a_power_loss_outlasts_the_longest_pause_between_blocks(tmp_path):
    (scenario,) = read(tmp_path, only(tmp_path, "power-loss")).scenarios.values()
    *_, stall, outage = occurrences(scenario, 1)
    assert stall.start_s + scenario.network.units["deadline"] / 6 < outage.start_s < stall.end_s


def test_the_built_in_network_loses_power_although_its_disks_cannot_stall(tmp_path):
    nodes = {"count": 4, "use": "devnet"}
    loaded = read(tmp_path, only(tmp_path, "disk-stall", "power-loss"), nodes=nodes, observe=None)
    (scenario,) = loaded.scenarios.values()
    assert [one.fault.kind for one in occurrences(scenario, 1)] == ["restart", "fsync", "power_loss"]


def test_deployed_nodes_are_discovered_once_and_replaced_on_the_candidate(tmp_path):
    calls = []

    def survey(network, folder):
        calls.append(network)
        return {"nodes": [NodeInfo(f"node-{number}", "nodes", number) for number in (1, 2, 3, 4)]}

    (tmp_path / "compose.yaml").touch()
    nodes = {"find": {"service": "node"}, "versions": {"new": {"image": "node:2"}}}
    loaded = read(tmp_path, survey=survey, driver="docker", deploy={"compose": "compose.yaml"}, nodes=nodes)
    assert set(loaded.gate.left_out) == {
        "power-loss",
        "disk-stall",
        "restart-isolated",
        "membership",
        "epoch",
    }
    upgrade, restart = loaded.scenarios["replace-containers"].timeline
    assert (upgrade.fault.to, restart.fault.replace, len(calls)) == ("new", True, 1)
    assert loaded.gate.series[0].timelines["previous"][0]["restart"]["replace"]


def test_a_planned_halt_is_the_only_way_to_the_candidate(tmp_path):
    loaded = read(tmp_path, halt=HALT | {"upon": "exit"})
    assert {"mixed-crash", "mixed-partition"} <= set(loaded.gate.left_out)
    assert {one.timeline[0].fault.upon for one in loaded.scenarios.values()} == {"exit"}
    assert not any("previous" in series.timelines for series in loaded.gate.series)
    upgrades = [step.fault for step in loaded.scenarios["resync"].timeline if step.kind == "upgrade"]
    assert [(one.to, one.upon) for one in upgrades] == [("new", "exit"), ("old", None), ("new", "exit")]


@pytest.mark.parametrize(
    "keys",
    [
        {"halt": {"within": "2m"}},
        {"halt": HALT | {"when": "hieght > 3"}},
        {"halt": HALT, "nodes": {"count": 4, "run": ["old"]}},
        {"skip": {"resink": "why"}},
        {"skip": ["resync"]},
        {"skip_if_unsupported": ["power_loss"]},
        {"skip_if_unsupported": {"power-loss": "why"}},
    ],
)
def test_a_mistake_in_the_gate_settings_is_one_error_in_the_network_file(tmp_path, keys):
    (problem,) = set(read(tmp_path, only(tmp_path, "crash-all"), **keys).problems)
    assert (problem.file, problem.line > 1) == (str(tmp_path / "network.yaml"), True)


def test_skipped_and_deleted_scenarios_are_listed(tmp_path):
    file = only(tmp_path, "crash-all", "resync", "slow-links")
    loaded = read(tmp_path, file, observe="etcd", skip={"slow-links": "by design"})
    assert set(standard_scenarios()) - set(loaded.gate.left_out) == set(loaded.scenarios) == {"crash-all"}


@pytest.mark.parametrize(
    ("steps", "covered"),
    [
        ("upgrade", {"upgrade"}),
        ("blackout", {"blackout"}),
        ("fsync", {"stall", "stall-all"}),
        ("power_loss", {"outage", "stall-all"}),
    ],
)
def test_a_waiver_covers_only_its_steps_and_those_that_prepare_them(tmp_path, steps, covered):
    waiver = {"check": "no_conflict", "steps": steps, "reason": "by design"}
    file = only(tmp_path, "outages", "power-loss", "disk-stall")
    scenarios = read(tmp_path, file, waive=waiver).scenarios.values()
    assert all(any(e.name == "no conflict" for e in one.expect) for one in scenarios)
    waivers = (own for one in scenarios for own in standard_checks(one).waivers if own.check == "no_conflict")
    assert {step for own in waivers for step in own.steps} == covered


@pytest.mark.parametrize(("steps", "warnings"), [("power-loss", 1), ("power_loss", 0), ("outage", 0)])
def test_a_waiver_that_covers_no_step_gets_a_warning(tmp_path, steps, warnings):
    waiver = {"check": "connected", "steps": steps, "reason": "by design"}
    loaded = read(tmp_path, only(tmp_path, "power-loss", "resync"), waive=waiver)
    assert sum("'connected'" in one for one in loaded.warnings) == warnings


def test_only_a_power_loss_gets_the_time_to_make_lost_blocks_again(tmp_path):
    loaded = read(tmp_path, only(tmp_path, "power-loss", "resync"), recovery="8s")
    deadlines = {name: one.network.units["deadline"] for name, one in loaded.scenarios.items()}
    assert deadlines == {"resync": 8, "power-loss": 68}


def test_availability_is_checked_on_a_single_node_without_a_quorum(tmp_path):
    observe = {"http": "/", "ports": {"api": 80}, "facts": {"height": "height"}}
    loaded = read(tmp_path, only(tmp_path, "clock-skew"), observe=observe, nodes=NODES | {"count": 1})
    (scenario,) = loaded.scenarios.values()
    assert "available" not in {one.check for one in standard_checks(scenario).not_checked}


def test_a_mistake_in_a_copied_scenario_is_reported_at_its_line(tmp_path):
    file = only(tmp_path, "crash-all")
    scenario = file.with_name("crash-all.yaml")
    scenario.write_text(scenario.read_text().replace("kill:", "kil:"))
    assert [(one.file, one.line) for one in read(tmp_path, file).problems] == [(str(scenario), 7)]


@pytest.mark.parametrize(
    ("node", "version", "answer"),
    [("n1", "new", "do not launch"), ("n1", "old", "launch"), ("unchanged", "", "do not launch")],
)
def test_a_candidate_that_outlasts_its_stop_timeout_is_refused(node, version, answer):
    stop = StopVerdict(node, 1.0, 2.0, 2.0, -9, True, "forced", overdue=True, version=version)
    trials = [*results("s", "?", overdue_stops=(stop,)), *results("s", "+", first=2)]
    assert decide(gate("s", format=2, inconclusive=2, candidate=CANDIDATE), trials).answer == answer


@pytest.mark.parametrize(
    ("marks", "fields", "is_settled"),
    [
        ("??", {}, False),
        ("+???", {}, True),
        ("?", {"began": True, "ended": "abort"}, True),
        ("?", {"began": True, "ended": "abort", "is_unrecovered": True}, False),
        ("?", {"crashed_at_start": True}, True),
        ("?", {"is_unreadable": True}, True),
        ("+", {"not_checked": (NotChecked("available", "an outage", "impaired"),)}, True),
    ],
)
def test_a_gate_that_can_no_longer_launch_ends(marks, fields, is_settled):
    standard = gate("a", "b", format=2, inconclusive=2, candidate=CANDIDATE)
    decision = decide(standard, results("a", marks, **fields))
    assert (decision.answer, decision.is_settled) == ("cannot tell", is_settled)


def test_a_refusal_also_names_a_defect_from_before_the_faults():
    standard = gate("a", format=2, candidate=CANDIDATE)
    trials = results("a", "-", switched_off=(NotChecked("serves", "n7 is read-only"),))
    data = folder.to_json(standard, decide(standard, trials), trials, is_over=True)
    assert "n7 is read-only" in render_text(data, directory="runs")


def test_an_obstacle_settles_the_gate_with_one_message():
    standard = gate("a", "b", format=2, candidate=CANDIDATE)
    trials = results("a", "?", obstacle="too fast")
    decision = decide(standard, trials)
    assert (decision.answer, decision.is_settled) == ("cannot tell", True)
    digest = gate_digest(folder.to_json(standard, decision, trials, is_over=True))
    assert [item.text for item in digest.items] == ["too fast"]


@pytest.mark.parametrize(
    ("other", "starved", "is_settled"), [("", False, True), ("", True, False), ("+", False, False)]
)
def test_a_network_that_has_never_started_settles_the_gate(other, starved, is_settled):
    standard = gate("a", "b", format=2, inconclusive=2, candidate=CANDIDATE)
    trials = results("a", "?", cannot_start=True, began=False, starved=starved)
    trials += results("b", other, began=True)
    decision = decide(standard, trials)
    assert (decision.answer, decision.is_settled) == ("cannot tell", is_settled)
    digest = gate_digest(folder.to_json(standard, decision, trials, is_over=True))
    assert (len(digest.items) == 1) == (not other)


@pytest.mark.parametrize("setup", [[], [{"run": ["init", "$$"]}]])
def test_the_files_of_the_first_start_are_flushed_before_the_power_loss(tmp_path, setup):
    (scenario,) = read(tmp_path, only(tmp_path, "power-loss"), setup=setup).scenarios.values()
    *own, flush = scenario.network.setup
    assert ([{"run": [*one.run]} for one in own], flush.run[0], flush.after) == (setup, "sync", "start")


@pytest.mark.parametrize(("other", "is_suggested"), [("+", True), ("-", False)])
def test_a_refusal_only_for_the_resync_gives_the_line_that_skips_it(other, is_suggested):
    standard = gate("resync", "b", format=2, candidate=CANDIDATE)
    trials = results("resync", "-") + results("b", other)
    digest = gate_digest(folder.to_json(standard, decide(standard, trials), trials, is_over=True))
    assert any("skip: {resync:" in item.text for item in digest.items) == is_suggested


def test_a_switched_off_check_ends_only_a_candidate_gate_after_its_first_trial():
    trials = results("a", "+", switched_off=(NotChecked("progress", "idle"),))
    decision = decide(gate("a", "b", format=2, candidate=CANDIDATE), trials)
    assert (decision.answer, decision.is_settled) == ("cannot tell", True)
    assert decide(gate("a", format=2, candidate=CANDIDATE), trials).answer == "cannot tell"
    assert decide(gate("a", format=2), trials).answer == "launch"


def failed(*checks):
    return {"failures": frozenset((check, "", "") for check in checks)}


@pytest.mark.parametrize(
    ("mark", "checks", "damage", "comparison"),
    [
        ("+", set(), (), "passed"),
        ("?", set(), (), "unknown"),
        ("-", {"agree"}, (), "same"),
        ("-", {"up"}, (), "different"),
        ("-", {"agree"}, (Incident("conflict", 1.0, (), ""),), "different"),
    ],
)
def test_a_failure_is_compared_with_the_previous_version(mark, checks, damage, comparison):
    (failure,) = results("s", "-", **failed("agree"), damage=damage)
    assert compare(failure, *results("s", mark, **failed(*checks))) == comparison


HANG = {"overdue_stops": (StopVerdict("n1", 1.0, 2.0, 2.0, -9, True, "forced", overdue=True),)}


@pytest.mark.parametrize(
    ("symptom", "previous_stop", "comparison"),
    [
        (HANG, "forced", "same"),
        (HANG, "clean", "passed"),
        (HANG, "crashed", "passed"),
        (failed("no_crash"), "crashed", "unknown"),
        (failed("agree"), "forced", "passed"),
    ],
)
def test_a_waiver_of_the_previous_stop_does_not_make_a_failure_new(symptom, previous_stop, comparison):
    (failure,) = results("s", "-", **symptom)
    assert compare(failure, *results("s", "+", stop_outcomes={previous_stop})) == comparison


def test_a_waiver_covers_the_steps_derived_from_its_own_but_no_others_with_its_prefix(tmp_path):
    waiver = {"check": "never_back", "steps": "crash", "reason": "by design"}
    scenarios = read(tmp_path, only(tmp_path, "crash-f"), waive=waiver).scenarios.values()
    waived = {step for one in scenarios for own in standard_checks(one).waivers for step in own.steps}
    assert waived == {"crash", "crash-others"}


@pytest.mark.parametrize(
    ("failed_s", "output", "comparison"),
    [
        (3.0, "panic: bad page 0x7f at n2", "same"),
        (3.0, "panic: corrupt WAL", "different"),
        (12.0, "panic: bad page 0x1c at n1", "different"),
    ],
)
def test_a_crash_at_another_step_or_with_another_message_may_be_new(failed_s, output, comparison):
    def crashed(failed_s, output):
        faults = [FaultVerdict(name, "", (), (Interval(at),)) for name, at in (("upgrade", 1), ("kill", 9))]
        result = SimpleNamespace(of="", failed_s=failed_s, causes=[Cause("no_crash", output=output)])
        failures = failures_in(SimpleNamespace(faults=faults, expectations=[result]))
        return results("s", "-", failures=failures)

    assert compare(*crashed(2.0, "panic: bad page 0x1c at n1"), *crashed(failed_s, output)) == comparison


@pytest.mark.parametrize(
    ("reason", "comparison"), [("does not contain valid JSON", "same"), ("is locked", "different")]
)
def test_a_message_that_names_the_trials_folder_is_the_same_in_a_repeat(reason, comparison):
    def crashed(run, reason):  # as Bitcoin Knots 29 does after a power loss
        output = (
            f"Error: Settings file could not be read: - Settings file /runs/trials/{run}/n1/settings.json "
            f"{reason}. This may be caused by a crash, power loss, full disk, or storage error"
        )
        result = SimpleNamespace(of="outage", failed_s=1.0, causes=[Cause("no_crash", output=output[:190])])
        return results("s", "-", failures=failures_in(SimpleNamespace(faults=[], expectations=[result])))

    assert (
        compare(*crashed("long", "does not contain valid JSON"), *crashed("long-previous", reason))
        == comparison
    )
