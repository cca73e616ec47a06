"""Clock skew on an emulated aarch64 machine. All tests share one boot."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import pytest

from faults.agent.clock.skew_parameters import SECOND, Line
from tests.emulated import aarch64_vm

pytestmark = [pytest.mark.full, pytest.mark.timeout(900)]
HOUR = 3600 * SECOND
COARSE = 20_000_000  # the coarse clocks stand still between ticks
NEAR = 100_000_000  # an emulated machine may be slow
LINES = ("ahead", "behind", "drift", "freeze", "strobe")


@pytest.fixture(scope="module")
def everything(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    if why := aarch64_vm.why_not():
        pytest.skip(why)
    # All workers of a run share one boot.
    base = tmp_path_factory.getbasetemp()
    shared = base.parent if "PYTEST_XDIST_WORKER" in os.environ else base
    return aarch64_vm.boot_once(shared / "emulated")


@pytest.fixture(scope="module")
def result_of(everything: dict[str, Any]) -> Callable[[str], dict[str, Any]]:
    """Look up a check's result by name. If it is missing, fail with the console output."""

    def result(check: str) -> dict[str, Any]:
        console = "\n".join(everything["console"])
        assert check in everything, f"the machine did not get to {check}:\n{console}"
        assert "error" not in everything[check], everything[check]["error"]
        return dict(everything[check])

    return result


Of = Callable[[str], dict[str, Any]]


def assert_all_clocks(readings: list[int], line: Line) -> None:
    """Assert that every clock read by ``shows`` matches the skew parameters."""
    before, real, coarse, tai, mono, day, seconds, after, sane = readings
    low, high = sorted((line.fake(before), line.fake(after)))
    assert low <= real <= high
    assert low - COARSE <= coarse <= high
    assert low <= tai - round((tai - real) / SECOND) * SECOND <= high
    assert low - 1000 <= day <= high
    assert (low - COARSE) // SECOND <= seconds <= high // SECOND
    assert -SECOND <= mono <= 0
    assert sane == 1


def test_emulated_machine_supports_clock_skew_and_uses_pointer_authentication(result_of: Of) -> None:
    """This ensures that the other tests exercise patching around pointer authentication (PAC) code."""
    seen = result_of("machine")
    assert seen["available"] == [True, ""]
    assert seen["pac"]
    assert {"__kernel_clock_gettime", "__kernel_gettimeofday"} <= seen["functions"].keys()
    (clock, original, jumping), (_, *_) = seen["patches"]
    assert clock == seen["functions"]["__kernel_clock_gettime"][0]
    assert original[:8] == jumping[:8] == "3f2303d5"  # paciasp
    assert original[8:] != jumping[8:]


def test_injected_machine_code_computes_the_same_skewed_time_as_the_python_implementation(
    result_of: Of,
) -> None:
    assert result_of("formula")["wrong"] == []


@pytest.mark.parametrize("program", ["shows", "shows-static"])
@pytest.mark.parametrize("name", LINES)
def test_every_wall_clock_function_is_skewed_and_restored(result_of: Of, name: str, program: str) -> None:
    seen = result_of("lines")[f"{name} {program}"]
    line = Line.read(seen["line"])
    assert_all_clocks(seen["before"], Line())
    assert seen["set"]["pids"] == [seen["pid"]]
    assert seen["set"]["problems"] == []
    ((_, measured),), ((_, expected),) = seen["set"]["offset_ns"], seen["set"]["expected_ns"]
    assert abs(measured - expected) < NEAR
    for readings in seen["bent"]:
        assert_all_clocks(readings, line)
    assert (seen["healed"]["restored"], seen["healed"]["pids"]) == (True, [seen["pid"]])
    assert seen["untouched"] is True
    assert_all_clocks(seen["after"], Line())


def test_skew_updates_apply_immediately_even_when_the_ring_buffer_wraps(result_of: Of) -> None:
    all_readings = result_of("updates")["seen"]
    assert len(all_readings) == 11
    for i, readings in enumerate(all_readings):
        assert_all_clocks(readings, Line(i * HOUR))


def test_skew_applies_to_a_python_process(result_of: Of) -> None:
    seen = result_of("python")
    assert [round(ns / HOUR, 3) for ns in seen["off"]] == [0, 1, 0]
    assert (seen["problems"], seen["restored"], seen["untouched"]) == ([], True, True)


def test_skew_and_its_updates_carry_across_fork_and_exec(result_of: Of) -> None:
    seen = result_of("following")
    assert [offset // HOUR for offset, _ in seen["seen"]] == [1, 1, 2, 2, 2, 0, 0]
    for offset, readings in seen["seen"]:
        assert_all_clocks(readings, Line(offset))
    assert seen["restored"] is True


def test_process_traced_before_it_calls_exec_starts_with_a_skewed_clock(result_of: Of) -> None:
    seen = result_of("adopting")
    assert (seen["pids"], seen["problems"], seen["ended"]) == (True, [], 0)
    assert len(seen["seen"]) == 2
    for readings in seen["seen"]:
        assert_all_clocks(readings, Line(-HOUR))


def test_double_forked_children_are_found_measured_and_restored(result_of: Of) -> None:
    seen = result_of("children")
    pids = sorted(seen["set"]["pids"])
    assert len(pids) == 3
    assert {pid for pid, ns in seen["set"]["offset_ns"] if abs(ns - HOUR) < NEAR} == set(pids)
    assert sorted(row["pid"] for row in seen["rows"] if row["covered"]) == pids
    assert all(abs(row["offset_ns"] - HOUR) < NEAR for row in seen["rows"])
    assert sorted(seen["healed"]["pids"]) == pids
    assert seen["untouched"] == [True] * 3


def test_two_nodes_are_skewed_independently_until_the_tracer_exits(result_of: Of) -> None:
    seen = result_of("two_nodes")
    for readings, offset in zip(seen["both"], (HOUR, -HOUR), strict=True):
        assert_all_clocks(readings, Line(offset))
    for readings in seen["after"]:
        assert_all_clocks(readings, Line())
    assert (seen["restored"], seen["untouched"]) == (True, [True, True])


@pytest.mark.parametrize("how", ["quiet", "pelted"])
def test_threads_that_read_the_clock_continuously_survive_patching_and_never_see_a_torn_time(
    result_of: Of, how: str
) -> None:
    seen = result_of("hammering")[how]
    assert seen["problems"] == []
    assert seen["untouched"] == [True] * 6
    honest, skewed, wrong = seen["said"]
    assert honest > 0
    assert skewed > 0
    assert wrong == 0


def test_patching_rarely_interrupts_sleeping_threads(result_of: Of) -> None:
    """Zero interruptions is impossible: the kernel hides the first argument of a system call awaiting
    restart.
    """
    seen = result_of("sleeping")
    assert seen["problems"] == []
    woken, interrupted = seen["said"]
    assert woken > 100
    assert interrupted < woken / 50


def test_process_stopped_during_a_clock_read_is_restored_and_stays_stopped(result_of: Of) -> None:
    seen = result_of("stopping")
    assert seen["problems"] == []
    assert seen["untouched"] == seen["stopped"] == [True] * 5
    assert len(seen["said"]) == 3
    assert seen["said"][2] == 0


def test_new_tracer_or_undo_record_restores_clocks_after_a_tracer_is_killed(result_of: Of) -> None:
    seen = result_of("killed")
    assert (seen["dead"], seen["says"]) == (True, False)
    assert_all_clocks(seen["bent"], Line(HOUR))
    (row,) = seen["measured"]
    assert abs(row["offset_ns"] - HOUR) < NEAR
    assert_all_clocks(seen["updated"], Line(2 * HOUR))
    assert (seen["restored"], seen["untouched"]) == (True, True)
    assert seen["undone"] == [None, None]
    assert seen["undone_untouched"] is True
    assert_all_clocks(seen["after"], Line())


def test_traced_process_survives_if_its_tracer_is_killed_while_patching(result_of: Of) -> None:
    seen = result_of("abandoned")
    assert seen["problems"] == []
    assert seen["untouched"] == [True] * 3
    assert len(seen["said"]) == 3
    assert seen["said"][2] == 0


@pytest.mark.parametrize("jumps", ["0", "1"])
def test_partial_vdso_patch_is_completed_or_removed(result_of: Of, jumps: str) -> None:
    seen = result_of("half_done")[jumps]
    assert_all_clocks(seen["bent"], Line(HOUR))
    assert (seen["restored"], seen["untouched"]) == (True, True)


def test_tracer_reports_processes_that_use_raw_clock_syscalls_are_already_patched_or_are_debugged(
    result_of: Of,
) -> None:
    seen = result_of("refusing")
    (raw,) = seen["raw"]
    assert "reads the clock by system call" in raw
    (row,) = seen["raw_row"]
    assert (row["covered"], row["offset_ns"]) == (False, 0)
    (foreign,) = seen["foreign"]
    assert "differs from the kernel's at" in foreign
    assert seen["left_alone"] is True
    (debugged,) = seen["debugged"]
    assert "is already being traced" in debugged
    assert seen["let_go"] == []
    assert_all_clocks(seen["bent"], Line(HOUR))
