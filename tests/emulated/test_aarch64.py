"""Clock skew on an emulated aarch64 machine. All tests share one boot."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import pytest

from faults.agent.clock.skew_parameters import SECOND, Line
from tests.emulated import aarch64_vm

pytestmark = pytest.mark.timeout(500)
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
def of(everything: dict[str, Any]) -> Callable[[str], dict[str, Any]]:
    """The result of a check by its name; fails with what the machine said where there is none."""

    def result(check: str) -> dict[str, Any]:
        said = "\n".join(everything["console"])
        assert check in everything, f"the machine did not get to {check}:\n{said}"
        assert "error" not in everything[check], everything[check]["error"]
        return dict(everything[check])

    return result


Of = Callable[[str], dict[str, Any]]


def assert_all_clocks(answer: list[int], line: Line) -> None:
    """The answer of ``shows`` fits the line, in every way of asking."""
    before, real, coarse, tai, mono, day, seconds, after, sane = answer
    low, high = sorted((line.fake(before), line.fake(after)))
    assert low <= real <= high
    assert low - COARSE <= coarse <= high
    assert low <= tai - round((tai - real) / SECOND) * SECOND <= high
    assert low - 1000 <= day <= high
    assert (low - COARSE) // SECOND <= seconds <= high // SECOND
    assert -SECOND <= mono <= 0
    assert sane == 1


def test_the_machine_can_and_its_return_addresses_are_signed(of: Of) -> None:
    """So landing pads that sign are kept, undone and made again on the way through the blob."""
    seen = of("machine")
    assert seen["available"] == [True, ""]
    assert seen["pac"]
    assert {"__kernel_clock_gettime", "__kernel_gettimeofday"} <= seen["functions"].keys()
    (clock, original, jumping), (_, *_) = seen["patches"]
    assert clock == seen["functions"]["__kernel_clock_gettime"][0]
    assert original[:8] == jumping[:8] == "3f2303d5"  # paciasp
    assert original[8:] != jumping[8:]


def test_the_blob_computes_what_python_computes(of: Of) -> None:
    assert of("formula")["wrong"] == []


@pytest.mark.parametrize("program", ["shows", "shows-static"])
@pytest.mark.parametrize("name", LINES)
def test_every_way_of_asking_is_bent_and_made_true_again(of: Of, name: str, program: str) -> None:
    seen = of("lines")[f"{name} {program}"]
    line = Line.read(seen["line"])
    assert_all_clocks(seen["before"], Line())
    assert seen["set"]["pids"] == [seen["pid"]]
    assert seen["set"]["problems"] == []
    ((_, measured),), ((_, expected),) = seen["set"]["offset_ns"], seen["set"]["expected_ns"]
    assert abs(measured - expected) < NEAR
    for answer in seen["bent"]:
        assert_all_clocks(answer, line)
    assert (seen["healed"]["restored"], seen["healed"]["pids"]) == (True, [seen["pid"]])
    assert seen["untouched"] is True
    assert_all_clocks(seen["after"], Line())


def test_an_update_takes_hold_at_once_and_the_ring_may_go_round(of: Of) -> None:
    answers = of("updates")["seen"]
    assert len(answers) == 11
    for i, answer in enumerate(answers):
        assert_all_clocks(answer, Line(i * HOUR))


def test_python_is_bent(of: Of) -> None:
    seen = of("python")
    assert [round(ns / HOUR, 3) for ns in seen["off"]] == [0, 1, 0]
    assert (seen["problems"], seen["restored"], seen["untouched"]) == ([], True, True)


def test_forks_and_execs_come_under_the_line_and_updates_reach_them(of: Of) -> None:
    seen = of("following")
    assert [offset // HOUR for offset, _ in seen["seen"]] == [1, 1, 2, 2, 2, 0, 0]
    for offset, answer in seen["seen"]:
        assert_all_clocks(answer, Line(offset))
    assert seen["restored"] is True


def test_an_adopted_process_wakes_up_in_the_other_time(of: Of) -> None:
    seen = of("adopting")
    assert (seen["pids"], seen["problems"], seen["ended"]) == (True, [], 0)
    assert len(seen["seen"]) == 2
    for answer in seen["seen"]:
        assert_all_clocks(answer, Line(-HOUR))


def test_double_forked_children_are_found_measured_and_restored(of: Of) -> None:
    seen = of("children")
    pids = sorted(seen["set"]["pids"])
    assert len(pids) == 3
    assert {pid for pid, ns in seen["set"]["offset_ns"] if abs(ns - HOUR) < NEAR} == set(pids)
    assert sorted(row["pid"] for row in seen["rows"] if row["covered"]) == pids
    assert all(abs(row["offset_ns"] - HOUR) < NEAR for row in seen["rows"])
    assert sorted(seen["healed"]["pids"]) == pids
    assert seen["untouched"] == [True] * 3


def test_two_nodes_have_clocks_of_their_own_until_the_keeper_ends(of: Of) -> None:
    seen = of("two_nodes")
    for answer, offset in zip(seen["both"], (HOUR, -HOUR), strict=True):
        assert_all_clocks(answer, Line(offset))
    for answer in seen["after"]:
        assert_all_clocks(answer, Line())
    assert (seen["restored"], seen["untouched"]) == (True, [True, True])


@pytest.mark.parametrize("how", ["quiet", "pelted"])
def test_threads_that_hammer_the_clock_survive_and_never_see_a_torn_time(of: Of, how: str) -> None:
    seen = of("hammering")[how]
    assert seen["problems"] == []
    assert seen["untouched"] == [True] * 6
    honest, bent, wrong = seen["said"]
    assert honest > 0
    assert bent > 0
    assert wrong == 0


def test_sleepers_are_hardly_ever_interrupted(of: Of) -> None:
    """Never cannot be had: the kernel shows nobody the first argument of a call to be made again."""
    seen = of("sleeping")
    assert seen["problems"] == []
    woken, interrupted = seen["said"]
    assert woken > 100
    assert interrupted < woken / 50


def test_a_process_stopped_in_the_middle_of_a_reading_is_restored_where_it_stands(of: Of) -> None:
    seen = of("stopping")
    assert seen["problems"] == []
    assert seen["untouched"] == seen["stopped"] == [True] * 5
    assert len(seen["said"]) == 3
    assert seen["said"][2] == 0


def test_after_a_keeper_was_killed_another_or_a_record_restores(of: Of) -> None:
    seen = of("killed")
    assert (seen["dead"], seen["says"]) == (True, False)
    assert_all_clocks(seen["bent"], Line(HOUR))
    (row,) = seen["measured"]
    assert abs(row["offset_ns"] - HOUR) < NEAR
    assert_all_clocks(seen["updated"], Line(2 * HOUR))
    assert (seen["restored"], seen["untouched"]) == (True, True)
    assert seen["undone"] == [None, None]
    assert seen["undone_untouched"] is True
    assert_all_clocks(seen["after"], Line())


def test_keepers_killed_in_the_act_leave_targets_that_run_on(of: Of) -> None:
    seen = of("abandoned")
    assert seen["problems"] == []
    assert seen["untouched"] == [True] * 3
    assert len(seen["said"]) == 3
    assert seen["said"][2] == 0


@pytest.mark.parametrize("jumps", ["0", "1"])
def test_half_done_work_is_completed_or_taken_out(of: Of, jumps: str) -> None:
    seen = of("half_done")[jumps]
    assert_all_clocks(seen["bent"], Line(HOUR))
    assert (seen["restored"], seen["untouched"]) == (True, True)


def test_what_cannot_be_done_is_said(of: Of) -> None:
    seen = of("refusing")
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
