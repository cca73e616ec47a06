"""An unhealthy network causes one alert, however often it is checked."""

from runner.campaigns.watch.alert_deduplication import AlertDeduplicator

HEALTHY, UNHEALTHY = ("run", "steady", "step", "exit"), ("run", "log", "exit")


def test_repeated_health_check_failures_cause_only_one_alert_until_the_network_recovers():
    events = []
    deduplicator = AlertDeduplicator(events.append)
    for number, trial in enumerate([HEALTHY, UNHEALTHY, UNHEALTHY, UNHEALTHY, HEALTHY, HEALTHY, UNHEALTHY]):
        for kind in trial:
            deduplicator({"event": kind, "of": number})
    by_run = {n: tuple(e["event"] for e in events if e["of"] == n) for n in range(7)}
    assert by_run == {0: HEALTHY, 1: UNHEALTHY, 2: (), 3: (), 4: HEALTHY, 5: HEALTHY, 6: UNHEALTHY}
