"""Timeline features on a live network: times, triggers, rolling, flapping, repeats, aborts, late starts."""

from __future__ import annotations

from pathlib import Path

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

SLEEPERS = "{names: s, count: 5, run: [sleep, 1000]%s}"


def sleepers(more: str = "") -> str:
    """Five nodes that do nothing: enough where only processes and links matter, and ready at once."""
    return SLEEPERS % more


def spans(live, trial: str) -> list[tuple[float, float | None, list | None]]:
    """Return an occurrence's final spans, relative to the steady state."""
    zero = live.events("steady")[0]["zero"]
    last = [e for e in live.events("step") if e["trial"] == trial][-1]
    return [(a - zero, None if b is None else b - zero, units) for a, b, units in last["spans"]]


def fault(ended, name: str) -> dict:
    return next(f for f in ended.verdict["faults"] if f["name"] == name)


def proved(ended) -> bool:
    return all(f["effective"] is True and f["healed"] is True for f in ended.verdict["faults"])


def test_permanent_fault_is_healed_after_the_last_expectation_window(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: rest, isolate: s1, name: alone}\n"
            "  - {at: 1s, for: 500ms, kill: s2, name: crash}\n"
            "expect:\n  - {after: crash, within: 1s, hold: 500ms, that: {up: {of: s2}}}\n",
            network=sleepers(),
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert spans(live, "alone")[0][1] is None
    assert fault(ended, "alone")["ended_by"] == "run_end"
    assert fault(ended, "alone")["healed"] is True
    assert live.events("end")[0]["t"] - live.events("steady")[0]["zero"] < 8


def test_fault_ends_when_its_stop_condition_is_met_or_its_duration_expires(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n"
            '  - {at: 500ms, for: 20s, until: {is: "height >= 12", share: any}, pause: n1, name: early}\n'
            '  - {at: 500ms, for: 1s, until: {is: "height >= 99999", share: any}, clock: {of: n2, offset: +1s}, name: late}\n'
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    ended = live.end(60)
    assert ended.code == 0, str(ended)
    assert spans(live, "early")[0][1] < 8
    assert abs(spans(live, "late")[0][1] - 1.5) < 0.01
    assert [e["step"] for e in live.events("trigger")] == ["early"]
    assert proved(ended)


@pytest.mark.core
def test_step_starts_on_its_trigger_condition_and_filters_targets_at_start_time(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n"
            '  - {when: {is: "height >= 4", share: any}, within: 20s, for: 1s, kill: n1, name: crash}\n'
            "  - {at: end of crash + 2s, for: 1s, pause: {where: height >= 4, but: n1, pick: 1}, name: asleep}\n"
            "expect:\n  - {after: asleep, within: 4s, hold: 500ms, that: connected}\n"
        ),
        "--json",
    )
    ended = live.end(60)
    assert ended.code == 0, str(ended)
    met = live.events("trigger")[0]
    assert (met["step"], met["met"]) == ("crash", True)
    step_event = next(e for e in live.events("step") if e["step"] == "crash")
    assert step_event["start"] >= met["t"]
    zero = live.events("steady")[0]["zero"]
    height = max(
        s["nodes"][n]["facts"]["height"]
        for s in live.events("sample")
        if s["t"] <= step_event["start"]
        for n in s["nodes"]
        if "height" in s["nodes"][n].get("facts", {})
    )
    assert height >= 4
    asleep = live.events("step")[-1]
    assert asleep["targets"][0] in ("n2", "n3", "n4")
    assert asleep["start"] - step_event["end"] >= 2.0 - 0.001
    assert zero < step_event["start"]


def test_unmet_trigger_is_inconclusive_and_the_reason_names_the_condition(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {when: height >= 99999, within: 1s, for: 1s, kill: n1, name: crash}\n"
            "expect:\n  - {after: crash, within: 1s, that: up}\n"
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 3, str(ended)
    assert any("'crash'" in r and "height" in r for r in ended.verdict["reasons"])
    assert [(event["step"], event["met"]) for event in live.events("trigger")] == [("crash", False)]


def test_abort_condition_heals_immediately_and_exits_4(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 60s, isolate: n1, name: alone}\n"
            'abort: [{when: {is: "height >= 3", share: any}, hold: 500ms}]\n'
            "expect:\n  - {after: alone, within: 1s, that: up}\n"
        ),
        "--json",
    )
    ended = live.end(30)
    assert ended.code == 4, str(ended)
    assert ended.verdict["verdict"] == "inconclusive"
    assert any("aborted" in r and "height" in r for r in ended.verdict["reasons"]), ended.verdict["reasons"]
    assert fault(ended, "alone")["ended_by"] == "abort"
    assert fault(ended, "alone")["healed"] is True


def test_rolling_kill_stops_one_node_at_a_time_on_schedule(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 500ms, roll: 1s, kill: {of: [s1, s2, s3]}, name: rolling}\n"
            "expect: [{before: faults, that: up}]\n",
            network=sleepers(),
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    times = sorted(spans(live, "rolling"))
    assert [round(t[0], 2) for t in times] == [0.5, 1.5, 2.5]
    assert len({tuple(t[2]) for t in times}) == 3
    for a, b, (unit,) in times:
        down = next(e for e in live.events("down") if e["node"] == unit)
        up = next(e for e in live.events("started") if e["node"] == unit and e["why"] == "heal")
        zero = live.events("steady")[0]["zero"]
        assert a <= down["t"] - zero <= a + 0.4
        assert b <= up["t"] - zero <= b + 0.5


def test_rolling_restart_that_waits_for_a_condition_between_nodes_restarts_every_node(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, restart: {of: [n1, n2, n3]}, roll: {next: synced, within: 10s}, name: rolling}\n"
            "expect:\n  - {after: rolling, within: 5s, hold: 500ms, that: connected}\n"
        ),
        "--json",
    )
    ended = live.end(60)
    assert ended.code == 0, str(ended)
    restarted = [e["node"] for e in live.events("started") if e["why"] != "first"]
    assert sorted(restarted) == ["n1", "n2", "n3"]
    assert proved(ended)


def test_rolling_restart_stops_if_the_condition_for_the_next_node_is_not_met_in_time(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n"
            "  - {at: 500ms, restart: nodes, roll: {next: height >= 99999, within: 2s}, name: rolling}\n"
            "expect: [{before: faults, that: up}]\n"
        ),
        "--json",
    )
    ended = live.end(60)
    assert ended.code == 3, str(ended)
    assert any("'rolling' stopped at" in r for r in ended.verdict["reasons"]), ended.verdict["reasons"]
    assert len([e for e in live.events("started") if e["why"] != "first"]) == 1


def test_gradual_onset_and_heal_reach_the_targets_in_the_given_order(trial, scenario):
    live = trial(
        scenario(
            "limits: {lose_quorum: true}\n"
            "timeline:\n  - {at: 500ms, for: 3s, onset: {over: 1s, order: listed},"
            " heal: {over: 1s, order: reverse}, pause: nodes, name: asleep}\n"
            "expect: [{before: faults, that: up}]\n",
            network=sleepers(),
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    paused = [e["node"] for e in live.events("paused")]
    resumed = [e["node"] for e in live.events("resumed")]
    assert paused == ["s1", "s2", "s3", "s4", "s5"]
    assert resumed == paused[::-1]
    times = [e["t"] for e in live.events("paused")]
    assert times[-1] - times[0] > 0.6
    assert proved(ended)


def test_a_flapping_fault_is_reported_as_one_fault_with_several_intervals(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 6s, flap: {every: 2s, for: 1s}, isolate: s1, name: wire}\n"
            "expect: [{before: faults, that: up}]\n",
            network=sleepers(),
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    times = fault(ended, "wire")["intervals"]
    assert [round(i["started_s"], 1) for i in times] == [0.5, 2.5, 4.5]
    assert [round(i["ended_s"], 1) for i in times] == [1.5, 3.5, 5.5]
    assert all(i["leaked_s"] < 0.5 for i in times)


def test_repeated_step_can_reselect_its_targets_and_each_occurrence_is_judged(trial, scenario):
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 500ms, repeat: {times: 4, every: 3s, redraw: true},"
            " kill: {pick: 1}, name: crash}\n"
            "expect:\n  - {after: crash, within: 1s, hold: 1s, that: up}\n",
            network=sleepers(),
        ),
        "--json",
    )
    ended = live.end()
    assert [f["name"] for f in ended.verdict["faults"]] == [f"crash.{i}" for i in range(1, 5)]
    assert proved(ended), ended.verdict["faults"]
    assert len({tuple(f["targets"]) for f in ended.verdict["faults"]}) > 1
    assert len(ended.verdict["expectations"]) == 4
    assert {e["verdict"] for e in ended.verdict["expectations"]} == {"held"}, ended.verdict["reasons"]
    assert ended.code == 0


def test_standby_nodes_start_only_at_their_start_step(trial, scenario):
    network = (
        "\n    - {group: old, names: o, count: 3, use: devnet, layer: 500ms}"
        "\n    - {group: new, names: j, count: 1, use: devnet, layer: 500ms, waits: true}"
    )
    live = trial(
        scenario(
            "timeline:\n  - {at: 1500ms, start: new, name: join}\n"
            "expect:\n  - {before: faults, hold: 1s, that: {connected: {of: old}}}\n"
            "  - {after: join, within: 8s, hold: 1s, that: [connected, {is: synced, of: new}]}\n",
            network=network,
        ),
        "--json",
    )
    ended = live.end(60)
    assert ended.code == 0, str(ended)
    first = next(e for e in live.events("started") if e["node"] == "j1")
    assert first["t"] >= live.events("steady")[0]["zero"] + 1.5 - 0.001
    assert fault(ended, "join")["effective"] is True


def test_supervisor_restarts_crashed_nodes_but_not_a_killed_node(trial, scenario):
    network = '{names: s, count: 3, run: [sh, -c, "sleep 1.5; exit 3"], restarts: always}'
    live = trial(
        scenario(
            "timeline:\n  - {at: 200ms, for: 3s, kill: s1, name: gone}\n"
            "expect:\n  - {always: no_crash}\n  - {after: gone, within: 2s, hold: 500ms, that: up}\n",
            network=network,
        ),
        "--json",
    )
    ended = live.end()
    again = [e for e in live.events("started") if e["why"] == "supervisor"]
    assert {"s2", "s3"} <= {e["node"] for e in again}
    assert fault(ended, "gone")["effective"] is True, "a node that is down stays down"
    assert ended.code == 1, str(ended)
    assert any("exit code 3" in r for r in ended.verdict["reasons"]), ended.verdict["reasons"]


def test_kill_with_wipe_deletes_the_node_data(trial, scenario):
    script = "ls $data/seen >/dev/null 2>&1 && echo kept || echo empty; touch $data/seen; exec sleep 1000"
    shell_script = script.replace("$data", "$HOME")
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 1500ms, kill: {of: s1, wipe: true}, name: wiped}\n"
            "  - {at: 500ms, for: 1500ms, kill: s2, name: crash}\nexpect: [{before: faults, that: up}]\nlimits: {lose_quorum: true}\n",
            network=f'{{names: s, count: 3, run: [sh, -c, "{shell_script.replace("$", "$$")}"]}}',
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    logs: dict[str, list[str]] = {
        n: (live.directory / "logs" / f"{n}.log").read_text().split() for n in ("s1", "s2", "s3")
    }
    assert logs == {"s1": ["empty", "empty"], "s2": ["empty", "kept"], "s3": ["empty"]}


@pytest.mark.parametrize("how", ["limits", "option"])
def test_run_that_exceeds_its_time_limit_heals_and_exits_4(trial, scenario, how):
    rest = (
        "timeline:\n  - {at: 500ms, for: 1s, isolate: s1, name: alone}\n"
        "expect:\n  - {after: alone, within: 60s, hold: 1s, that: up}\n"
    )
    limits = "limits: {time: 9s}\n" if how == "limits" else ""
    more = ["--timeout", "9s"] if how == "option" else []
    live = trial(scenario(limits + rest, network=sleepers()), "--json", *more)
    ended = live.end(40)
    assert ended.code == 4, str(ended)
    assert any("9 s" in r for r in ended.verdict["reasons"])
    assert live.events("end")[0]["why"] == "timeout"
    assert fault(ended, "alone")["healed"] is True


def test_nodes_can_use_list_variables_and_the_values_and_files_that_setup_steps_produce(
    trial, tmp_path: Path
):
    (tmp_path / "shared.txt").write_text("from the folder\n")
    path = tmp_path / "setup.yaml"
    path.write_text(
        "seatrial: 1\nname: setup\nseed: 1\nnetwork:\n  driver: local\n"
        "  setup:\n"
        "    - {run: [sh, -c, 'echo key-of-$name'], save: key, of: nodes}\n"
        "    - {copy: shared.txt, to: $data/copied.txt, of: nodes}\n"
        "  nodes:\n    names: s\n    count: 3\n"
        "    lists: {everybody: {of: nodes, each: $name/$key@$address}}\n"
        "    run: [sh, -c, 'echo $key $s2.key $everybody; cat $data/copied.txt; exec sleep 1000']\n"
        "timeline:\n  - {at: 500ms, for: 500ms, kill: s1}\nexpect: [{before: faults, that: up}]\n"
    )
    live = trial(path, "--json")
    ended = live.end()
    assert ended.code == 0, str(ended)
    log_text = (live.directory / "logs" / "s1.log").read_text().splitlines()
    all_peers = ",".join(f"s{i}/key-of-s{i}@10.77.0.{i}" for i in (1, 2, 3))
    assert log_text[0] == f"key-of-s1 key-of-s2 {all_peers}"
    assert log_text[1] == "from the folder"
    assert len(log_text) == 4, "and again after the kill"


def test_leader_filter_targets_the_node_named_by_the_leader_fact(trial, scenario):
    """Each node reports the ID of the node that it considers the leader."""
    answer = 'cd $data && echo "{\\"id\\": \\"id-of-$name\\", \\"leader\\": \\"id-of-s2\\"}" > status'
    live = trial(
        scenario(
            "  observe: {http: /status, ports: {api: 8000}, facts: {id: id, leader: leader}}\n"
            "timeline:\n  - {at: 500ms, for: 1s, kill: {where: leader}, name: headless}\n"
            "expect:\n  - {before: faults, that: {is: leader, share: exactly 1}}\n",
            network="{names: s, count: 3, ready: {port: 8000}, "
            f"run: [sh, -c, '{answer} && exec python3 -m http.server 8000']}}",
        ),
        "--json",
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert [e["targets"] for e in live.events("step") if e["step"] == "headless"] == [["s2"]]
