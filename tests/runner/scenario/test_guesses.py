"""Guessed syntax becomes valid, and means what its author meant, by following the messages alone."""

import pytest

from runner.scenario import load

from .following_hints import followed
from .scenario_texts import NETWORK

STEP = NETWORK + "timeline: [{%s}]"
FAULT = STEP % "for: 3s, %s"
EXPECTATION = FAULT % "kill: n1" + "\nexpect: [%s]"
GROUP = "network: {driver: local, nodes: {count: 3, run: [node], %s}}"
TOP = NETWORK + "%s"

GUESSES = {
    FAULT: [
        ("partition: [[n1, n2], [n3]]", "{sides: [[n1, n2], [n3]]}"),
        ("partition: {a: [n1], b: [n3]}", "{sides: {a: [n1], b: [n3]}}"),
        ("partition: {sides: [{oof: n1}, rest]}", "{of: n1}"),
        ("packet_loss: 1%", "link: {loss: 1%}"),
        ("packetLoss: 1%", "link: {loss: 1%}"),
        ("latency: 1s", "link: {delay: 1s}"),
        ("link: {latency: 100}", "delay: 100ms"),
        ("link: {bandwidth: 1Mbps}", "rate: 1mbit"),
        ("crash: node1", "kill: n1"),
        ("freeze: random", "pause: {pick: 1}"),
        ("pause: {random: 1}", "pause: {pick: 1}"),
        ("kill: {nodes: 2}", "pick: 2"),
        ("cpu: 5%", "starve: {cpu: 5%}"),
        ("clock: {nodes: [n1], skew: +30s}", "{of: [n1], offset: +30s}"),
        ("clock: +30s", "{offset: +30s}"),
        ("cut: [n1, n2]", "between"),
        ("kill: n1, repeat: 3", "times: 3"),
        ("kill: n1, every: 10s", "every: 10s}"),
        ("kill: n1, repeat: {count: 3, interval: 9s}", "{times: 3, every: 9s}"),
    ],
    STEP: [
        ("duration: 1m30s, kill: n1", "for: 90s"),
        ("for: forever, kill: n1", "for: rest"),
        ("from: 5s, for: 10, kill: n1", "at: 5s, for: 10s"),
        ("at: next layr, for: 2 layrs, kill: n1", "next layer, for: 2 layers"),
        ("restart: all, rolling: true", "restart: nodes, roll: {}"),
        ("rolling_restart: all", "restart: nodes, roll: {}"),
    ],
    EXPECTATION: [
        ("no_crash", "{always: no_crash}"),
        ("{no_crash: true}", "{always: no_crash}"),
        ("{never: crash}", "{always: no_crash}"),
        ("{never: lag > 5}", "{always: {not: lag > 5}}"),
        ("{always: no_forks}", "{agree: head}"),
        ("{always: {no_rollbacks: height}}", "never_back"),
        ("{eventually: {agree: head}}", "that: {agree: head}"),
        ("{height: increases, within: 10s}", "within: 10s, that: {progress: height}"),
        ("{after: heal, timeout: 9s, check: up}", "{after: faults, within: 9s, that: up}"),
        ("{during: kill, progress: height}", "{during: kill-1, that: {progress: height}}"),
    ],
    GROUP: [
        ("port: 7000", "ports: {main: 7000}"),
        ("environment: [A=b]", "env: {A: b}"),
        ("ready: 7000", "{port: 7000}"),
        ("name: miners", "group: miners"),
        ("observe: tendermint", "cometbft"),
        ("observe: {height: {http: 'http://$address:70/s', json: h}}", "facts: {height: h}"),
        ("observe: {url: 'http://localhost:80/s', facts: [height]}", "http: /s, ports: {http: 80}"),
        ("observe: {http: /s, port: 80, facts: {height: $.a.b}}", "height: a.b"),
    ],
    TOP: [
        ("name: my node", "my-node"),
        ("load: {rate: 5/s}", "workload: {send: transactions, rate: 5/s}"),
        ("events: [{restart: n1}]", "timeline"),
        ("params: {x: 3s}\ntimeline: [{for: $x, kill: n1}]", "parameters"),
    ],
}


def problems(text):
    return load(f"{text}\nseatrial: 2\n").problems


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        pytest.param(frame % guess, meant, id=guess)
        for frame, rows in GUESSES.items()
        for guess, meant in rows
    ],
)
def test_replacements_repair_a_guess(text, meant):
    for _ in range(4):
        if not (found := problems(text)):
            break
        text = followed(text, found[0])
        assert text, found
    assert not found
    assert meant in text


@pytest.mark.parametrize(
    ("wrong", "advice", "right"),
    [
        (STEP % "wait: 5s", "at: 30s", STEP % "at: 30s, restart: n1"),
        (STEP % "parallel: []", "at: 5s", STEP % "at: 5s, restart: n1}, {at: 5s, restart: n2"),
        (STEP % "repeat: 3, steps: []", "repeat: {times: 3, every: 1m}", FAULT % "kill: n1, %s"),
        (STEP % "expect: up", "{after: faults, within: 30s, that: {progress: height}}", EXPECTATION),
        (STEP % "fault: kill, target: n1", "for: 10s, kill: n1", STEP),
        (STEP % "kill: {of: n1, duration: 3s}", "directly in a step, as 'for'", FAULT % "kill: {of: n1}"),
        (FAULT % "clock: {strobe: 1s}, every: 1s", "under 'clock'", FAULT % "clock: {strobe: 1s, every: 1s}"),
        (FAULT % "isolate: leader", "'n1'", FAULT % "isolate: %s"),
        (FAULT % "jitter: 1s", "a field of 'link'", FAULT % "link: {delay: 1s, jitter: 1s}"),
        (TOP % "expect: {recovery: 10s}", "at the top level", TOP % "recovery: 10s"),
        (EXPECTATION % "{recovery: 10s}", "at the top level", TOP % "recovery: 10s"),
        (
            GROUP % "env: {P: $peers}",
            "lists: {peers: {of: nodes, each: $address:7000}}",
            GROUP % "env: {P: $peers}, %s",
        ),
        (
            "network: {driver: local, nodes: [a, b]}",
            "{count: 2, use: devnet}",
            "network: {driver: local, nodes: %s}",
        ),
    ],
)
def test_advice_repairs_a_guess(wrong, advice, right):
    (problem,) = problems(wrong)
    assert advice in problem.message
    assert not problems(right.replace("%s", advice))


@pytest.mark.parametrize(
    "text",
    [
        EXPECTATION % "{recovers_within: 10s}",
        EXPECTATION % "{always: block_height > 1}",
        FAULT % "kill: node9",
        STEP % "for: -1, kill: n1",
        STEP % "restart: n1, repeal: soon",
        GROUP % "env: {A: $binary, B: $binary}",
        "parameters: {x: soon}\n" + STEP % "at: 1s, for: $x, kill: n1}, {for: $x, kill: n2",
    ],
)
def test_a_replacement_that_would_fail_or_mislead_is_not_offered(text):
    (problem,) = problems(text)
    assert "did you mean" not in problem.message
    assert "; write" not in problem.message
