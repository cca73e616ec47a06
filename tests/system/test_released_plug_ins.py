"""A fault, an observer, a predicate and a driver, written against early releases, run in a real trial.

``test_plugins.py`` runs the entry points that commit 7b6cc70a added.
"""

import json
import subprocess
import sys

import pytest

from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(600)]

PROGRAM = '''
import json
import sys

from faults.fault import Fault
from faults.fields import Targets
from runner.networks import drivers
from runner.networks.local import LocalDriver
from runner.observers.observer import Observer, Reading, Senseless, declare
from runner.predicates.predicate import Answer, Predicate
from runner.predicates.share import over_nodes


class Deafen(Fault, Targets, kind="deafen", short="of"):
    """Drops inbound packets."""

    ports: int = 0
    timeout_s: int = 0

    def effect(self, model, hit):
        return model.with_cut(model.nodes, hit.targets())

    def claims(self):
        return frozenset({"cut"})


def read(body):
    if not body:
        raise Senseless("it is empty")
    return Reading({"fields": len(json.loads(body))})


declare(Observer("status-size", 7001, "/status", read, facts=("fields",)))


class Fields(Predicate, Targets, name="has_fields", short="limit"):
    """Checks the size of the status."""

    limit: int

    def judge(self, view):
        def one(node):
            if (count := view.fact(node, "fields")) is None:
                return view.lacks(node, "fields")
            return (Answer.HELD if count >= self.limit else Answer.VIOLATED), f"has {count} fields"

        return over_nodes({n: view.silent(n) or one(n) for n in view.judged(self)}, "all", held="enough")


class Rack:
    """Has exactly the members of the first release's driver protocol."""

    lease_s = 30.0

    def __init__(self, network, *, folder):
        self._local = LocalDriver(network, folder=folder)

    def __getattr__(self, name):
        if name not in "network nodes link open start close log_of agent_pid genesis_at".split():
            raise AttributeError(name)
        return getattr(self._local, name)


drivers.DRIVERS["rack"] = drivers.DriverEntry("__main__:Rack", "runner.networks.written:Here")

from runner.cli.main import main

sys.exit(main())
'''
SCENARIO = """seatrial: 1
network: {driver: rack, nodes: {count: 3, use: devnet, layer: 500ms}, observe: status-size}
timeline: [{at: 0s, for: 4s, deafen: n1, name: deaf}]
expect:
  - {before: faults, within: 100s, hold: 1s, that: {has_fields: 1}}
  - {always: {has_fields: 1000}, name: impossible}
"""


@pytest.mark.core
def test_a_trial_uses_plug_ins_written_for_an_earlier_release(tmp_path):
    (tmp_path / "main.py").write_text(PROGRAM)
    (tmp_path / "old.yaml").write_text(SCENARIO)
    arguments = [tmp_path / "main.py", "run", tmp_path / "old.yaml", "--out", tmp_path / "runs", "--json"]
    done = subprocess.run([sys.executable, *arguments], cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 1, done.stdout + done.stderr
    verdict = json.loads(done.stdout)
    assert [e["verdict"] for e in verdict["expectations"]] == ["held", "violated"]
    assert [(f["kind"], f["effective"], f["healed"]) for f in verdict["faults"]] == [("deafen", True, True)]
