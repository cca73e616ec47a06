"""The read-back between two steps journals only what a complete lookup showed."""

from types import SimpleNamespace as Fake

from faults.fields import Duration
from runner.engine.interim_read_back import InterimReadBacks


def test_a_round_that_waited_for_missing_writes_is_followed_by_one_for_the_new_writes():
    journal, requests = [], []
    load = Fake(name="load", within=Duration(1), find=Fake(by_height=False))
    workload = Fake(load=load, prefix="st", timeout=1.0, senders=("n1",), acked={"n1": ["0-4"]})

    def request(action, *, load, of=None, **_):
        requests.append(action)
        if action != "seek":
            return {}
        found = {"0": "0-2,4"} if of == {"0": "0-4"} else of
        assert reads.takes({"event": "found", "load": load, "node": "n1", "of": found, "twice": {"0": "1"}})
        workload.acked["n1"].append("5-9")
        return {"nodes": {"n1": True, "n2": "connection refused"}}

    live = Fake(
        clock=Fake(now=lambda: 7.0),
        driver=Fake(network=Fake(units={}), link=Fake(request=request)),
        process_events=lambda wait_s: None,
        write=lambda event, **fields: journal.append(fields),
    )
    reads = InterimReadBacks(live, seed=1, lookups_s=1.0)
    reads.read(workload, [{"node": "n1"}, {"node": "n2"}], dict, lambda: None)
    assert [(one["of"], one["missing"]) for one in journal] == [
        ({"0": "0-4"}, {"n1": {"0": "3"}}),
        ({"0": "5-9"}, {"n1": {}}),
    ]
    assert journal[0]["twice"] == {"n1": {"0": "1"}}
    assert requests == ["load", "seek", "drop"] * 2
    assert not reads.takes({"event": "found", "load": "load"})
