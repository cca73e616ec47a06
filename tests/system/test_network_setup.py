"""Network set-up steps, before the nodes' first start and once they are ready."""

from __future__ import annotations

import pytest

pytestmark = [pytest.mark.system, pytest.mark.lab]

SERVERS = """
    names: n
    count: 3
    ready: {port: 8000}
    run: [python3, -m, http.server, -d, $data, 8000]
  setup:
    - {of: nodes, run: [sh, -c, "echo id-of-$name"], save: id}
"""
"""Web servers that show their data folders."""


def setup_log(live) -> list[str]:
    return (live.directory / "logs" / "setup.log").read_text().splitlines()


def test_post_start_steps_run_in_the_node_namespace_once_nodes_are_ready(trial, scenario):
    get = "import urllib.request as u; print(u.urlopen('http://%s:8000/peer').read().decode())"
    live = trial(
        scenario(
            "expect: [{before: faults, that: up}]\n",
            network=SERVERS
            + "    - {of: nodes, run: [sh, -c, 'echo $n2.id > $data/peer'], after: start}\n"
            + f'    - {{of: n1, run: [python3, -c, "{get % "127.0.0.1"}"], save: got, after: start}}\n'
            + f'    - {{run: [python3, -c, "{get % "$n3.address"}", $n1.got], after: start}}\n',
        )
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert [line for line in setup_log(live) if line][-2:] == ["id-of-n2", "id-of-n2"]
    assert live.events("started")[-1]["t"] < live.events("steady")[0]["t"]


def test_failed_setup_step_ends_the_run_and_shows_its_last_output_line(trial, scenario):
    step = "    - {of: n2, run: [sh, -c, 'echo nobody there >&2; exit 3'], after: start}\n"
    ended = trial(scenario("expect: [{before: faults, that: up}]\n", network=SERVERS + step)).end()
    assert ended.code == 4
    for expected in ("of n2 failed with code 3", "nobody there", "within: 30s"):
        assert expected in ended.out + ended.err


def test_setup_step_is_retried_until_it_succeeds_or_times_out(trial, scenario):
    third = "echo once more >> $data/tries; test $$(wc -l < $data/tries) -ge 3"
    network = SERVERS + f"    - {{of: n1, run: [sh, -c, '{third}'], after: start, within: %s}}\n"
    live = trial(scenario("expect: [{before: faults, that: up}]\n", network=network % "20s"))
    assert live.end().code == 0
    assert (live.directory / "data/n1/tries").read_text().count("once more") == 3
    ended = trial(
        scenario("expect: [{before: faults, that: up}]\n", network=network % "300ms", name="hasty")
    ).end()
    assert ended.code == 4
    assert "retried for 300ms" in ended.out + ended.err


def test_wipe_restores_the_files_that_setup_created(trial, scenario):
    network = """
    names: n
    count: 3
    run: [sh, -c, "cat $data/key && echo block >> $data/chain && exec sleep 1000"]
  setup:
    - {run: [sh, -c, "for n in n1 n2 n3; do head -c 20 /dev/urandom | base64 > $run/data/$$n/key; done"]}
"""
    live = trial(
        scenario(
            "timeline:\n  - {at: 500ms, for: 500ms, kill: {of: n1, wipe: true}, name: lost}\n"
            "expect: [{after: lost, within: 3s, hold: 500ms, that: up}]\n",
            network=network,
        )
    )
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert [(e["node"], e["gone"]) for e in live.events("wiped")] == [("n1", True)]
    first, again = (live.directory / "logs/n1.log").read_text().split()
    assert first == again
    assert (live.directory / "data/n1/chain").read_text() == "block\n"


@pytest.mark.parametrize(
    ("script", "ending"),
    [
        ("test -e $data/x && exec sleep 60; touch $data/x; echo no peers >&2; exit 1", "for 2s: no peers"),
        ("echo connecting; exec sleep 60", "of n1 timed out after 2s: connecting"),
        ("exec sleep 60", "of n1 timed out after 2s"),
    ],
    ids=["earlier error", "own output", "no output"],
)
def test_a_step_that_runs_out_of_time_shows_its_last_error(trial, scenario, script, ending):
    network = SERVERS + f"    - {{of: n1, run: [sh, -c, '{script}'], after: start, within: 2s}}\n"
    ended = trial(scenario("expect: [{before: faults, that: up}]\n", network=network), "--json").end()
    assert ended.code == 4
    assert ended.verdict["reasons"][0].endswith(ending)


def test_a_network_wide_setup_step_has_a_writable_home_in_the_run_directory(trial, scenario):
    step = "    - {run: [sh, -c, 'touch $$HOME/settings']}\n"
    live = trial(scenario("expect: [{before: faults, that: up}]\n", network=SERVERS + step))
    ended = live.end()
    assert ended.code == 0, str(ended)
    assert (live.directory / ".home" / "settings").exists()
