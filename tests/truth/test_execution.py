"""Generated EVM networks: "same execution" and "no dropped transaction" are said only if true."""

from random import Random

import pytest

from faults.agent.workload.evm.contract import STATUS, UNTESTED
from runner.judge.judge import judge
from runner.scenario import load
from tests.builders.journals import Journal, World, chain
from tests.builders.workload_events import Load
from tests.ci.marks import full_except

pytestmark = pytest.mark.long
NODES, END = ["n1", "n2", "n3", "n4"], 50
SUITES = {"prices": "ADD", "storage": "SSTORE"}
SEEDS = full_except(range(3), 0)


class Run:
    """Some nodes are upgraded, at once or in turn. Block h is made at h seconds, and has both suites."""

    def __init__(self, seed):
        self.random = Random(seed)
        step_s, count = self.random.choice([0, 4]), self.random.randint(1, 4)
        self.upgrades = {node: 15.3 + step_s * n for n, node in enumerate(NODES[:count])}
        self.load = {"send": {"use": "evm", "key": {"env": "KEY"}}, "name": "payments", "contracts": True}
        self.journal = Journal(World(NODES, lambda t, node: chain(t)), END)
        spans = [[t, None, [node]] for node, t in self.upgrades.items()]
        self.journal.step(
            "up", "upgrade", 15.3, spans[-1][0], targets=[*self.upgrades], claims=("version",), spans=spans
        )
        for node, t in self.upgrades.items():
            self.journal.model(t, {"versions": {one: "new" for one, at in self.upgrades.items() if at <= t}})
            self.journal.add("started", t + 0.3, node=node, pid=9, why="upgrade", version="new")
        Load(NODES, END, at=1.0, rate=8, header={"suites": [*SUITES]}).write(self.journal)
        self.reports = [one for one in self.journal.extra if one["event"] == "load"]
        for outcomes in (own for one in self.reports for own in one["nodes"].values()):
            outcomes["dropped"] = []

    def is_new(self, node, height):
        return height > self.upgrades.get(node, END)

    def executes(self, call=lambda *_: 0, gas=lambda *_: 0, *, splits=False):
        """``call`` and ``gas`` map a node and a height to SSTORE's result and gas, or to None."""
        for node in NODES:
            for height in range(2, END):
                for suite, name in SUITES.items():
                    result, used = (call(node, height), gas(node, height)) if suite == "storage" else (0, 0)
                    if result is not None and (height + int(node[1])) % 2:
                        self._add(node, height, suite, {name: str(result)}, time=height)
                    if used is not None:
                        block = f"{height} {splits and self.is_new(node, height)}"
                        receipt = {"transaction": f"{suite} {height}", "block": block, "particular": {}}
                        self._add(node, height, suite, {"gas used": str(used)}, **receipt)
        return self

    def _add(self, node, height, suite, results, **fields):
        execution = {"suite": suite, "results": str(results), "ago": [0.1, 0], "height": height, **fields}
        self.journal.add(
            "executed",
            height + 0.1,
            load="payments",
            node=node,
            executions=[execution],
            results={str(results): results},
        )

    def drops(self, node, accepted, missed):
        report = next(one for one in self.reports if one["t"] >= missed)
        report["nodes"][node]["dropped"].append([3, report["t"] - accepted, report["t"] - missed])
        return self

    def verdict(self):
        nodes = {"count": 4, "run": ["node"], "version": "old", "versions": {"new": {"run": ["next"]}}}
        network = {"driver": "local", "recovery": "15s", "nodes": nodes, "observe": "evm"}
        document = {"seatrial": 2, "network": network, "limits": {"lose_quorum": True}}
        document |= {"timeline": [{"upgrade": {"to": "new"}, "name": "up"}]}
        loaded = load(document | ({"workload": self.load} if self.load else {}))
        assert loaded.scenario, loaded.problems
        return judge(loaded.scenario, self.journal.events(), stages=False)

    def outcome(self, name="same execution"):
        results = (one for one in self.verdict().expectations if one.name == name)
        return next(((one.verdict, *(cause.key for cause in one.causes)) for one in results), None)


@pytest.fixture(params=SEEDS)
def run(request):
    return Run(request.param)


def test_equal_versions_hold(run):
    assert run.executes().outcome() == run.outcome("no dropped transaction") == ("held",)


def test_fork_at_a_block_holds_and_is_named(run):
    fork = run.random.choice([8, 11, 36, 44])
    run.executes(lambda _, height: height >= fork, lambda _, height: height >= fork)
    assert run.outcome() == ("held",)
    assert "new rules" in {one.check for one in run.verdict().not_checked}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("until", [8, END])
@pytest.mark.parametrize("failing", ["operation", "transaction"])
def test_what_never_worked_is_listed_as_not_checked(failing, until):
    run = Run(0)
    if failing == "operation":
        run.executes(lambda _, height: UNTESTED if height < until else 0)
    else:
        run.executes()
        for height in (5, 9, 45, 47):
            receipt = {"transaction": str(height), "block": "b", "particular": {}}
            run._add("n1", height, "logs", {STATUS: str(int(height >= until))}, **receipt)
    assert ("some operations" in {one.check for one in run.verdict().not_checked}) is (until == END)


def test_gas_that_varies_with_every_block_holds(run):
    assert run.executes(gas=lambda _, height: height).outcome() == ("held",)


def test_new_version_that_rejects_every_block_is_named_by_its_calls(run):
    run.executes(run.is_new, lambda node, height: None if run.is_new(node, height) else 0)
    assert run.outcome() == ("violated", "SSTORE")


@pytest.mark.sampled(1)
@pytest.mark.parametrize("fork", [END, 8, 40])
def test_changed_refund_is_found_in_receipts_despite_a_fork_elsewhere(run, fork):
    run.executes(lambda _, height: height >= fork, run.is_new, splits=True)
    assert run.outcome() == ("violated", "gas used")


def test_one_wrong_receipt_at_one_node_is_found(run):
    wrong = run.random.choice(NODES), run.random.randrange(2, END)
    assert run.executes(gas=lambda *own: own == wrong).outcome() == ("violated", "gas used")


def test_state_that_goes_wrong_at_one_node_is_found(run):
    assert run.executes(lambda node, height: node == "n4" and height > 40).outcome() == ("violated", "SSTORE")


@pytest.mark.parametrize("silenced", ["call", "gas"])
def test_new_version_cannot_switch_the_check_off(run, silenced):
    run.executes(**{silenced: lambda node, height: None if run.is_new(node, height) else 0})
    assert run.outcome() == ("unknown",)


def test_change_at_a_planned_halt_holds():
    run = Run(0)
    for node, t in run.upgrades.items():
        run.journal.add("halted", t - 0.1, node=node, version="new")
    assert run.executes(run.is_new, run.is_new, splits=True).outcome() == ("held",)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("change", [{}, {"contracts": False}, None])
def test_upgrade_without_contracts_says_that_execution_was_not_compared(change):
    run = Run(0)
    run.load = change is not None and run.load | change
    assert run.outcome() is None
    assert ("same_execution", "unexamined") in {(one.check, one.cause) for one in run.verdict().not_checked}


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("node", "accepted", "missed", "is_excused"),
    [
        ("n1", 15, 17, True),
        ("n2", 29.5, 34, True),
        ("n1", 8, 9, False),
        ("n1", 27, 28, False),
        ("n3", 31, 32, False),
        ("n2", 45, 46, False),
        ("n2", 48, 49.5, False),
    ],
)
def test_only_a_fault_of_its_own_excuses_a_dropped_transaction(node, accepted, missed, is_excused):
    run = Run(1).drops(node, accepted, missed)
    run.journal.kill(30, 33, ["n2"])
    assert run.outcome("no dropped transaction")[0] == ("held" if is_excused else "violated")
    assert run.verdict().workload["payments"].dropped == 1
