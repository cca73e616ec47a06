"""Queries through a client that keeps running."""

import pytest

from faults.agent.queries.model import NOT_SENT
from runner.engine.observe.queries import build_queries, entry_without_credentials
from runner.scenario import load
from tests.builders.monitor_lab import Lab, address, possible

pytestmark = [
    pytest.mark.lab,
    pytest.mark.skipif(not possible(), reason="network namespaces cannot be created here"),
]
CLIENT = """echo starting
while read -r _ key what rest; do n=$((n + 1)); case $what in
  count) printf "%s\\n" "$key ok $n $rest" ;;
  late) read -r _; echo ok old; echo ok new ;;
  where) echo "ok $(ip -o -4 addr show dev eth0)" ;;
  large) printf 'ok %2000000d\\n' 1 ;;
  exit) echo broken >&2; exit $rest ;;
  *) echo "$key $what $rest" ;;
esac; done"""


@pytest.fixture
def lab():
    instance = Lab(2)
    yield instance
    instance.close()


def ask(monitor, *params, timeout=10.0):
    observe = {"program": ["sh", "-c", "CLIENT"], "params": list(params), "facts": {"it": "."}}
    network = {"driver": "local", "nodes": {"run": ["true"]}, "observe": observe}
    [query] = build_queries(load({"seatrial": 2, "network": network}).scenario, ["n1"])["n1"]
    entry = entry_without_credentials(query, 1.0, "", lambda text: text.replace("CLIENT", CLIENT))
    response = monitor.ask("fetch", gets=[entry], timeout=timeout)["n1"]
    return response["status"], response.get("body", response.get("why"))


def test_one_process_answers_until_it_exits(monitor):
    assert ask(monitor, "count", 7, "a b\n") == (200, '1 7 "a\\u0020b\\n"')
    assert ask(monitor, "missing") == (404, "")
    assert ask(monitor, "unknown", "timeout") == (0, "unknown: timeout")
    assert ask(monitor, "large") == (0, "too large")
    assert ask(monitor, "count") == (200, "5")
    assert ask(monitor, "exit", 3)[1].endswith("exit code 3: broken")
    assert ask(monitor, "exit", 0)[1].startswith(NOT_SENT)
    assert ask(monitor, "count") == (200, "1")


def test_late_response_is_not_taken_for_a_newer_one(monitor):
    assert ask(monitor, "late", timeout=0.05) == (0, "timeout")
    assert ask(monitor, "late") == (200, "new")


def test_program_follows_its_node_into_a_new_namespace(lab, monitor):
    assert address(1) in ask(monitor, "where")[1]
    monitor.ask("nodes", nodes=[{**lab.described()[0], "name": "n1"}])
    assert address(0) in ask(monitor, "where")[1]
