"""Parsing of 'terraform show -json' output, with resources as their providers document them."""

from __future__ import annotations

import json
import shutil
import subprocess

import pytest

from runner.networks.inventory.allowlist import allowed_hosts, matcher, to_host_name
from runner.networks.inventory.config import TerraformState
from runner.networks.inventory.host import InventoryError
from runner.networks.inventory.terraform import _machine_types, machines, read


def resource(kind, values, *, name="node", module="", index=None, **more):
    address = f"{module}.{kind}.{name}" if module else f"{kind}.{name}"
    if index is not None:
        address += f"[{json.dumps(index)}]"
        more["index"] = index
    return {"address": address, "mode": "managed", "type": kind, "name": name, "values": values, **more}


def state(*resources, modules=(), **more):
    root = {"resources": list(resources), "child_modules": list(modules)}
    return json.dumps({"format_version": "1.0", "values": {"root_module": root}, **more}).encode()


def state_source(**more):
    return TerraformState(path="state.json", **more)


@pytest.mark.parametrize(
    ("kind", "values", "name", "address", "zone"),
    [
        (
            "aws_instance",
            {"public_ip": "", "private_ip": "10.0.0.4", "availability_zone": "a", "tags": {"Name": "v 1"}},
            "v-1",
            "10.0.0.4",
            "a",
        ),
        ("aws_instance", {"private_ip": None, "ipv6_addresses": ["2001:db8::4"]}, "", "2001:db8::4", ""),
        (
            "google_compute_instance",
            {
                "name": "g",
                "zone": "europe-west1-b",
                "network_interface": [{"network_ip": "10.0.0.5", "access_config": [{"nat_ip": "192.0.2.5"}]}],
            },
            "g",
            "192.0.2.5",
            "europe-west1-b",
        ),
        (
            "google_compute_instance",
            {"name": "g", "network_interface": [{"network_ip": "10.0.0.5", "access_config": []}]},
            "g",
            "10.0.0.5",
            "",
        ),
        (
            "azurerm_linux_virtual_machine",
            {
                "name": "z",
                "location": "westeurope",
                "public_ip_address": "192.0.2.6",
                "admin_username": "ada",
            },
            "z",
            "192.0.2.6",
            "westeurope",
        ),
        (
            "hcloud_server",
            {"name": "h", "ipv4_address": "192.0.2.7", "location": "fsn1"},
            "h",
            "192.0.2.7",
            "fsn1",
        ),
        (
            "digitalocean_droplet",
            {"name": "d", "ipv4_address": "192.0.2.8", "region": "ams3", "tags": ["eu"]},
            "d",
            "192.0.2.8",
            "ams3",
        ),
        (
            "openstack_compute_instance_v2",
            {"name": "o", "access_ip_v4": "", "access_ip_v6": "[2001:db8::9]", "availability_zone": "nova"},
            "o",
            "2001:db8::9",
            "nova",
        ),
        (
            "libvirt_domain",
            {"name": "l", "network_interface": [{"addresses": ["192.0.2.10"]}]},
            "l",
            "192.0.2.10",
            "",
        ),
        (
            "linode_instance",
            {"label": "i", "ip_address": "", "ipv6": "2001:db8::b/128"},
            "i",
            "2001:db8::b",
            "",
        ),
        (
            "proxmox_virtual_environment_vm",
            {"name": "p", "ipv4_addresses": [["127.0.0.1"], ["192.0.2.12"]]},
            "p",
            "192.0.2.12",
            "",
        ),
    ],
)
def test_common_providers_need_no_attribute_mapping(kind, values, name, address, zone):
    (found,) = machines(state(resource(kind, values)), state_source())
    assert (found.name, found.address, found.zone) == (name or f"{kind}.node", address, zone)
    assert found.user == values.get("admin_username")


def test_every_built_in_machine_type_defines_an_address_and_a_name():
    for kind, about in _machine_types().items():
        assert {"address", "name"} <= about.keys() <= {"address", "name", "zone", "labels", "tags", "user"}, (
            kind
        )
        assert type(about["address"]) is type(about["name"]) is list, kind


def server(name, address, **more):
    return resource("hcloud_server", {"name": name, "ipv4_address": address, "labels": {"role": "v"}}, **more)


def test_machines_are_grouped_by_their_terraform_module_and_resource_address():
    inner = {
        "address": "module.eu.module.v",
        "resources": [server("c", "192.0.2.3", module="module.eu.module.v")],
    }
    outer = {"address": "module.eu", "child_modules": [inner]}
    text = state(server("a", "192.0.2.1", index=0), server("b", "192.0.2.2", index="x.y"), modules=[outer])
    a, b, c = machines(text, state_source())
    assert (a.groups, a.source) == (("hcloud_server.node",), "hcloud_server.node[0]")
    assert (b.groups, b.source) == (("hcloud_server.node",), 'hcloud_server.node["x.y"]')
    assert c.groups == ("module.eu.module.v", "module.eu.module.v.hcloud_server.node")
    assert a.labels == {"role": "v"}
    for pattern, meant in {
        "hcloud_server.node": [a, b],
        "hcloud_server.node[0]": [a],
        "module.eu.*": [c],
        "*": [a, b, c],
    }.items():
        assert machines(text, state_source(resources=[pattern])) == meant


def test_data_sources_deposed_resources_and_sensitive_labels_are_excluded():
    text = state(
        server("kept", "192.0.2.1", sensitive_values={"labels": {"role": True}}),
        {**server("read", "192.0.2.2"), "mode": "data", "address": "data.hcloud_server.node"},
        server("old", "192.0.2.3", deposed_key="0123abcd"),
        resource("hcloud_network", {"name": "net"}),
    )
    (kept,) = machines(text, state_source())
    assert (kept.name, kept.labels) == ("kept", {})
    assert [one.name for one in machines(text, state_source(resources=["data.*"]))] == ["read"]


def test_unknown_resource_type_is_read_with_an_explicit_attribute_mapping():
    text = state(
        resource(
            "acme_box", {"id": "7", "net": [{"ip": "127.0.0.1"}, {"ip": "192.0.2.2"}], "at": {"dc": "x"}}
        )
    )
    how = state_source(resources=["acme_box.*"], address="net.1.ip", name="id", zone="at.dc", user="root")
    (box,) = machines(text, how)
    assert (box.name, box.address, box.zone, box.user) == ("7", "192.0.2.2", "x", "root")
    assert machines(text, state_source(resources=["acme_box.*"], address="net.ip"))[0].address == "127.0.0.1"


@pytest.mark.parametrize(
    ("text", "how", "message"),
    [
        (b"", {}, "not the output of 'terraform show -json'"),
        (b'{"a": 1}', {}, "not the output of 'terraform show -json'"),
        (b'{"format_version": "1.0"}', {}, "the state is empty"),
        (b'{"format_version": "2.0", "values": {}}', {}, "format version 2.0"),
        (b'{"version": 4, "lineage": "x", "resources": []}', {}, "a raw state file"),
        (state(planned_values={}), {}, "the file is a plan"),
        (state("a", 1), {}, "resources are not in the format"),
        (b'{"format_version": "1.0", "values": [1]}', {}, "resources are not in the format"),
        (state(resource("acme_box", {})), {}, r"machine type \(found: acme_box\): set 'resources'"),
        (state(resource("acme_box", {})), {"resources": ["acme_box.*"]}, "unknown: set 'address'"),
        (
            state(resource("acme_box", {})),
            {"resources": ["acme_bx.*"]},
            r"the state has no resource 'acme_bx\.\*'",
        ),
        (state(server("a", "192.0.2.1")), {"name": "tags.Name"}, "has no attribute 'tags.Name'"),
    ],
)
def test_unusable_state_is_rejected_with_a_specific_error(text, how, message):
    with pytest.raises(InventoryError, match=message):
        machines(text, state_source(**how))


def test_only_allowlisted_machines_are_validated():
    text = state(
        server("a", "192.0.2.1"), server("b", ""), server("c", "192.0.2.3"), server("c", "192.0.2.4")
    )
    found = machines(text, state_source())
    assert [(host.name, host.address, host.source) for host in allowed_hosts(found, ["a*"])] == [
        ("a", "192.0.2.1", "hcloud_server.node")
    ]
    assert allowed_hosts(found, []) == []
    for pattern, message in {
        "b": "has no address",
        "c": "two machines are named 'c'",
        "d": "'d' matches no machine",
    }.items():
        with pytest.raises(InventoryError, match=message):
            allowed_hosts(found, [pattern])


def test_asterisk_is_the_only_wildcard_and_host_names_are_sanitised():
    assert matcher(["n[1].x*"]).fullmatch("n[1].x-y")
    assert not matcher(["n[1].x*", "b"]).fullmatch("n1.x")
    assert not matcher(["test"]).fullmatch("test-prod")
    assert to_host_name('-oProxyCommand="x y"') == "oProxyCommand-x-y"


CONFIGURATION = """
resource "terraform_data" "node" {
  for_each = { eu = "192.0.2.1", us = "2001:db8::2" }
  input    = { name = "testnet-${each.key}", ip = each.value }
}
"""


@pytest.mark.parametrize("program", ["terraform", "tofu"])
def test_real_terraform_and_opentofu_output_is_parsed(tmp_path, program, monkeypatch):
    if shutil.which(program) is None:
        pytest.skip("get it by: micromamba create -p DIR -c conda-forge opentofu, with DIR/bin in PATH")
    monkeypatch.setenv("CHECKPOINT_DISABLE", "1")  # it would ask its makers for a newer version
    (tmp_path / "main.tf").write_text(CONFIGURATION)
    for arguments in (["init", "-input=false"], ["apply", "-auto-approve", "-input=false"]):
        subprocess.run([program, *arguments], cwd=tmp_path, check=True, capture_output=True)
    shown = subprocess.run([program, "show", "-json"], cwd=tmp_path, check=True, capture_output=True)
    (tmp_path / "state.json").write_bytes(shown.stdout)
    how = state_source(resources=["terraform_data.node"], address="output.ip", name="output.name")
    assert [(m.name, m.address, m.source) for m in read(tmp_path / "state.json", how)] == [
        ("testnet-eu", "192.0.2.1", 'terraform_data.node["eu"]'),
        ("testnet-us", "2001:db8::2", 'terraform_data.node["us"]'),
    ]


def test_directory_is_rejected_with_a_hint_to_run_terraform_show(tmp_path):
    with pytest.raises(InventoryError, match=r"is a directory: run 'terraform show -json"):
        read(tmp_path, state_source())


def aws_instances(*names):
    return [
        resource(
            "aws_instance", {"id": f"i-{i}", "public_ip": f"192.0.2.{i}", "tags": {"Name": name}}, index=i
        )
        for i, name in enumerate(names)
    ]


@pytest.mark.parametrize(("kind", "key"), [("aws_eip", "instance"), ("aws_eip_association", "instance_id")])
def test_an_elastic_address_replaces_the_stale_public_address(kind, key):
    elastic = resource(kind, {key: "i-1", "public_ip": "203.0.113.9"})
    found = machines(state(*aws_instances("a", "b"), elastic), state_source())
    assert [machine.address for machine in found] == ["192.0.2.0", "203.0.113.9"]


def test_a_module_name_selects_all_its_instances():
    path = 'module.eu["a]"]'
    module = {"address": path, "resources": [resource("aws_instance", {}, module=path)]}
    (machine,) = machines(state(modules=[module]), state_source())
    assert {path, "module.eu", "module.eu.aws_instance.node"} <= set(machine.groups)


@pytest.mark.parametrize(("pattern", "expected"), [("testnet-*", ["i-0", "i-1"]), ("i-0", ["i-0"])])
def test_allowlist_also_matches_the_default_machine_name(pattern, expected):
    found = machines(state(*aws_instances("testnet-v", "testnet-v", "i-0")), state_source(name="id"))
    assert [host.name for host in allowed_hosts(found, [pattern])] == expected
