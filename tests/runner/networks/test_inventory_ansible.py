"""Ansible inventories, as the real ``ansible-inventory`` resolves them, and its saved output."""

import json
import subprocess
from pathlib import Path

import pytest

from runner.networks.inventory import ansible
from runner.networks.inventory.host import Host, InventoryError, hosts_by_selector
from runner.scenario import load

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("ANSIBLE_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


def write(files, encoding="utf-8"):
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text, encoding=encoding)
        Path(name).chmod(0o755 if text.startswith("#!") else 0o644)


def read(files, encoding="utf-8", source="hosts"):
    write(files, encoding)
    return ansible.load(Path(source).absolute())


def ports(inventory):
    return [(host.name, host.port) for host in inventory.hosts]


def listing(**variables):
    return json.dumps({"_meta": {"hostvars": {"h": variables}}, "a": {"hosts": ["h"]}})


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


@pytest.mark.parametrize("text", [INI, YAML], ids=["INI", "YAML"])
def test_hosts_combine_their_own_variables_with_those_of_parent_groups(text):
    hosts = {host.name: host for host in read({"hosts": text}).hosts}
    assert list(hosts)[:2] == ["mail.example.com", "www01.example.com"]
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


@pytest.mark.parametrize("encoding", ["utf-8-sig", "latin-1"])
def test_a_file_from_windows_is_read_with_the_variables_beside_it(encoding):
    write({"group_vars/z.yml": "ansible_port: 7", "host_vars/a.yml": "ansible_port: 8"})
    assert ports(read({"hosts": "[z]\r\n# München\r\nb\r\n[y]\r\na\r\n"}, encoding)) == [("b", 7), ("a", 8)]


@pytest.mark.parametrize("text", ["h", listing()], ids=["INI", "listing"])
def test_a_utf_16_file_is_refused_with_the_remedy(text):
    with pytest.raises(InventoryError, match="save it as UTF-8"):
        read({"hosts": text}, "utf-16")


def test_only_a_saved_listing_is_read_without_ansible(monkeypatch):
    monkeypatch.setenv("PATH", "/nonexistent")
    saved = listing(ansible_ssh_port={"__ansible_unsafe": "7"}, ansible_port=1)
    assert ports(read({"hosts": saved}, "utf-8-sig")) == [("h", 7)]
    with pytest.raises(InventoryError, match="install ansible-core"):
        read({"hosts": "h"})


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("[a:children]\nb\n", "hosts --list' failed"),
        ("plugin: aws_ec2\n", "dynamic inventory"),
        ('{"_meta": 1}', "is not the output of"),
        ('{"_meta": {}, "a": {"hosts": "h"}}', "is not the output of"),
        ('{"_meta": {}, "a": {"hosts": ["h"], "vars": {"ansible_port": 7}}}', "without '--export'"),
        (json.dumps({"_meta": {}, "a": {"hosts": [f"h{i}" for i in range(10_001)]}}), "10,001 hosts"),
    ],
    ids=lambda text: text[:20],
)
def test_invalid_inventory_is_rejected_with_a_specific_error(text, message):
    with pytest.raises(InventoryError, match=message):
        read({"hosts": text})


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"ansible_port": "ssh"}, "'ssh' is not a valid port"),
        ({"ansible_port": 99999}, "'99999' is not a valid port"),
        ({"ansible_host": "-oProxyCommand=x"}, "is not a valid address"),
        ({"ansible_host": {"__ansible_vault": "$ANSIBLE_VAULT;1.1"}}, "address is encrypted"),
    ],
)
def test_a_host_with_an_invalid_setting_is_unusable(variables, message):
    assert message in read({"hosts": listing(**variables)}).unusable["h"]


def test_a_templated_variable_is_rejected_only_if_its_host_is_assigned_a_node(tmp_path):
    def loaded(count):
        nodes = f"{{count: {count}, find: {{unit: chain.service}}}}"
        return load(f"seatrial: 2\nnetwork: {{driver: ssh, inventory: {tmp_path}/hosts, nodes: {nodes}}}")

    write({"hosts": "first\nsecond ansible_host='{{ ip }}'"})
    assert loaded(1).scenario.network.place["inventory"] == [{"name": "first"}]
    (problem,) = loaded(2).problems
    assert "host 'second': '{{ ip }}' is a template" in str(problem)


def test_encrypted_variables_need_the_vault_password(monkeypatch):
    write({"hosts": "a", "host_vars/a.yml": "ansible_port: 7", "password": "secret"})
    monkeypatch.setenv("ANSIBLE_VAULT_PASSWORD_FILE", "password")
    subprocess.run(
        ["ansible-vault", "encrypt", "host_vars/a.yml"], input=b"", capture_output=True, check=True
    )
    assert ports(read({})) == [("a", 7)]
    monkeypatch.delenv("ANSIBLE_VAULT_PASSWORD_FILE")
    with pytest.raises(InventoryError, match="failed"):
        read({})


def test_inventory_directory_is_merged_without_executing_scripts(tmp_path):
    script = f"#!/bin/sh\ntouch {tmp_path}/executed\necho '{{}}'\n"
    write({"ansible.cfg": "[defaults]\nvault_password_file=vault.sh", "vault.sh": script})
    assert ports(read({"hosts/1": "[v]\na", "hosts/2.yml": "v: {vars: {ansible_port: 7}}"})) == [("a", 7)]
    for source in ("hosts", "hosts/3.sh"):
        with pytest.raises(InventoryError, match="--list"):
            read({"hosts/3.sh": script}, source=source)
    assert not Path("executed").exists()
