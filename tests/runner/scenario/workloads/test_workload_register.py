"""Parsing of a workload's ``register``."""

import pytest

from runner.scenario import load
from tests.runner.scenario.scenario_texts import scenario

PORT = "ports: {api: 1}"
SEND = f"send: {{http: /$key, body: $value, {PORT}}}"
READ = f"read: {{http: /$key, {PORT}}}"


def loaded(workload, that="linearizable"):
    return load(scenario(more=f"workload: {workload}\n", expect=f"{{always: {that}}}"))


def register(workload):
    found = loaded(workload)
    assert not found.problems
    return found.scenario.workload[0].register


def test_register_preset_settings_can_be_overridden():
    own = register("{send: {use: consul-register, ports: {api: 9}}, register: {keys: 7}}")
    assert (own.keys, own.read.ask.ports, own.cas.ask.ports) == (7, {"api": 9}, {"api": 9})
    assert (own.value, own.revision) == ((0, "Value"), (0, "ModifyIndex"))
    assert register("{send: etcd-register, register: {cas: false}}").cas is None
    assert register(f"{{send: etcd-register, register: {{{READ}}}}}").value == ()


def test_client_program_also_handles_reads_and_compare_and_swap():
    own = register("{send: {program: [client]}, register: {}}")
    assert own.read.program == own.cas.program == ("client",)


def test_scenario_with_register_and_unique_key_workloads_accepts_the_predicates_of_both():
    assert not loaded("[etcd, etcd-register]", "[linearizable, nothing_lost, no_stale_read, serves]").problems


@pytest.mark.parametrize(
    ("workload", "that", "message"),
    [
        ("etcd", "linearizable", "register workload"),
        ("etcd-register", "nothing_lost", "unique keys"),
        ("etcd-register", "no_stale_read", "unique keys"),
        ("{send: etcd, register: {}}", "no_crash", "unique keys"),
        (f"{{{SEND}}}", "no_crash", "$value"),
        (f"{{{SEND}, register: {{}}}}", "no_crash", "'read'"),
        (f"{{{SEND}, {READ}, register: {{{READ}}}}}", "no_crash", "unique keys"),
        (f"{{send: {{http: /$key, {PORT}}}, register: {{{READ}}}}}", "no_crash", "$value"),
        (f"{{{SEND}, register: {{read: {{http: /$key/$word, {PORT}}}}}}}", "no_crash", "$word"),
        (f"{{{SEND}, register: {{read: {{command: [get, $key]}}}}}}", "no_crash", "'command'"),
        (f"{{{SEND}, register: {{read: {{program: [get]}}}}}}", "no_crash", "'program'"),
        (f"{{{SEND}, register: {{{READ}, cas: {{http: /$key/$value, {PORT}}}}}}}", "no_crash", "$expected"),
        (f"{{send: consul-register, register: {{{READ}}}}}", "no_crash", "$revision"),
        ("{send: etcd-register, register: {keys: 0}}", "no_crash", ">= 1"),
    ],
)
def test_invalid_register_workload_gives_one_specific_error(workload, that, message):
    [problem] = loaded(workload, that).problems
    assert message in str(problem)
