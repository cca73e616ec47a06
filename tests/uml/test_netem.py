"""Real netem, measured inside User-Mode Linux. All tests share one boot."""

from __future__ import annotations

import math
import os
from typing import Any

import pytest

from tests.uml import machine

pytestmark = [pytest.mark.full, pytest.mark.timeout(200)]


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    if why := machine.why_not():
        pytest.skip(why)
    # All workers of a run share one boot.
    base = tmp_path_factory.getbasetemp()
    shared = base.parent if "PYTEST_XDIST_WORKER" in os.environ else base
    return machine.boot_once(shared / "uml")


@pytest.fixture(scope="module")
def conditions(results: dict[str, Any]) -> dict[str, Any]:
    return dict(results["conditions"])


def within_binomial_bounds(share: float, probability: float, count: int) -> bool:
    """Return whether a fraction of ``count`` samples is in the central 99% interval for its probability."""
    return abs(share - probability) <= 2.576 * math.sqrt(probability * (1 - probability) / count)


def test_netem_and_htb_are_available_and_every_condition_applies(results: dict[str, Any]) -> None:
    assert results["means"]["netem"] == results["means"]["htb"] == ""
    assert {name: c["problems"] for name, c in results["conditions"].items() if c["problems"]} == {}


def test_packets_arrive_intact_and_without_delay_if_no_link_condition_is_set(
    conditions: dict[str, Any],
) -> None:
    plain = conditions["plain"]
    assert (plain["arrived"], plain["overtaken"], plain["corrupted"]) == (plain["sent"], 0, 0)
    assert plain["median"] < 0.005


def test_only_the_given_port_is_shaped(conditions: dict[str, Any]) -> None:
    assert 0 < conditions["at_port"]["arrived"] < conditions["at_other_port"]["arrived"] == 100


def test_measured_delay_matches_the_configured_value(conditions: dict[str, Any]) -> None:
    seen = conditions["delay"]
    assert seen["arrived"] == seen["sent"]
    assert seen["min"] >= 0.0399
    assert seen["median"] == pytest.approx(0.040, abs=0.002)
    assert seen["overtaken"] == 0


def test_jitter_is_uniformly_distributed(conditions: dict[str, Any]) -> None:
    seen = conditions["jitter"]
    assert seen["arrived"] == seen["sent"]
    assert 0.0299 <= seen["min"] <= 0.0325
    assert seen["p10"] == pytest.approx(0.032, abs=0.002)
    assert seen["median"] == pytest.approx(0.040, abs=0.003)
    assert seen["p90"] == pytest.approx(0.048, abs=0.003)


def test_measured_loss_matches_the_configured_rate(conditions: dict[str, Any]) -> None:
    seen = conditions["loss"]
    assert within_binomial_bounds(seen["lost"], 0.1, seen["sent"])
    assert seen["doubled"] == seen["corrupted"] == 0


def test_measured_duplication_matches_the_configured_rate(conditions: dict[str, Any]) -> None:
    seen = conditions["duplicate"]
    assert seen["lost"] == 0
    assert within_binomial_bounds(seen["doubled"], 0.1, seen["sent"])


def test_measured_reordering_matches_the_configured_rate(conditions: dict[str, Any]) -> None:
    seen = conditions["reorder"]
    assert seen["arrived"] == seen["sent"]
    assert within_binomial_bounds(seen["at_once"], 0.25, seen["sent"])
    assert seen["overtaken"] > 0.5


def test_measured_corruption_matches_the_configured_rate(conditions: dict[str, Any]) -> None:
    """Some bit flips hit the headers (42 of 242 bytes), and most of those packets are dropped."""
    seen = conditions["corrupt"]
    assert within_binomial_bounds(seen["corrupted"] + seen["lost"], 0.1 * 236 / 242, seen["sent"])
    assert seen["lost"] < 0.03


@pytest.mark.parametrize(("name", "rate"), [("rate_1", 1e6), ("rate_10", 1e7)])
def test_measured_throughput_matches_the_bandwidth_limit(
    conditions: dict[str, Any], name: str, rate: float
) -> None:
    assert conditions[name]["bit_s"] == pytest.approx(rate, rel=0.1)


def test_delay_and_bandwidth_limit_apply_together(conditions: dict[str, Any]) -> None:
    seen = conditions["delay_and_rate"]
    assert seen["min"] >= 0.0299
    assert seen["bit_s"] == pytest.approx(1e6, rel=0.15)
    assert seen["max"] < 0.03 + 0.25 + 0.1  # what would queue longer is lost


def test_two_directions_of_a_link_can_have_different_loss_and_delay(conditions: dict[str, Any]) -> None:
    seen = conditions["two_links"]
    assert within_binomial_bounds(seen["lost"], 0.5, seen["sent"])
    assert seen["median"] < 0.01
    assert seen["back"]["lost"] == 0
    assert seen["back"]["median"] == pytest.approx(0.030, abs=0.003)


def test_changing_a_condition_drops_no_queued_packets(results: dict[str, Any]) -> None:
    seen = results["changing"]
    assert seen["problems"] == []
    assert seen["arrived"] == seen["sent"]
    assert seen["min"] >= 0.0999
    assert seen["max"] >= 0.2


def test_externally_removed_shaping_is_detected_and_restored_on_reapply(results: dict[str, Any]) -> None:
    seen = results["looking"]
    assert seen["quiet"] == seen["look"] == 0
    assert "is gone" in seen["gone"][0]
    assert seen["passed"]["median"] < 0.02
    assert seen["problems"] == []
    assert seen["again"]["min"] >= 0.0399
    assert "seatrial_links is gone" in seen["table"][0]


def test_existing_root_qdisc_is_not_replaced(results: dict[str, Any]) -> None:
    assert "already has a qdisc (netem" in results["refusing"]


def test_removing_all_conditions_restores_the_kernel_state(results: dict[str, Any]) -> None:
    assert results["removed"]["after"] == results["removed"]["before"]


def test_undo_records_alone_restore_the_kernel_state(results: dict[str, Any]) -> None:
    seen = results["undoing"]
    assert seen["problems"] == []
    assert seen["differs"]
    assert set(seen["said"]) == {None}
    assert seen["after"] == seen["before"]
