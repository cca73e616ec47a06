"""Means, quantiles and own quantities of stored trials, and their exact latencies, throughput and times."""

import json
import math
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

import seatrial
from runner.judge.figures.workload_stats import workload_stats
from runner.judge.judge import index_of
from tests.builders.journals import ZERO, Journal, World, names
from tests.builders.workload_events import Load
from tests.runner.campaigns.test_measurements import repeated, store, summary, verdict  # noqa: F401
from tests.runner.campaigns.test_trial_accounting import call, project  # noqa: F401

BEGAN = datetime(2027, 1, 1, tzinfo=UTC)


@pytest.fixture
def stored(request):
    return request.getfixturevalue("store")


@pytest.fixture
def record(tmp_path):
    """Return a function that stores a trial whose requests take 1 ms, but get ``answer`` in a fault."""

    def record(fault, answer, size=4):
        claims = ("undisturbed",) if fault == "none" else ("cut",)
        journal = Journal(World(names(1)), ZERO + 8).step("fault", "link", ZERO + 2, ZERO + 4, claims=claims)

        def respond(_node, due):
            return answer(number) if 20 <= (number := round(10 * (due - ZERO))) < 40 else ("ok", 1)

        load = Load(["n1"], ZERO + 6, rate=10, timeout=2, answer=respond)
        events = load.write(journal).events()
        number = len(list(tmp_path.glob("run-*")))
        events[0]["wall"] = (BEGAN + timedelta(hours=number)).isoformat()
        folder = tmp_path / f"run-{number:02}"
        folder.mkdir()
        result = replace(verdict(), run=folder.name, workload=workload_stats(index_of(events)[0]))
        (folder / "verdict.json").write_text(json.dumps(result.to_json()))
        (folder / "scenario.yaml").write_text(f"resolved: {{parameters: {{fault: {fault}, size: {size}}}}}")
        (folder / "journal.jsonl").write_text("".join(f"{json.dumps(event)}\n" for event in events))
        return seatrial.open_sweep(tmp_path)

    return record


def takes(ms):
    return lambda _: ("ok", ms)


def test_the_mean_of_occurrences_has_the_interval_of_its_trials(stored):
    sweep = stored("1", *(repeated(*[seconds] * 50) for seconds in (0.4, 0.5, 0.9)))
    row = sweep.table("recovery", statistic="mean").set_index("of").loc["during crash"]
    assert (row.estimate, row["median"], row.trials, row.confidence) == (0.6, 0.5, 3, 0.95)
    assert row.low < 0.4 < 0.9 < row.high
    assert math.isnan(sweep.table("recovery").set_index("of").low["during crash"])
    (group,) = json.loads(summary(sweep, "--statistic", "p90", "--json").stdout)["groups"]
    assert (group["quantities"][0]["estimate"], group["recoveries"]["during crash"]["median_s"]) == (0.9, 0.5)


def test_one_censored_value_makes_the_mean_a_lower_limit(stored):
    sweep = stored("1", repeated(0.52, 0.52), repeated(0.62, 0.62), repeated(0.52, None))
    row = sweep.table("recovery", statistic="mean").iloc[0]
    assert (row.estimate, row.high, row.censored, row.low < 0.5) == (math.inf, math.inf, 1, True)
    assert "during crash over 0.78 s" in " ".join(summary(sweep, "--statistic", "mean").stdout.split())
    assert 'r="3.2"' not in sweep.plot("recovery", statistic="mean").svg


def test_a_single_occurrence_has_one_row(stored):
    sweep = stored("1", repeated(0.3), repeated(0.4))
    assert list(sweep.table("recovery").of) == ["during crash"]
    assert "crash.1" not in summary(sweep).stdout
    assert len(sweep.measurements("recovery")) == 2


def test_latencies_are_exact_and_a_request_without_a_response_is_censored(record):
    sweep = record("cut", lambda number: ("ok", 100.01 + number))
    requests = sweep.runs[0].requests()
    assert list(requests.query("phase == 'during'").latency_ms) == [100.01 + n for n in range(20, 40)]
    assert list(sweep.table("latency", "latency_p99").estimate) == [129.01, 139.01]
    assert list(sweep.table("latency", statistic="mean").estimate) == [129.51]
    assert sweep.table("latency", statistic="p90").estimate[0] == 137.51
    record("refuses", lambda number: ("ok", 7) if number > 20 else ("refused", "full"))
    sweep = record("stalls", lambda number: ("ok", 7) if number > 20 else ("unknown", "timeout"))
    assert list(sweep.table("latency", statistic="mean").estimate) == [129.51, 7, math.inf]


def test_the_default_interval_includes_the_rounding_of_the_verdicts(record):
    record("cut", takes(1000))
    (row,) = record("cut", takes(1000)).table().query("quantity == 'latency'").itertuples()
    assert row.low < 1000 < row.high


def test_a_damaged_journal_still_gives_the_median_latency_but_no_mean(record):
    sweep = record("cut", takes(1000))
    with (sweep.runs[0].folder / "journal.jsonl").open("a") as journal:
        journal.write('{"t": 20, "event": "load"}\n')
    assert sweep.table("latency").estimate[0] == pytest.approx(1000, rel=0.04)
    with pytest.raises(seatrial.InputError):
        sweep.table("latency", statistic="mean")


def test_throughput_counts_acknowledgements_on_arrival_and_tables_have_wall_clock_times(record):
    (run,) = record("cut", takes(1000)).runs
    table = run.throughput()
    assert list(table.acknowledged_per_s) == [10, 10, 0, 10, 20]
    assert set(table.sent_per_s) == set(run.throughput(0.5).sent_per_s) == {10}
    steady = BEGAN + timedelta(seconds=ZERO)
    assert run.wall_time(2.5) == steady + timedelta(seconds=2.5)
    for frame in (table, run.requests(), run.facts()):
        assert list((frame.wall_time - steady).dt.total_seconds()) == pytest.approx(list(frame.time_s))
    with pytest.raises(seatrial.InputError):
        run.throughput(0)


def added_ms(run, control):
    return run.requests().latency_ms.max() - control.requests().latency_ms.max()


def test_each_trial_gets_a_control_of_its_own_with_the_same_other_parameters(record):
    for fault, ms, size in [("none", 10, 4), ("none", 20, 4), ("none", 50, 7), ("cut", 5, 7), ("cut", 5, 9)]:
        record(fault, takes(ms), size)
    for ms in (100, 200, 300):
        sweep = record("cut", takes(ms))
    rows = sweep.measurements(added_ms).dropna(subset="value")
    assert rows[["fault", "size", "value", "unit"]].values.tolist() == [
        ["cut", 4, 90, "ms"], ["cut", 4, 180, "ms"], ["cut", 7, -45, "ms"], ["none", 4, -10, "ms"],
    ]  # fmt: skip


def test_a_function_gives_the_same_figure_from_python_and_from_a_file(stored, tmp_path_factory):
    def lag(run):
        return [-run.result.expectations[0].recovery_s, math.nan, None, 0]

    sweep = stored("1", *(verdict(recovery=seconds) for seconds in (2.0, 4.0, 12.0)))
    file = tmp_path_factory.mktemp("study") / "own.py"
    file.write_text("def lag(run):\n print(1)\n return [-run.result.expectations[0].recovery_s, 0]")
    svg = file.with_suffix(".svg")
    result = summary(sweep, "--quantity", f"{file}:lag", "--statistic", "mean", "--plot", svg, "--json")
    assert json.loads(result.stdout)["groups"][0]["quantities"][-1]["by_trial"] == [-1, -2, -6]
    assert svg.read_text() == sweep.plot(lag, statistic="mean").svg
    assert ">-5<" in svg.read_text()


@pytest.mark.parametrize(
    "code",
    [
        "def own(run): return 1 / 0",
        "def own(run): return '1'",
        "def own(run): return {'a': 1}",
        "def own(run): return None",
        "def own(): return 1",
        "def own(run, control): return 1",
        "def other(run): return 1",
        "def own(run) return 1",
        "raise SystemExit(0)",
    ],
)
def test_a_function_that_gives_no_number_is_bad_input(record, tmp_path, code):
    (tmp_path / "own.py").write_text(code)
    assert summary(record("cut", takes(1)), "--quantity", f"{tmp_path}/own.py:own").exit_code == 2


@pytest.mark.parametrize(
    "option",
    ["--statistic p0", "--statistic p100", "--statistic avg", "--quantity no.py:f", "--quantity lag"],
)
def test_a_sweep_refuses_an_unknown_statistic_or_quantity_before_its_first_trial(request, option):
    code, _ = request.getfixturevalue("call")(f"sweep s.yaml --sweep a=1 {option}", "held")
    assert (code, request.getfixturevalue("project").started) == (2, [])


@pytest.mark.parametrize(("value", "exit_code"), [("run.result.seed or 1", 0), ("1 / 0", 3)])
def test_a_sweep_plots_its_quantity_and_keeps_its_trials_if_that_fails(request, tmp_path, value, exit_code):
    run = request.getfixturevalue("call")
    (tmp_path / "own.py").write_text(f"def own(run): return {value}")
    options = f"--times 3 --quantity {tmp_path}/own.py:own --statistic mean -q"
    assert run(f"sweep s.yaml --sweep a=1,2 {options}", "held")[0] == exit_code
    (svg,) = tmp_path.rglob("plot.svg")
    assert ("mean own" in svg.read_text()) == (not exit_code)
    assert ("mean own" in svg.with_name("report.html").read_text()) == (not exit_code)
