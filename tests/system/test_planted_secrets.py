"""A secret enters through every input that can carry one. Nodes receive it, and nothing published has it."""

import base64
import hashlib
import html
import lzma
import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.builders import mock_node
from tests.builders.ci_recipes import recipes
from tests.system.conftest import COMMAND

pytestmark = [pytest.mark.system, pytest.mark.lab]

TO_NODES = (
    *("param", "short", "default", "gate_set", "gate_path", "swept", "by_use", "url_param", "url_literal"),
    *("query", "env_literal", "env_env", "env_file", "run_env", "run_file", "option", "assignment"),
    *("version_env", "version_run", "setup_env"),
)
TO_OTHERS = ("header", "token", "workload", "toolkit_inline", "toolkit_env", "export")
SECRETS = {
    name: "Z9" + base64.b32encode(hashlib.sha256(name.encode()).digest()).decode()[:16].title()
    for name in (*TO_NODES, *TO_OTHERS)
} | {"short": "q7Xz2w"}
NODE = """#!/bin/sh
{ echo "$@"; env; } | tee -a received | while read -r line; do
  echo "saw $line"; printf 'saw %s\\n' "$(printf %s "$line" | base64 -w0)"
done
exec python3 -S MOCK "$1" "$2" echo
"""
NETWORK = """
driver: local
setup: {of: nodes, run: [sh, -c, 'echo "$$0" | tee -a received >&2', {env: SETUP}]}
nodes:
  count: 3
  run: [./node.sh, $name, $run/mock, {env: RUN}, {file: run.txt}, --password, %(option)s,
        --api-key=%(assignment)s, $rpc, 'postgres://me:%(url_literal)s@db/x?sslmode=off&token=%(query)s']
  env:
    A: $password
    B: $admin_pass
    C: $db_password
    D: $api_token
    E: $mnemonic
    USER_PASSWORD: $word
    JWT_SECRET: %(env_literal)s
    F: {env: FROM_ENV}
    G: {file: $name.txt}
  ports: {api: 8000}
  ready: {port: 8000}
  versions:
    v2: {run: [./node.sh, $name, $run/mock, {env: VERSION_RUN}], env: {H: {env: VERSION_ENV}}}
observe:
  - {http: /status, headers: {X-Mnemonic: %(header)s}, facts: {height: height, echo: echo}}
  - {http: /status, token: {env: TOKEN}, facts: {other: echo}}
"""
SCENARIO = """
seatrial: 1
about: logs in with $password
parameters:
  {password: none, admin_pass: none, db_password: %(default)s, api_token: none, mnemonic: none, word: none,
   rpc: none}
sweep: {mnemonic: [%(swept)s]}
network: network.yaml
workload: {rate: 5/s, send: {http: '/kv/$key?apikey=%(workload)s', ports: {api: 8000}}}
chaostoolkit: {secrets: {group: {inline: %(toolkit_inline)s, named: {type: env, key: TOOLKIT}}}}
timeline:
  - {at: 0s, upgrade: {of: n3, to: v2}}
  - at: 1s
    activity:
      name: prints
      secrets: [group]
      provider:
        type: process
        path: sh
        secrets: [group]
        arguments: [-c, 'echo ${inline} ${named} ${password} | tee activity.txt']
expect: [{always: no_crash}, {after: faults, within: 10s, that: {log: denied}}]
"""
GATE = """
seatrial: 1
gate: planted
scenarios:
  - {file: scenario.yaml, sweep: true, set: {api_token: %(gate_set)s, network.nodes.env.X_SECRET: %(gate_path)s}}
pass: {inconclusive: 3}
"""
VARIABLES = {
    **{"SETUP": "setup_env", "RUN": "run_env", "FROM_ENV": "env_env", "VERSION_RUN": "version_run"},
    **{"VERSION_ENV": "version_env", "TOKEN": "token", "TOOLKIT": "toolkit_env"},
}


def readable_forms(data: bytes) -> bytes:
    """Return the data with all that it holds in compressed, base64, hex or HTML-escaped form."""
    if data.startswith(b"\xfd7zXZ"):
        data = lzma.decompress(data)
    forms = [data, html.unescape(data.decode(errors="replace")).encode()]
    for word in set(re.findall(rb"[A-Za-z0-9+/]{8,}", data)):
        forms += [base64.b64decode(word[i:][: (len(word) - i) // 4 * 4]) for i in range(4)]
    forms += [bytes.fromhex(word.decode()) for word in re.findall(rb"(?:[0-9a-f]{2}){6,}", data)]
    return b"\n".join(forms)


def leaks(texts: dict[str, bytes]) -> list[tuple[str, str]]:
    """Return each (place, secret) for which ten characters of the secret, or its hash, can be read."""
    found = []
    for place, data in texts.items():
        text = readable_forms(data).decode(errors="replace")
        for name, secret in SECRETS.items():
            parts = (secret[:10], secret[-10:], hashlib.sha256(secret.encode()).hexdigest()[:12])
            found += [(place, name)] * any(part in text for part in parts)
    return found


def received(folder: Path) -> set[str]:
    """Return the secrets that nodes have received since the last call."""
    text = (folder / "received").read_text()
    (folder / "received").unlink()
    return {name for name, secret in SECRETS.items() if secret in text}


def test_a_signed_gate_publishes_no_secret_and_a_replay_asks_for_them(tmp_path):
    files = {"network.yaml": NETWORK, "scenario.yaml": SCENARIO, "gate.yaml": GATE}
    for name, text in files.items():
        (tmp_path / name).write_text(text % SECRETS)
    (tmp_path / "node.sh").write_text(NODE.replace("MOCK", mock_node.__file__))
    (tmp_path / "node.sh").chmod(0o755)
    (tmp_path / "run.txt").write_text(SECRETS["run_file"] + "\n")
    for node in ("n1", "n2", "n3"):
        (tmp_path / f"{node}.txt").write_text(SECRETS["env_file"])
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", tmp_path / "signer"], check=True)
    variables = {variable: SECRETS[name] for variable, name in VARIABLES.items()}
    printed: dict[str, bytes] = {}

    def seatrial(*words: object, **env: str) -> tuple[int, str]:
        command = [*COMMAND, *map(str, words)]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, env=os.environ | env, timeout=300)
        printed[f"output {len(printed)} of {words[0]}"] = done.stdout + done.stderr
        return done.returncode, (done.stdout + done.stderr).decode()

    params = {
        "password": SECRETS["param"],
        "admin_pass": SECRETS["short"],
        "word": SECRETS["by_use"],
        "rpc": f"https://me:{SECRETS['url_param']}@example.invalid/",
    }
    flags = [f"--param={name}={value}" for name, value in params.items()]
    outputs = ["--junit=runs/junit.xml", "--markdown=step.md", "--export=ecs:events.jsonl"]
    code, output = seatrial(
        "gate", "gate.yaml", *flags, *outputs, "--allow-exec", "--sign=signer", **variables
    )
    assert code == 0, output
    (gate,) = tmp_path.glob("runs/*/")
    run = sorted(gate.glob("trials/*/"))[-1]
    assert received(tmp_path) == set(TO_NODES)
    expected = [SECRETS[name] for name in ("toolkit_inline", "toolkit_env", "param")]
    assert (tmp_path / "activity.txt").read_text().split() == expected

    # Reading a result needs no secret.
    for name, recipe in recipes().items():
        copy = recipe.upload(tmp_path, tmp_path / "published" / name)
        assert seatrial("verify", copy / "runs" / gate.name)[0] == 0, printed
    assert seatrial("judge", run, "--json")[0] == 0, printed
    assert seatrial("plan", "scenario.yaml", *flags, "--json")[0] == 0, printed
    assert seatrial("export", "scenario.yaml", *flags)[0] == 0, printed
    assert (
        seatrial("run", "scenario.yaml", f"--export=otlp:http://me:{SECRETS['export']}@127.0.0.1:1")[0] == 2
    )

    # A resume and a replay print a command that works once the values are filled in.
    for command in (["gate", gate, "--allow-exec"], ["replay", run, "--allow-exec", "--out", "again"]):
        code, output = seatrial(*command, **variables)
        assert code == 2, output
        advice = output.partition("run: seatrial ")[2].strip()
        assert "--param password=" in advice
        filled_in = re.sub(r"\$\{SEATRIAL_SECRET_\w+:\?\}", SECRETS["param"], advice)
        code, output = seatrial(*shlex.split(filled_in), **variables)
        assert code == 0, output
    assert "param" in received(tmp_path)

    paths = [*tmp_path.glob("published/**/*"), *run.glob("logs/*"), tmp_path / "step.md"]
    published = {str(path): path.read_bytes() for path in paths if path.is_file()}
    published |= {"names": str(paths).encode(), "events": (tmp_path / "events.jsonl").read_bytes()}
    assert leaks(published | printed) == []
    everything = b"".join(map(readable_forms, published.values())).decode(errors="replace")
    for name in files:  # the hash of a file would confirm a guess at its secrets
        assert hashlib.sha256((tmp_path / name).read_bytes()).hexdigest() not in everything
    assert leaks({"control": base64.b64encode(b"x" + (tmp_path / "gate.yaml").read_bytes())})
