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


def test_pods_whose_names_come_again_are_nodes_of_these_names():
    there = [pod("v-10", ("StatefulSet", "v")), pod("v-2", ("StatefulSet", "v")), pod("boot")]
    assert {n: p.name for n, p in nodes_of(there).items()} == {"v-10": "v-10", "v-2": "v-2", "boot": "boot"}


def test_others_have_slots_by_age_and_those_of_a_daemonset_by_host():
    web = [
        pod("web-abc-x", ("ReplicaSet", "web-abc"), age=1),
        pod("web-abc-y", ("ReplicaSet", "web-abc"), age=9),
    ]
    eyes = [
        pod("eye-1x", ("DaemonSet", "eye"), host="h2", age=9),
        pod("eye-2x", ("DaemonSet", "eye"), host="h1"),
    ]
    assert {n: p.name for n, p in nodes_of(web + eyes).items()} == {
        "web-1": "web-abc-y",
        "web-2": "web-abc-x",
        "eye-1": "eye-2x",
        "eye-2": "eye-1x",
    }


def test_a_pod_that_leaves_has_no_slot_but_keeps_its_name():
    gone = {"deletionTimestamp": "2026-01-01T00:01:00Z"}
    there = [pod("web-abc-x", ("ReplicaSet", "web-abc"), **gone), pod("v-1", ("StatefulSet", "v"), **gone)]
    (left,) = nodes_of(there).items()
    assert (left[0], left[1].wrong) == ("v-1", "being deleted")


def test_a_new_pod_takes_the_slot_of_a_lost_one_first_on_its_own_host():
    nodes = nodes_of([pod(f"web-abc-{h}", ("ReplicaSet", "web-abc"), host=h) for h in ("h1", "h2", "h3")])
    new = pod("web-abc-new", ("ReplicaSet", "web-abc"), host="h2")
    assert node_for(new, nodes, ["web-1", "web-2"]) == "web-2"
    assert node_for(new, nodes, ["web-3"]) == "web-3"
    assert node_for(new, nodes, []) is None
    assert node_for(pod("other-abc-1", ("ReplicaSet", "other-abc")), nodes, ["web-1"]) is None


def test_a_pod_of_a_daemonset_is_the_node_of_its_host_alone():
    nodes = nodes_of([pod(f"eye-{h}", ("DaemonSet", "eye"), host=h) for h in ("h1", "h2")])
    new = pod("eye-new", ("DaemonSet", "eye"), host="h2")
    assert node_for(new, nodes, ["eye-1", "eye-2"]) == "eye-2"
    assert node_for(new, nodes, ["eye-1"]) is None


def test_a_group_means_those_that_fit_all_it_says():
    there = [
        pod("v-0", ("StatefulSet", "v"), labels={"app": "chain", "role": "miner"}),
        pod("v-1", ("StatefulSet", "v"), labels={"app": "chain"}),
        pod("web-abc-x", ("ReplicaSet", "web-abc"), labels={"app": "chain"}),
    ]

    def names(**find) -> list[str]:
        return [p.name for p in matching(there, find)]

    assert names(statefulset="v") == ["v-0", "v-1"]
    assert names(statefulset="v", labels={"role": "miner"}) == ["v-0"]
    assert names(deployment="web") == ["web-abc-x"]
    assert names(pod="v-*") == ["v-0", "v-1"]
    assert names(pod="v-") == []
    assert len(names(labels={"app": "chain"})) == 3


def test_a_static_pod_is_known_to_its_host_by_another_uid_and_no_other_takes_its_place():
    """What the API server shows is a mirror that the kubelet made, and makes again when it is deleted."""
    static = pod("chain-h1", ("Node", "h1"), annotations={"kubernetes.io/config.hash": "0a1b"})
    assert (static.uid, static.host_uid, static.keeps_name) == ("uid-chain-h1", "0a1b", True)
    assert not static.is_replaceable
    usual = pod("v-0", ("StatefulSet", "v"))
    assert (usual.host_uid, usual.is_replaceable) == (usual.uid, True)
