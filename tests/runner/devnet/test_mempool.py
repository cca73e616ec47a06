"""Every node applies each accepted transaction exactly once, despite faults."""

from __future__ import annotations

import random

import pytest

from runner.devnet.simulation import Simulation

pytestmark = pytest.mark.long


def run(simulation: Simulation, seconds: float, *, every: float = 0.1, to: list[str] | None = None) -> None:
    """Lets time pass, and sends a transaction now and then."""
    end = simulation.t + seconds
    while simulation.t < end:
        for name in to or simulation.names:
            simulation.submit(name, f"{name} {simulation.t:.2f}")
        simulation.run(simulation.t + every)


def start(count: int = 5, **options) -> Simulation:
    simulation = Simulation(count, **options)
    simulation.start()
    simulation.run(4.0)
    return simulation


def assert_each_once(simulation: Simulation, seconds: float = 8.0) -> None:
    simulation.run(simulation.t + seconds)
    assert simulation.accepted
    assert simulation.lost() == []
    assert simulation.duplicated() == []
    assert not any(machine.core.pool for machine in simulation.machines.values())


def test_accepted_transaction_is_applied_once_by_every_node():
    simulation = start()
    assert simulation.submit("v3", "hello")
    assert simulation.submit("v4", "hello")
    before = simulation.facts("v1")["state"]
    assert_each_once(simulation, 3.0)
    assert simulation.applied("v1") == {"hello": 1}
    assert simulation.facts("v1")["state"] != before
    simulation.submit("v5", "hello")
    assert_each_once(simulation, 3.0)


def test_partition_neither_loses_nor_duplicates_transactions():
    simulation = start()
    run(simulation, 2.0)
    simulation.partition(simulation.names[:2], simulation.names[2:])
    run(simulation, 8.0)
    assert simulation.lost(), "neither side has a quorum"
    simulation.heal()
    assert_each_once(simulation)


def test_transactions_accepted_by_a_killed_node_are_applied_after_its_restart():
    simulation = start()
    simulation.partition(["v1"], simulation.names[1:])
    simulation.run(simulation.t + 5.0)
    run(simulation, 3.0, to=["v1"])
    simulation.submit("v1", "the last")
    simulation.kill("v1")
    simulation.heal()
    simulation.run(simulation.t + 5.0)
    assert len(simulation.lost()) > 20
    simulation.start("v1")
    assert_each_once(simulation)


def test_full_mempool_rejects_transactions_until_it_drains(monkeypatch):
    monkeypatch.setattr("runner.devnet.mempool.POOL_LIMIT", 1200)
    simulation = start(4)
    keys = [f"{number:0128}" for number in range(2000)]
    assert [simulation.submit("v1", key) for key in keys] == [True] * 1200 + [False] * 800
    assert simulation.submit("v2", "another")
    simulation.kill("v4")
    simulation.run(simulation.t + 4.0)
    assert simulation.submit("v1", keys[-1]), "there is room again"
    simulation.start("v4")
    assert_each_once(simulation)
    assert len(simulation.applied("v4")) == 1202
    links = [
        line for machine in simulation.machines.values() for _, line in machine.log if "malformed" in line
    ]
    assert links == []


def hurt(simulation: Simulation, rng: random.Random) -> None:
    """Inject or heal one fault."""
    names = simulation.names
    down = [name for name, machine in simulation.machines.items() if machine.core is None]
    stopped = [name for name, machine in simulation.machines.items() if machine.paused]
    some = rng.sample(names, rng.randint(1, len(names)))
    match rng.choice(["split", "heal", "kill", "start", "clocks", "right", "pause", "resume"]):
        case "split":
            simulation.partition(*([name for name in names if rng.random() < 0.6] for _ in range(3)))
        case "heal":
            simulation.heal()
        case "kill":
            simulation.kill(*some)
        case "start":
            simulation.start(*down)
        case "clocks":
            for name in some:
                simulation.clock(name, rng.choice([0.1, -0.3, 0.6, -2.0, 5.0]))
        case "right":
            for name in names:
                simulation.clock(name, 0.0)
        case "pause":
            simulation.pause(*(name for name in some if name not in down))
        case "resume":
            simulation.resume(*stopped)


def mend(simulation: Simulation) -> None:
    """Heal all faults, and wait until earlier clock skews have no more effect."""
    simulation.heal()
    for name, machine in simulation.machines.items():
        simulation.clock(name, 0.0)
        if machine.core is None:
            simulation.start(name)
        elif machine.paused:
            simulation.resume(name)
    cores = [machine.core for machine in simulation.machines.values()]
    ahead = max(max(core.voted, core.ledger.justified.layer) for core in cores)
    simulation.run(
        max(simulation.t, cores[0].config.start_of(ahead) - simulation.now("v1").wall + simulation.t)
    )


@pytest.mark.sampled(1)
@pytest.mark.parametrize("seed", range(8))
def test_each_transaction_is_applied_once_under_random_faults(seed):
    rng = random.Random(seed)
    simulation = start(seed=seed)
    for _ in range(8):
        hurt(simulation, rng)
        run(simulation, rng.choice([0.3, 1.0, 3.0]))
    mend(simulation)
    assert_each_once(simulation, 10.0)
    assert simulation.conflicts == []
