"""Isolate each new leader of etcd for 30 s. Usage: python adversary.py NETWORK_FILE"""

import sys

import seatrial

with seatrial.network(sys.argv[1]) as net:
    term, cut = 0, None
    for sample in net.samples():
        for node, facts in sample.facts.items():
            if facts.get("leader") and facts["term"] > term:
                term, cut, earlier = facts["term"], net.inject(isolate=node, wait=False), cut
                if earlier:
                    earlier.heal()
                print(f"{sample.time_s:5.2f} s: {node} leads term {term}")
        if sample.time_s > 30:
            break
    net.heal()
print(net.run.verdict)
