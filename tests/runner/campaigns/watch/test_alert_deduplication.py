"""An unhealthy network causes one alert, however often it is checked."""

from runner.campaigns.watch.alert_deduplication import AlertDeduplicator

WELL, UNWELL = ("run", "steady", "step", "exit"), ("run", "log", "exit")


def test_repeated_failed_health_checks_are_suppressed_until_recovery():
    events = []
    deduplicator = AlertDeduplicator(events.append)
    for number, trial in enumerate([WELL, UNWELL, UNWELL, UNWELL, WELL, WELL, UNWELL]):
        for kind in trial:
            deduplicator({"event": kind, "of": number})
    by_run = {n: tuple(e["event"] for e in events if e["of"] == n) for n in range(7)}
    assert by_run == {0: WELL, 1: UNWELL, 2: (), 3: (), 4: WELL, 5: WELL, 6: UNWELL}
