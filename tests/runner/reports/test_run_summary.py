"""The final summary is short, lists failures first and has no control characters."""

import copy

import pytest

from runner.reports.formatting import Paint
from runner.reports.run_summary import counts, one_line, runs_table, slowest_recovery, summary


def lines_of(verdict, **options):
    return summary(verdict, directory="runs/20261124-100000-halves", **options).splitlines()


def test_held_summary_matches_the_snapshot(held, snapshot):
    assert "\n".join(lines_of(held, verbose=True)) == snapshot


def test_violated_summary_matches_the_snapshot(violated, snapshot):
    assert "\n".join(lines_of(violated)) == snapshot


def many(verdict, expectations, faults):
    out = copy.deepcopy(verdict)
    out["expectations"] = [{**out["expectations"][1], "name": f"e{i}"} for i in range(expectations)]
    out["expectations"][-1].update(verdict="violated", reason="the last one " * 40)
    out["faults"] = [{**out["faults"][0], "name": f"f{i}"} for i in range(faults)]
    out["verdict"] = "violated"
    return out


@pytest.mark.parametrize(("expectations", "faults"), [(5, 3), (12, 3), (40, 2), (3, 40), (60, 60)])
def test_summary_fits_one_screen_and_always_shows_violations(held, expectations, faults):
    lines = lines_of(many(held, expectations, faults))
    assert len(lines) <= 20
    assert max(map(len, lines)) <= 80
    assert lines[1].split() == ["FAIL", f"e{expectations - 1}"]
    assert any(f"{expectations - 1} other checks" in line for line in lines)


def test_names_and_figures_stay_whole_in_a_narrow_terminal(held):
    names = held["scenario"]["name"], held["expectations"][0]["name"], held["faults"][0]["name"] = (
        "x" * 70,
        "y" * 70,
        "z" * 70,
    )
    held["workload"] = {"payments": {**LOAD, "duplicated": 109}}
    lines = lines_of(held, width=60, verbose=True)
    text = " ".join(" ".join(lines).split())
    assert all(part in text for part in (*names, "109 duplicated"))
    assert "…" not in text
    assert all(len(line) <= 60 for line in lines if not any(name in line for name in names))


def test_control_characters_do_not_reach_the_terminal(violated):
    violated["reasons"] = ["\x1b]0;title\x07 forged\r\nHELD", "\u202egnp"]
    text = summary(violated, directory="runs/\x1b[2J", paint=Paint(on=False))
    assert not set(text) & set("\x1b\x07\r\u202e")


def test_colours_are_used_only_when_enabled(held):
    assert "\x1b[" in summary(held, directory="d", paint=Paint(on=True))
    assert "\x1b[" not in summary(held, directory="d")


def test_summary_notes_a_run_without_expectations(held):
    held.update(expectations=[], faults=[], recovery={})
    assert any("no expectations" in line for line in lines_of(held))


def test_permanent_and_unverified_faults_are_labelled(held):
    held["faults"][0].update(permanent=True, healed=None)
    held["faults"][1].update(effective=None, healed=None, reason="no heartbeat crossed the cut")
    text = "\n".join(lines_of(held, verbose=True))
    assert "stays" in text
    assert "not verified" in text
    assert "no heartbeat crossed the cut" in text


def test_violation_reason_is_printed_only_once(violated):
    row = next(r for r in violated["expectations"] if r["verdict"] == "violated")
    violated["reasons"] = [f"{row['name']}: {row['reason']}"]
    assert "\n".join(lines_of(violated)).count(row["reason"][:30]) == 1
    violated["reasons"] = ["another one"]
    assert "\n".join(lines_of(violated)).count(row["reason"][:30]) == 1


def test_fault_that_never_began_is_not_labelled_as_unverified(held):
    held["faults"][1].update(
        effective=None, healed=None, intervals=[], reason="the run ended before it began"
    )
    line = next(x for x in lines_of(held, verbose=True) if x.lstrip().startswith(held["faults"][1]["name"]))
    assert "never began" in line
    assert "not verified" not in line


def test_long_run_directory_is_not_truncated(held):
    lines = summary(many(held, 60, 60), directory="x" * 90).splitlines()
    assert lines[-1].endswith("seatrial replay " + "x" * 90)


def test_one_line_summary_shows_the_verdict_with_recovery_time_or_reason(held, violated):
    assert one_line(held, "runs/x", Paint()) == "halves: HELD (seed 7, recovered after 2.4 s; runs/x)"
    assert one_line(violated, "runs/x", Paint()).startswith("halves: VIOLATED: after-split: n4 and n5")


def test_table_of_several_runs_matches_the_snapshot(held, violated, snapshot):
    rows = [
        ("halves.yaml", held, 0, ""),
        ("halves.yaml", violated, 1, ""),
        ("kill.yaml", None, 4, "the network did not start: n3 ended with code 1"),
    ]
    assert runs_table(rows) == snapshot


def test_run_counts_include_min_median_and_max_recovery_time(held):
    runs = []
    for seconds in (1.0, 4.0, 2.0):
        one = copy.deepcopy(held)
        one["expectations"][2]["recovery_s"] = seconds
        one["expectations"][3]["recovery_s"] = 0.5
        runs.append(one)
    assert counts(runs) == "3 runs: 3 held\n  recovered after 1.0 s / 2.0 s / 4.0 s (min / median / max)"


def test_slowest_recovery_time_is_taken_only_from_recovery_expectations(held):
    held["expectations"][0]["recovery_s"] = 50.0
    assert slowest_recovery(held) == 2.4


def test_activity_is_listed_with_a_dash_in_the_targets_column(held):
    held["faults"][0].update(name="drain", kind="activity", targets=[])
    (line,) = [line for line in summary(held, directory="r", verbose=True).splitlines() if "drain (" in line]
    assert line.split()[:3] == ["drain", "(activity)", "–"]


@pytest.mark.parametrize(("healed", "expected"), [(True, "failed"), (None, "unfinished")])
def test_failed_or_unfinished_activity_is_not_shown_as_active_or_healed(held, healed, expected):
    held["faults"][0].update(name="drain", kind="activity", targets=[], effective=None, healed=healed)
    (line,) = [line for line in summary(held, directory="r", verbose=True).splitlines() if "drain (" in line]
    assert line.split()[2:-2] == ["–", *expected.split(), "–"]


LOAD = {
    "sent": 1650, "acknowledged": 1363, "refused": 137, "unknown": 150, "lost": 3, "duplicated": None,
    "outage": {"from_s": 10.0, "to_s": 13.0}, "node_outage": {"from_s": 22.0, "to_s": 30.0, "node": "n4"},
    "latency": {"before": {"p50_ms": 3.9}, "during": {"p50_ms": 39.0}, "after": {"p50_ms": 2400.0}},
}  # fmt: skip


def test_summary_shows_workload_counts_outages_and_latency(held):
    held["workload"] = {"payments": LOAD}
    text = "\n".join(lines_of(held, width=180, verbose=True))
    assert "payments: 1650 requests, 1363 acknowledged, 137 refused, 150 unknown, 3 lost\n" in text
    assert (
        "outage of all nodes for 3.0 s from +10.0 s; outage of n4 for 8.0 s from +22.0 s; "
        "p50 latency: 3.9 ms before, 39 ms during, 2.4 s after faults" in text
    )


def test_a_register_workload_has_no_lost_writes_to_count(held):
    held["workload"] = {"keys": {**LOAD, "lost": None}}
    assert "lost writes unknown" in "\n".join(lines_of(held, width=180))
    held["workload"]["keys"]["is_register"] = True
    assert "lost" not in "\n".join(lines_of(held, verbose=True))
