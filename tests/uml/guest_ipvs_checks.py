"""Dials a Service under IPVS, set up as kube-proxy does, inside User-Mode Linux. Reports the aliases."""

import json
import socket
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

from faults.agent.discovery.location import in_namespace
from faults.agent.tracking.alias_watch import AliasWatch
from tests.uml.guest_netem_checks import load_modules

SET_UP = """
for n in 1 2; do
  ip netns add n$n
  ip link add v$n type veth peer name eth0 netns n$n
  ip address add 10.0.$n.1/24 dev v$n
  ip link set v$n up
  ip -n n$n address add 10.0.$n.2/24 dev eth0
  ip -n n$n link set eth0 up
  ip -n n$n route add default via 10.0.$n.1
done
ip address add 10.96.0.2/32 dev lo
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 1 >/proc/sys/net/ipv4/vs/conntrack
iptables-legacy -A FORWARD -m conntrack --ctstate ESTABLISHED -j ACCEPT
ipvsadm -A -t 10.96.0.2:80 -s rr
ipvsadm -a -t 10.96.0.2:80 -r 10.0.2.2:7000 -m
"""


def socket_of(node):
    with open(f"/run/netns/{node}", "rb") as namespace, in_namespace(namespace.fileno()):
        return socket.socket()


def aliases():
    load_modules(("veth", "ip_vs_rr", "nf_conntrack_netlink", "iptable_filter", "xt_conntrack"))
    subprocess.run(["sh", "-ec", SET_UP], check=True)
    with socket_of("n2") as server, socket_of("n1") as client, socket_of("n1") as direct:
        server.bind(("", 7000))
        server.listen()
        client.connect(("10.96.0.2", 80))
        direct.connect(("10.0.2.2", 7000))
        places = {f"n{n}": SimpleNamespace(addresses=[f"10.0.{n}.2"]) for n in (1, 2)}
        one_poll = SimpleNamespace(after=lambda delay_s, resume: delay_s or resume())
        watch = AliasWatch(one_poll, lambda: places, lambda: None, lambda _: None, lambda *_: None)
        watch.start()
        return [alias[:4] for alias in watch.aliases]


if __name__ == "__main__":
    Path(sys.argv[1], "results.json").write_text(json.dumps({"aliases": aliases()}))
