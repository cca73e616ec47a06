"""Parsing of Ansible inventories in their documented formats."""

from __future__ import annotations

import pytest

from runner.networks.inventory.ansible import read
from runner.networks.inventory.host import Host, InventoryError, hosts_by_selector
from runner.scenario import load

INI = """
; mail
mail.example.com

[webservers]
www[01:03].example.com ansible_user=www   # three
jumper ansible_port=5555 ansible_host=192.0.2.50

[dbservers]
db-[a:c].example.com
badwolf.example.com:5309

[usa:children]
webservers
dbservers

[usa:vars]
ansible_user = admin
some_server="foo.southeast.example.com"
"""
YAML = """
all:
  hosts:
    mail.example.com:
  children:
    usa:
      vars: {ansible_user: admin}
      children:
        webservers:
          hosts:
            www[01:03].example.com: {ansible_user: www}
            jumper: {ansible_port: 5555, ansible_host: 192.0.2.50}
        dbservers:
          hosts:
            db-[a:c].example.com:
            badwolf.example.com: {ansible_port: 5309}
"""


@pytest.mark.parametrize("text", [INI, YAML])
def test_hosts_combine_their_own_variables_with_those_of_parent_groups(text):
    hosts = {host.name: host for host in read(text)}
    www = {f"www0{i}.example.com" for i in (1, 2, 3)}
    db = {f"db-{x}.example.com" for x in "abc"} | {"badwolf.example.com"}
    assert hosts.keys() == {"mail.example.com", "jumper"} | www | db
    assert hosts["mail.example.com"] == Host(name="mail.example.com")
    web = ["webservers", "usa"]
    assert hosts["www02.example.com"] == Host(name="www02.example.com", user="www", groups=web)
    assert hosts["jumper"] == Host(name="jumper", address="192.0.2.50", port=5555, user="admin", groups=web)
    assert hosts["badwolf.example.com"].port == 5309
    means = hosts_by_selector(list(hosts.values()))
    assert set(means["usa"]) == {"jumper"} | www | db
    assert set(means["all"]) == hosts.keys()
    assert means["jumper"] == ("jumper",)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[a:children]\nb\n", "group 'a' has an undefined child group 'b'"),
        ("[a:host]\n", "line 1: '[a:host]' is not a valid section"),
        ("h ansible_port=ssh\n", "host 'h': 'ssh' is not a valid port"),
        ("h ansible_port=99999\n", "host 'h': '99999' is not a valid port"),
        ("h ansible_host={{ip}}\n", "'{{ip}}' is a template"),
        ("h ansible_host=-oProxyCommand=x\n", "is not a valid address"),
        ("all: {hosts: [a, b]}\n", "'hosts' of group 'all' must be a mapping"),
        ("all: [\n", "neither valid INI nor valid YAML"),
        ("[a:children]\nb\n[b:children]\na\n", "groups contain each other"),
        ("#!/bin/sh\necho {}\n", "dynamic inventory"),
        ("plugin: aws_ec2\n", "dynamic inventory"),
        ('{"_meta": 1}', "is not the output of"),
        ("all: {hosts: {h: {ansible_host: !vault $ANSIBLE_VAULT;1.1}}}", "address is encrypted"),
        ("--- 7\n", "defines no groups"),
    ],
)
def test_invalid_inventory_is_rejected_with_a_specific_error(text, message):
    with pytest.raises(InventoryError) as error:
        read(text)
    assert message in str(error.value)


def loaded(folder, files, count=1):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text.encode("latin-1"))
    nodes = f"{{count: {count}, find: {{unit: chain.service}}}}"
    return load(f"seatrial: 1\nnetwork: {{driver: ssh, inventory: {folder}/hosts, nodes: {nodes}}}")


SIBLINGS = "[z]\nh\n[a]\nh\n[z:vars]\nansible_port={}\n[a:vars]\nansible_port={}\n"


@pytest.mark.parametrize(
    "files",
    [
        {"hosts": SIBLINGS.format(7, 1)},
        {"hosts": SIBLINGS.format(1, 7) + "ansible_group_priority=2"},
        {"hosts": SIBLINGS.format(1, 7) + "[z:children]\na"},
        {"hosts": SIBLINGS.format(1, 2), "group_vars/all.yml": "ansible_port: 7"},
        {"hosts": "[a]\nh", "group_vars/a/1.yml": "ansible_port: 1", "group_vars/a/2": "ansible_port: 7"},
        {"hosts": "[a]\nh:7\n[b]\nh:1", "group_vars/a": "ansible_port: 2"},
        {"hosts": "h ansible_port=1", "host_vars/h.json": '{"ansible_port": 7}'},
        {"hosts": "h ansible_ssh_port=7 ansible_port=1"},
        {"hosts": "# München\n[a:hosts]\nh\n[a:vars]\nansible_port=7 # moved"},
        {"hosts": "[a]\n[fd00::1]:7"},
        {"hosts": "h:7", "group_vars/all/vault.yml": "$ANSIBLE_VAULT;1.1;AES256\n00"},
        {"hosts": "all: {hosts: {h: {ansible_port: 7, a: !vault x, b: !unsafe [y]}}}"},
        {"hosts": '{"_meta": {"hostvars": {"h": {"ansible_port": 7}}}, "a": {"hosts": ["h"]}}'},
    ],
)
def test_variables_have_the_precedence_that_ansible_gives_them(tmp_path, files):
    assert [host["port"] for host in loaded(tmp_path, files).scenario.network.place["inventory"]] == [7]


def test_a_templated_variable_is_rejected_only_if_its_host_is_assigned_a_node(tmp_path):
    files = {"hosts": "first\nsecond ansible_host='{{ ip }}'"}
    assert loaded(tmp_path, files).scenario.network.place["inventory"] == [{"name": "first"}]
    (problem,) = loaded(tmp_path, files, count=2).problems
    assert "host 'second': '{{ ip }}' is a template" in str(problem)
