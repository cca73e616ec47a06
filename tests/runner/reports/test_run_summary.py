"""The final summary fits one screen, lists failures first and has no control characters."""

import copy

import pytest

from runner.reports.formatting import Paint
from runner.reports.run_summary import counts, one_line, runs_table, slowest_recovery, summary


def lines_of(verdict, **options):
    return summary(verdict, directory="runs/20261124-100000-halves", **options).splitlines()


def test_held_summary_matches_the_snapshot(held, snapshot):
    assert "\n".join(lines_of(held)) == snapshot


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
    assert len(lines) <= 23
    assert max(map(len, lines)) <= 80
    assert any(f"e{expectations - 1} " in line and "violated" in line for line in lines)
    shown = sum(line.lstrip().startswith("e") and "held" in line for line in lines)
    if shown < expectations - 1:
        assert any(f"{expectations - 1 - shown} more" in line for line in lines)


def test_long_names_fit_a_narrow_terminal_and_the_run_path_stays_whole(held):
    held["scenario"]["name"] = "x" * 200
    held["expectations"][0]["name"] = "y" * 200
    held["reasons"] = ["z" * 500]
    *lines, path = lines_of(held, width=60)
    assert max(map(len, lines)) <= 60
    assert path.endswith(" runs/20261124-100000-halves"), "the path is not truncated, so it can be copied"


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
    text = "\n".join(lines_of(held))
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
    line = next(x for x in lines_of(held) if x.lstrip().startswith(held["faults"][1]["name"]))
    assert "never began" in line
    assert "not verified" not in line


def test_long_run_directory_is_not_truncated(held):
    lines = summary(many(held, 60, 60), directory="x" * 90).splitlines()
    assert lines[-1].endswith("judge (or replay) " + "x" * 90)
    assert len(lines) + 1 <= 23, "the terminal breaks the last one"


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
    (line,) = [line for line in summary(held, directory="r").splitlines() if "drain" in line]
    assert line.split()[:3] == ["drain", "(activity)", "–"]


@pytest.mark.parametrize(("healed", "expected"), [(True, "failed"), (None, "unfinished")])
def test_failed_or_unfinished_activity_is_not_shown_as_active_or_healed(held, healed, expected):
    held["faults"][0].update(name="drain", kind="activity", targets=[], effective=None, healed=healed)
    (line,) = [line for line in summary(held, directory="r").splitlines() if "drain (" in line]
    assert line.split()[2:-2] == ["–", *expected.split(), "–"]


LOAD = {
    "sent": 1650, "acknowledged": 1363, "refused": 137, "unknown": 150, "lost": 3, "doubled": None,
    "outage": {"from_s": 10.0, "to_s": 13.0}, "node_outage": {"from_s": 22.0, "to_s": 30.0, "node": "n4"},
    "latency": {"before": {"p50_ms": 3.9}, "during": {"p50_ms": 39.0}, "after": {"p50_ms": 2400.0}},
}  # fmt: skip


def test_summary_shows_workload_counts_outages_and_latency(held):
    held["workload"] = {"payments": LOAD}
    text = "\n".join(lines_of(held, width=180))
    assert "payments: 1650 requests, 1363 acknowledged, 137 refused, 150 unknown, 3 lost\n" in text
    assert (
        "outage of all nodes for 3.0 s from +10.0 s; outage of n4 for 8.0 s from +22.0 s; "
        "p50 latency: 3.9 ms before, 39 ms during, 2.4 s after faults" in text
    )


def test_long_workload_list_is_truncated_to_fit_one_screen(held):
    held["workload"] = {f"load{i}": {**LOAD, "lost": None, "outage": None} for i in range(5)}
    text = "\n".join(lines_of(held))
    assert "load1: 1650 requests, 1363 acknowledged, 137 refused, 150 unknown, lost" in text
    assert "… and 3 more workloads" in text
    assert len(text.splitlines()) <= 23
