"""Fork detection on simulated chains that fork, race and heal, with sparse sampling.

The result is never wrong, and is unknown only if no comparable blocks were reported.
"""

import random

import pytest

from runner.evidence.findings.finding import Answer
from runner.judge.judge import view_of
from runner.judge.signals.expressions import evaluate
from runner.state.history import History
from tests.builders.journals import names, that

pytestmark = pytest.mark.long

HELD, VIOLATED, UNKNOWN = Answer.HELD, Answer.VIOLATED, Answer.UNKNOWN


class Chains:
    """Nodes that mine blocks, send them to reachable peers, and adopt the longer chain."""

    def __init__(self, rng, count, speed):
        self.rng, self.speed = rng, speed
        self.nodes = names(count)
        self.of = {n: ["0"] for n in self.nodes}
        self.sides = [set(self.nodes)]
        self.made = 0

    def mine(self):
        miner = self.rng.choice(self.nodes)
        self.made += 1
        self.of[miner] = [*self.of[miner], f"x{self.made}"]

    def send(self, likely):
        """Longer chains arrive, sooner or later."""
        for side in self.sides:
            best = max((self.of[n] for n in self.nodes if n in side), key=len)
            for n in self.nodes:
                if n in side and len(self.of[n]) < len(best) and self.rng.random() < likely:
                    self.of[n] = best

    def step(self):
        """Simulate the time between two samples."""
        for _ in range(self.rng.choice(self.speed)):
            self.mine()
            self.send(0.95)
        self.send(0.9)


def common(a, b):
    """The greatest height at which two chains are one."""
    return max(i for i, (x, y) in enumerate(zip(a, b, strict=False)) if x == y)


def pairs(chains, nodes):
    return [(chains[a], chains[b]) for i, a in enumerate(nodes) for b in nodes[:i]]


def apart(chains, before, nodes, lag):
    """Return whether two nodes were forked deeper than the lag, both now and in the previous sample."""
    return any(
        common(chains[a], chains[b]) < min(len(chains[a]), len(chains[b])) - 1 - lag
        and common(before[a], before[b]) < min(len(before[a]), len(before[b])) - 1
        for i, a in enumerate(nodes)
        for b in nodes[:i]
    )


def behind(chains, nodes, lag):
    lengths = [len(chains[n]) for n in nodes]
    return max(lengths) - min(lengths) > lag


def on_one_chain(chains, nodes, lag):
    """Whether all are on one chain."""
    return all(common(a, b) == min(len(a), len(b)) - 1 for a, b in pairs(chains, nodes))


FORMS = {
    "points": ({"head": "head"}, lambda c: {"head": [len(c) - 1, c[-1]]}),
    "points with their height": (
        {"fact": "head", "per": "height"},
        lambda c: {"height": len(c) - 1, "head": [len(c) - 1, c[-1]]},
    ),
    "pairs": ({"fact": "hash", "per": "height"}, lambda c: {"height": len(c) - 1, "hash": c[-1]}),
}


def simulate(seed, form, speed, lag, count=4, samples=80):
    """Yield, per sample: the result, the chains, the previous chains and the sampled nodes."""
    rng = random.Random(seed)
    net = Chains(rng, count, speed)
    fact, facts = FORMS[form]
    expectation = that({"agree": {**({"fact": "head"} if form == "points" else fact), "lag": lag}})
    history, before = History(), None
    history.feed({"t": 0.0, "event": "run", "nodes": [{"name": n} for n in net.nodes]})
    for number in range(samples):
        if number == 20:
            cut = rng.randrange(1, count)
            net.sides = [set(net.nodes[:cut]), set(net.nodes[cut:])]
        if number == 55:
            net.sides = [set(net.nodes)]
        net.step()
        t = 1.0 + number / 2
        views = {n: {"answers": True, "facts": facts(net.of[n])} for n in net.nodes}
        (now,) = history.feed({"t": t, "event": "sample", "n": number, "nodes": views})
        view = view_of(history, now, phase="always", since=0.0, begun=0.0, units={})
        yield number, evaluate(expectation, view), dict(net.of), before or dict(net.of), net.nodes
        before = dict(net.of)


def mistake(answer, chains, before, nodes, lag):
    """Describe the error in a result; empty if the result is correct."""
    if answer is HELD and (apart(chains, before, nodes, lag) or behind(chains, nodes, lag)):
        return "they do not agree"
    if answer is VIOLATED and on_one_chain(chains, nodes, lag) and not behind(chains, nodes, lag):
        return "they are on one chain"
    return ""


@pytest.mark.sampled(3)
@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("lag", [1, 3])
@pytest.mark.parametrize("speed", [(0, 0, 0, 1), (0, 1, 2), (3, 4, 5, 6)], ids=["slow", "quick", "fast"])
def test_fork_violates_agreement_and_a_lagging_node_is_not_a_fork(form, lag, speed):
    counts = dict.fromkeys(Answer, 0)
    for seed in range(12):
        for sample, found, chains, before, nodes in simulate(seed, form, speed, lag):
            counts[found.answer] += 1
            if wrong := mistake(found.answer, chains, before, nodes, lag):
                tips = [(len(c) - 1, c[-1]) for c in chains.values()]
                pytest.fail(f"seed {seed}, sample {sample}: {found.reason}, but {wrong}: {tips}")
    assert counts[UNKNOWN] < 0.05 * sum(counts.values()), counts
    assert min(counts[HELD], counts[VIOLATED]) > 100, counts
