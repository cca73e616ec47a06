"""Mapping pods to nodes."""

from __future__ import annotations

from runner.networks.kubernetes.pods import Pod, matching, node_for, nodes_of, read


def pod(name: str, owner: tuple[str, str] | None = None, *, host: str = "h1", age: int = 0, **meta) -> Pod:
    owners = [{"kind": owner[0], "name": owner[1], "controller": True}] if owner else []
    labels = {"pod-template-hash": "abc"} if owner and owner[0] == "ReplicaSet" else {}
    about = {
        "name": name,
        "uid": f"uid-{name}",
        "creationTimestamp": f"2026-01-01T00:00:{30 - age:02}Z",
        "ownerReferences": owners,
        "labels": {**labels, **meta.pop("labels", {})},
        **meta,
    }
    return read({"metadata": about, "spec": {"nodeName": host}, "status": {"phase": "Running"}})


def test_pods_with_stable_names_keep_them_as_node_names():
    all_pods = [pod("v-10", ("StatefulSet", "v")), pod("v-2", ("StatefulSet", "v")), pod("boot")]
    assert {n: p.name for n, p in nodes_of(all_pods).items()} == {
        "v-10": "v-10",
        "v-2": "v-2",
        "boot": "boot",
    }


def test_replicaset_pods_are_numbered_by_age_and_daemonset_pods_by_host():
    web = [
        pod("web-abc-x", ("ReplicaSet", "web-abc"), age=1),
        pod("web-abc-y", ("ReplicaSet", "web-abc"), age=9),
    ]
    daemon_pods = [
        pod("eye-1x", ("DaemonSet", "eye"), host="h2", age=9),
        pod("eye-2x", ("DaemonSet", "eye"), host="h1"),
    ]
    assert {n: p.name for n, p in nodes_of(web + daemon_pods).items()} == {
        "web-1": "web-abc-y",
        "web-2": "web-abc-x",
        "eye-1": "eye-2x",
        "eye-2": "eye-1x",
    }


def test_terminating_pod_is_a_node_only_if_its_name_is_stable():
    gone = {"deletionTimestamp": "2026-01-01T00:01:00Z"}
    all_pods = [pod("web-abc-x", ("ReplicaSet", "web-abc"), **gone), pod("v-1", ("StatefulSet", "v"), **gone)]
    (left,) = nodes_of(all_pods).items()
    assert (left[0], left[1].wrong) == ("v-1", "being deleted")


def test_new_pod_preferably_replaces_a_lost_node_on_the_same_host():
    nodes = nodes_of([pod(f"web-abc-{h}", ("ReplicaSet", "web-abc"), host=h) for h in ("h1", "h2", "h3")])
    new = pod("web-abc-new", ("ReplicaSet", "web-abc"), host="h2")
    assert node_for(new, nodes, ["web-1", "web-2"]) == "web-2"
    assert node_for(new, nodes, ["web-3"]) == "web-3"
    assert node_for(new, nodes, []) is None
    assert node_for(pod("other-abc-1", ("ReplicaSet", "other-abc")), nodes, ["web-1"]) is None


def test_daemonset_pod_replaces_only_the_node_on_its_own_host():
    nodes = nodes_of([pod(f"eye-{h}", ("DaemonSet", "eye"), host=h) for h in ("h1", "h2")])
    new = pod("eye-new", ("DaemonSet", "eye"), host="h2")
    assert node_for(new, nodes, ["eye-1", "eye-2"]) == "eye-2"
    assert node_for(new, nodes, ["eye-1"]) is None


def test_group_selects_pods_that_match_all_its_criteria():
    all_pods = [
        pod("v-0", ("StatefulSet", "v"), labels={"app": "chain", "role": "miner"}),
        pod("v-1", ("StatefulSet", "v"), labels={"app": "chain"}),
        pod("web-abc-x", ("ReplicaSet", "web-abc"), labels={"app": "chain"}),
    ]

    def names(**find) -> list[str]:
        return [p.name for p in matching(all_pods, find)]

    assert names(statefulset="v") == ["v-0", "v-1"]
    assert names(statefulset="v", labels={"role": "miner"}) == ["v-0"]
    assert names(deployment="web") == ["web-abc-x"]
    assert names(pod="v-*") == ["v-0", "v-1"]
    assert names(pod="v-") == []
    assert len(names(labels={"app": "chain"})) == 3


def test_static_pod_has_a_separate_host_uid_and_is_not_replaceable():
    """The API server shows a mirror pod, which the kubelet recreates when it is deleted."""
    static = pod("chain-h1", ("Node", "h1"), annotations={"kubernetes.io/config.hash": "0a1b"})
    assert (static.uid, static.host_uid, static.keeps_name) == ("uid-chain-h1", "0a1b", True)
    assert not static.is_replaceable
    usual = pod("v-0", ("StatefulSet", "v"))
    assert (usual.host_uid, usual.is_replaceable) == (usual.uid, True)
