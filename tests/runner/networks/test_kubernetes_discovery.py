"""Reasons to reject pods as nodes. Pod selection is tested on a real cluster."""

from __future__ import annotations

from runner.networks.description import Group, Network
from runner.networks.kubernetes.discovery import problems
from runner.networks.kubernetes.pods import Pod, read


def pod(name: str, *, host: str = "h1", shared: bool = False) -> Pod:
    about = {"name": name, "uid": name, "creationTimestamp": "2026-01-01T00:00:00Z"}
    spec = {"nodeName": host, "hostNetwork": shared}
    return read({"metadata": about, "spec": spec, "status": {"phase": "Running"}})


def problem_text(*pods: Pod, **fields) -> str:
    network = Network("kubernetes", (Group("g", (), **fields),))
    return "; ".join(problems(network, {"g": {p.name: p for p in pods}}))


def test_pods_with_their_own_network_namespace_are_accepted():
    assert problem_text(pod("a"), pod("b")) == ""


def test_host_network_pods_need_declared_ports_and_separate_hosts():
    assert "a uses hostNetwork" in problem_text(pod("a", shared=True))
    assert problem_text(pod("a", shared=True), ports={"p2p": 7000}) == ""
    assert problem_text(pod("a", shared=True), pod("b", host="h2", shared=True), ports={"p2p": 7000}) == ""
    two = problem_text(pod("a", shared=True), pod("b", shared=True), ports={"p2p": 7000})
    assert "a and b cannot be distinguished" in two


def test_pod_in_two_groups_is_rejected():
    network = Network("kubernetes", (Group("g", ()), Group("h", ())))
    (problem,) = problems(network, {"g": {"a": pod("a")}, "h": {"a": pod("a")}})
    assert "a is in the groups 'g' and 'h'" in problem
