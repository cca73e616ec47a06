"""NATS JetStream: stream replicas that diverge after a partition, and lost or duplicated messages."""

import re
import shutil
import struct

import pytest

from tests.networks.conftest import needs, verdicts
from tests.system.conftest import ROOT

pytestmark = [
    pytest.mark.system,
    pytest.mark.lab,
    pytest.mark.thirdparty,
    pytest.mark.timeout(300),
    needs("nats-server"),
]
SCENARIOS = ROOT / "scenarios" / "nats"


def stored(live, server):
    """Number → subject of all messages in a server's copy of the stream."""
    found = {}
    for path in (live.directory / "data" / server).glob("jetstream/$G/streams/load/msgs/*.blk"):
        data, at = path.read_bytes(), 0
        while at < len(data):
            length, number, _, subject = struct.unpack_from("<IQqH", data, at)
            found[number] = data[at + 22 : at + 22 + subject].decode()
            at += length & 0x7FFFFFFF
    return found


def test_run_is_violated_exactly_when_the_stream_replicas_diverge(trial):
    """A deposed leader may keep a message at a position where the other replicas have a different one."""
    live = trial(SCENARIOS / "load.yaml", "--allow-exec", "--json")
    ended = live.end(240)
    verdict, reason = verdicts(ended)["no lost write"]
    first, *others = (stored(live, server) for server in ("s1", "s2", "s3"))
    assert len(first) > 100
    if all(one == first for one in others):
        assert verdict == "held", str(ended)
    else:
        assert verdict == "violated", str(ended)
        assert re.search(r"n[0-9]{9}, acknowledged by s[123] at -?[0-9.]+ s, is missing at s[123]", reason)


SEND = 'server.ask(f"load.{key}", rest[0], key)'


@pytest.mark.parametrize(
    ("seventieth", "check", "message"),
    [
        (f"{SEND}; {SEND}", "no duplicate write", "is stored twice"),
        ('print(key, "ok", flush=True)', "no lost write", "is missing"),
    ],
    ids=["twice", "lost"],
)
def test_single_duplicated_or_lost_message_is_detected(trial, tmp_path, seventieth, check, message):
    here = shutil.copytree(SCENARIOS, tmp_path / "nats")
    client = (here / "client.py").read_text()
    assert SEND in client
    other = f'if rest[0] == "70":\n            {seventieth}\n        else:\n            {SEND}'
    (here / "client.py").write_text(client.replace(SEND, other))
    file = here / "crash.yaml"
    file.write_text("seatrial: 2\nnetwork: network.yaml\ntimeline: [{at: 12s, for: 1s, kill: s1}]\n")
    ended = trial(file, "--allow-exec", "--json").end(180)
    verdict, reason = verdicts(ended)[check]
    assert verdict == "violated", str(ended)
    assert re.search(rf"n000000070, acknowledged by s\d at -?[0-9.]+ s, {message}", reason)
