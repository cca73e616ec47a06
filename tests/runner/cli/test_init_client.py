"""The client skeleton of ``seatrial init`` turns what its three functions do into the line protocol."""

import re
import subprocess
import sys

import pytest

from runner.scenario.files import starter_template

SKELETON = starter_template.project()["client.py"]
SIGN = "return key, value, node, number"


def replies(tmp_path, request, *, send="return COMMITTED", look_up="return None"):
    """Return the replies to one request, without its key."""
    bodies = iter([SIGN, send, look_up])
    text = re.sub(r"raise NotImplementedError  #.*", lambda _: next(bodies), SKELETON)
    (tmp_path / "client.py").write_text(text.replace("TIMEOUT_S = 30", "TIMEOUT_S = 0.3"))
    argv = [sys.executable, tmp_path / "client.py", "2"]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        print(request, file=client.stdin, flush=True)
        lines = [client.stdout.readline().split()]
        if lines[0][1] == "accepted":
            lines.append(client.stdout.readline().split())
    assert {line[0] for line in lines} == {"k"}
    return [" ".join(line[1:3]) if line[1] == "found" else line[1] for line in lines]


@pytest.mark.parametrize(
    ("send", "look_up", "expected"),
    [
        ("assert transaction == ('k', 'word', 2, 7); return COMMITTED", "return None", ["ok"]),
        ("return PENDING", "return 'word'", ["accepted", "ok"]),
        ("return PENDING", "return None", ["accepted", "unknown"]),
        ("return PENDING", "return False", ["accepted", "unknown"]),
        ("return PENDING", "raise OSError", ["accepted", "unknown"]),
        ("raise Refused('two\\nlines')", "return None", ["refused"]),
        ("print('k ok'); raise TimeoutError", "return None", ["unknown"]),
        ("return '0xabc'", "return 'word'", ["unknown"]),
    ],
)
def test_only_a_committed_write_is_acknowledged(tmp_path, send, look_up, expected):
    assert replies(tmp_path, "send k 7 word", send=send, look_up=look_up) == expected


@pytest.mark.parametrize(
    ("look_up", "expected"),
    [
        ("return 'word'", "found word"),
        ("return ['word']", "found word"),
        ("return ['word', 'word']", "twice"),
        ("return 0", "found 0"),
        ("return None", "missing"),
        ("return []", "missing"),
        ("return {'error': 'busy'}", "unknown"),
        ("raise ConnectionError", "unknown"),
    ],
)
def test_a_failed_lookup_is_neither_found_nor_missing(tmp_path, look_up, expected):
    assert replies(tmp_path, "find k", look_up=look_up) == [expected]


@pytest.mark.parametrize("argument", ["--check", "1"])
def test_an_unfilled_client_names_its_gaps_and_answers_nothing(argument):
    text = SKELETON.replace("raise NotImplementedError", SIGN, 1)
    argv = [sys.executable, "-c", text, argument]
    done = subprocess.run(argv, input="send k 0 word\n", capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (1, "")
    assert re.findall("sign|send|look_up", done.stderr) == ["send", "look_up"]
