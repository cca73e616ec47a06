"""Which behaviour of a candidate shows as which difference, from the journal to the pooled result."""

import pytest

from runner.campaigns.gate.comparison.pooling import pool
from tests.builders.compared_trials import UPGRADE_AT, Release, Trial


def pooled(*trials):
    return pool([(f"run-{n}", trial.compared()) for n, trial in enumerate(trials)])


def raised(*trials):
    return {(one.measure, one.of): one for one in pooled(*trials) if one.status in ("different", "suspected")}


def test_equal_versions_differ_in_nothing():
    results = {one.measure: one for one in pooled(Trial("periods"), Trial("halves"))}
    same = {measure for measure, one in results.items() if one.status == "same"}
    assert same >= {"block_time", "finality_lag", "latency", "tail_latency", "failed_writes", "lost_peers"}
    assert same >= {"cpu", "traffic", "disk_growth", "log", "memory", "restart_time", "memory_leak"}
    assert results["disk_writes"].status == "not compared"  # the journal has no value
    assert {one.status for one in results.values()} == {"same", "not compared"}
    assert all(one.ratio == pytest.approx(1, abs=0.05) for one in results.values() if one.ratio)


@pytest.mark.parametrize(
    ("design", "candidate", "measure", "size"),
    [
        ("periods", Release(block_s=2.0), "block_time", 2),
        ("periods", Release(finality_lag=6), "finality_lag", 3),
        ("periods", Release(lacks_a_link=True), "lost_peers", 1),
        ("periods", Release(cores=0.15), "cpu", 3),
        ("halves", Release(cores=0.15), "cpu", 3),
        ("halves", Release(log_rate=5000), "log", 10),
        ("halves", Release(latency_ms=lambda t: 50), "latency", 2.5),
        ("periods", Release(latency_ms=lambda t: 400 if t % 1 < 0.09 else 20), "tail_latency", 20),
        ("periods", Release(fails=lambda t: t % 1 < 0.09), "failed_writes", 10),
        ("halves", Release(memory_mb=lambda age: 100), "memory", 2),
        ("halves", Release(memory_mb=lambda age: 50 + age / 10), "memory_leak", 6),
        ("halves", Release(open_files=lambda age: 30 + 9 * (age > 55)), "file_leak", 6.75),
        ("halves", Release(start_s=4), "restart_time", 4),
    ],
)
def test_regression_is_one_difference_of_its_size(design, candidate, measure, size):
    found = raised(Trial(design, candidate), Trial(design, candidate, swapped=True))
    assert {key: one.status for key, one in found.items()} == {(measure, ""): "different"}
    assert found[measure, ""].size == pytest.approx(size, rel=0.15)


@pytest.mark.parametrize(
    "trial",
    [
        pytest.param(Trial("halves", Release(memory_mb=lambda age: 50 + min(age, 20))), id="warm-up"),
        pytest.param(
            Trial("halves", Release(open_files=lambda age: 104 if age % 9 < 6 else 30)), id="spikes"
        ),
        pytest.param(Trial("periods", Release(block_s=0.5, cores=0.1)), id="twice the blocks"),
        pytest.param(Trial("periods", Release(cores=0.006), Release(cores=0.002)), id="below the floor"),
        pytest.param(Trial("periods", Release(log_rate=300), Release(log_rate=0)), id="a few warnings"),
        pytest.param(
            Trial(
                "periods",
                Release(latency_ms=lambda t: 2400 if t % 1 < 0.09 else 1400),
                Release(latency_ms=lambda t: 1400),
            ),
            id="a few writes miss a block",
        ),
        pytest.param(Trial("periods", Release(latency_ms=lambda t: 900 if 60 < t < 62 else 20)), id="pause"),
        pytest.param(Trial("periods", Release(lacks_a_link=True), Release(lacks_a_link=True)), id="shared"),
        pytest.param(Trial("periods", extra_cores=lambda t, node: 1.0 * (56 < t < 60)), id="one burst"),
        pytest.param(
            Trial(
                "periods",
                count=3,
                leader=lambda t: "n1",
                extra_cores=lambda t, n: (t > UPGRADE_AT) * (n != "n3"),
            ),
            id="a follower catches up",
        ),
        pytest.param(
            Trial("halves", count=3, leader=lambda t: "n2", swapped=True, extra_cores=lambda t, n: n == "n2"),
            id="leader",
        ),
    ],
)
def test_harmless_behaviour_raises_no_suspicion(trial):
    assert not raised(trial)


def test_leak_shows_if_the_only_previous_node_leads():
    leaking = Release(memory_mb=lambda age: 50 + age / 10)
    assert raised(Trial("halves", leaking, count=3, leader=lambda t: "n2")).keys() == {("memory_leak", "")}


def test_leader_is_compared_with_leader():
    def leader(t):
        return "n1" if t < UPGRADE_AT else "n2"

    def extra(t, node):
        return (0.1 if t < UPGRADE_AT else 0.4) * (leader(t) == node)

    found = raised(Trial("periods", leader=leader, extra_cores=extra))
    assert {key: round(one.ratio) for key, one in found.items()} == {("cpu", "leader"): 3}


def test_slow_node_is_cleared_by_the_swap():
    def trial(swapped):
        return Trial("halves", count=2, swapped=swapped, extra_cores=lambda t, node: 0.2 * (node == "n1"))

    assert raised(trial(False))["cpu", ""].repeat == "halves"
    assert not raised(trial(False), trial(True), trial(True))


def test_stalled_host_confirms_no_slower_candidate():
    trial = Trial("periods", Release(block_s=2.0), stalls=(60, 65, 70))
    found = raised(trial, trial)["block_time", ""]
    assert (found.status, found.repeat) == ("suspected", "periods")


def test_single_node_shows_a_leak_in_periods():
    trial = Trial("periods", Release(memory_mb=lambda age: 50 + age / 2), count=1, leader=lambda t: "n1")
    assert raised(trial, trial)["memory_leak", ""].status == "different"


@pytest.mark.parametrize(("growth", "status"), [(26, "same"), (55, "not compared"), (80, "different")])
def test_single_node_that_warms_up_must_triple_its_growth(growth, status):
    """Two starts of the same geth grew by 24 and 55 MB a minute."""
    previous, candidate = (Release(memory_mb=lambda age, mb=mb: 50 + age * mb / 60) for mb in (24, growth))
    trial = Trial("periods", candidate, previous=previous, count=1, leader=lambda t: "n1")
    assert [one.status for one in pooled(trial, trial) if one.measure == "memory_leak"] == [status]


def test_previous_release_is_named_by_its_reported_version():
    compared = Trial("periods", Release(version="1.1")).compared()
    assert (compared.previous, compared.candidate) == ("1.0", "1.1")


def test_unchanged_version_is_no_name_for_a_release():
    def name(**changes):
        return Trial("periods", count=2, rate=1, **changes).compared().previous

    assert name() == name(run=("/builds/2/node", "--home", "$data"))
    assert len({name(), name(sha256="bb"), name(run=("/builds/1/node", "--cache", "8"))}) == 3
