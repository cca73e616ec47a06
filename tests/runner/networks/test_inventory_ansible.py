"""Ansible's inventories, written as its documentation writes them."""

from __future__ import annotations

import pytest

from runner.networks.inventory.ansible import read
from runner.networks.inventory.host import Host, InventoryError, hosts_by_selector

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
def test_hosts_have_their_own_variables_and_those_of_the_groups_above(text):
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
    ("text", "said"),
    [
        ("[a:children]\nb\n", "group 'a' has an undefined child group 'b'"),
        ("[a:hosts]\n", "line 1: '[a:hosts]' is not a valid section"),
        ("h ansible_port=ssh\n", "host 'h': 'ssh' is not a valid port"),
        ("h ansible_port=99999\n", "host 'h': '99999' is not a valid port"),
        ("h ansible_host={{ip}}\n", "'{{ip}}' is a template"),
        ("h ansible_host=-oProxyCommand=x\n", "is not a valid address"),
        ("all: {hosts: [a, b]}\n", "'hosts' of group 'all' must be a mapping"),
        ("all: [\n", "neither valid INI nor valid YAML"),
        ("--- 7\n", "defines no groups"),
    ],
)
def test_what_is_wrong_is_said(text, said):
    with pytest.raises(InventoryError) as error:
        read(text)
    assert said in str(error.value)
