"""Pacing, error budgets and retention on a long-lived testnet."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest

from runner.campaigns.model import GateTrial, Result, Series
from runner.campaigns.watch import options
from runner.campaigns.watch.history import HistoryEntry
from runner.campaigns.watch.pacing import Pace, next_trial
from runner.campaigns.watch.quiet_hours import QuietHours
from runner.campaigns.watch.retention import Retention, StoredRun

BERLIN = ZoneInfo("Europe/Berlin")
NIGHT = QuietHours(BERLIN, ((22 * 60, 6 * 60),))
NOON = datetime(2026, 12, 24, 12, tzinfo=UTC)


def berlin(text):
    return datetime.fromisoformat(text).replace(tzinfo=BERLIN)


def past(outcome="held", *, at=NOON, took_s=60.0, series="a", unhealthy=False, run="r"):
    result = Result(
        GateTrial(series, 1), run, outcome, reasons=("because",), unhealthy=unhealthy, took_s=took_s
    )
    return HistoryEntry(at, at + timedelta(seconds=took_s), result)


@pytest.mark.parametrize(
    ("now", "begins"),
    [
        ("2026-12-24 21:00", "2026-12-24 21:00"),
        ("2026-12-24 21:30", "2026-12-25 06:00"),  # an hour has no place any more
        ("2026-12-24 23:00", "2026-12-25 06:00"),
        ("2026-12-25 05:59", "2026-12-25 06:00"),
        ("2026-03-28 23:00", "2026-03-29 06:00"),  # the night has an hour less
        ("2026-10-24 23:00", "2026-10-25 06:00"),  # … and one more
    ],
)
def test_quiet_hours_use_local_time(now, begins):
    assert NIGHT.next_window(berlin(now), 3600).begins == berlin(begins)


def test_daylight_saving_time_shifts_quiet_hours_in_utc():
    winter, summer = (NIGHT.next_window(berlin(f"2026-{day} 23:00"), 60).begins for day in ("03-27", "03-29"))
    assert (winter.astimezone(UTC).hour, summer.astimezone(UTC).hour) == (5, 4)


def test_trials_run_only_on_the_allowed_weekdays():
    week = QuietHours(BERLIN, ((22 * 60, 6 * 60),), options.days("mon-fri"))
    found = week.next_window(berlin("2026-12-25 21:50"), 3600)  # a Friday
    assert (found.begins, found.ends) == (berlin("2026-12-28 06:00"), berlin("2026-12-28 22:00"))


def test_trial_longer_than_the_daily_window_cannot_be_scheduled():
    assert NIGHT.next_window(NOON, 17 * 3600) is None


def test_pause_between_trials_has_deterministic_jitter():
    pace, trials = Pace(1800), [past(at=NOON + timedelta(minutes=n)) for n in range(50)]
    pauses = [(pace.next([t], "a", t.ended).begins - t.ended).total_seconds() for t in trials]
    assert pauses == [(pace.next([t], "a", t.ended).begins - t.ended).total_seconds() for t in trials]
    assert 1620 <= min(pauses) < 1700 < 1900 < max(pauses) <= 1980


def test_unhealthy_network_is_checked_again_after_one_minute():
    last = past("inconclusive", unhealthy=True)
    assert Pace(1800).next([last], "a", last.ended).begins == last.ended + timedelta(minutes=1)


def test_setting_the_clock_back_does_not_delay_the_next_trial():
    last = past()
    for hours, waits_s in ((0, 60), (-1, 0), (-24 * 365, 0)):
        now = last.ended + timedelta(hours=hours)
        begins = Pace(60).next([last], "a", now).begins
        assert (begins - now).total_seconds() == pytest.approx(waits_s, abs=6)


def test_trial_is_postponed_if_its_usual_duration_would_extend_into_quiet_hours():
    long, short = past(took_s=7200, series="long"), past(took_s=60, series="short")
    now = berlin("2026-12-24 20:30")
    assert Pace(60, NIGHT).next([long, short], "short", now).begins == now
    assert Pace(60, NIGHT).next([long, short], "long", now).begins == berlin("2026-12-25 06:00")


def test_watch_alternates_series_by_weight_and_retries_a_trial_after_a_failed_health_check():
    series, done = [Series("a", "", 2), Series("b", "", 1)], []
    for _ in range(6):
        done.append(past(series=next_trial(series, done).series))
    assert [p.result.trial.series for p in done] == ["a", "b", "a", "a", "b", "a"]
    assert next_trial(series, []) == next_trial(series, [past("inconclusive", unhealthy=True)])


def test_violated_trials_within_the_window_exhaust_the_error_budget():
    budget = options.error_budget("2 in 24h")
    done = [past("violated"), past("inconclusive"), past("violated", at=NOON + timedelta(hours=20))]
    assert budget.spent(done[:2], NOON) == ""
    spent = budget.spent(done, NOON + timedelta(hours=21))
    assert spent == "2 violated in 24h, most recently trial a 1: because"
    assert budget.spent(done, NOON + timedelta(hours=25)) == ""


def test_unhealthy_time_consumes_the_error_budget_but_unobserved_time_does_not():
    budget = options.error_budget("9m in 7d")
    entries = [past("inconclusive", unhealthy=True, at=NOON + timedelta(minutes=2 * n)) for n in range(5)]
    assert budget.spent(entries, NOON + timedelta(minutes=9)) == "the network was unhealthy for 9m in 168h"
    assert budget.spent(entries[:4], NOON + timedelta(minutes=9)) == ""
    apart = [past("inconclusive", unhealthy=True, at=NOON + timedelta(hours=n)) for n in range(5)]
    assert budget.spent(apart, NOON + timedelta(hours=5)) == ""


def test_retention_drops_health_check_journals_before_the_oldest_trial_journals():
    runs = [StoredRun(f"r{n}", 40, NOON + timedelta(days=n), is_idle=n == 3) for n in range(5)]
    now = NOON + timedelta(days=5)
    assert Retention(most_bytes=200).to_drop(runs, now) == []
    assert Retention(most_bytes=100).to_drop(runs, now) == ["r3", "r0", "r1"]
    assert Retention(most_s=4.5 * 86400).to_drop(runs, now) == ["r0"]


@pytest.mark.parametrize(
    ("how", "text"),
    [
        (options.hours, "22-6"),
        (options.hours, "22:00-24:01"),
        (options.hours, "06:00-06:00"),
        (options.days, "mon-holiday"),
        (options.zone, "Berlin"),
        (options.zone, "../etc/passwd"),
        (options.parse_seconds, "0m"),
        (options.parse_seconds, "3 epochs"),
        (options.error_budget, "3"),
        (options.error_budget, "0 in 24h"),
        (options.error_budget, "25h in 24h"),
        (lambda text: options.retention([text]), "10"),
    ],
)
def test_invalid_option_value_is_rejected_with_a_hint(how, text):
    with pytest.raises(ValueError, match=r"expected|write|never"):
        how(text)


def test_hours_days_and_retention_options_are_parsed():
    assert options.hours("22:00-06:00") == (1320, 360)
    assert options.hours("18:00-24:00") == (1080, 1440)
    assert options.days("fri-mon,wed") == {4, 5, 6, 0, 2}
    assert options.retention(["10GB", "14d"]) == Retention(10e9, 14 * 86400)
