"""Configuration of the monitor processes for 'observe'."""

import json
from itertools import count

import pytest

from faults.agent.queries.model import NOT_SENT
from runner.engine.observe.polling import Observation
from runner.networks.agents.link import LinkError
from runner.networks.base import describe_nodes
from runner.scenario import load

ASKS = [
    {"http": "/", "ports": {"r": 1}, "login": {"file": "cookie"}, "facts": {"height": "h"}},
    {"rpc": "b", "params": ["$height"], "ports": {"r": 1}, "facts": {"head": ["$height", "."]}},
]


class Link:
    """Records requests."""

    def __init__(self):
        self.asked, self.fails = [], None

    def request(self, do, **fields):
        self.asked.append((do, fields))
        if self.fails:
            raise LinkError("", self.fails)

    def wall(self, node, at):
        return at


class Driver:
    """Two nodes."""

    def __init__(self, network):
        self.network, self.nodes, self.link = network, describe_nodes(network), Link()


@pytest.fixture
def observed(tmp_path):
    (tmp_path / "cookie").write_text("me:first")
    network = {"driver": "local", "nodes": {"count": 2, "run": ["x"]}, "observe": ASKS}
    scenario = load({"seatrial": 2, "network": network}, file=str(tmp_path / "s.yaml")).scenario
    driver = Driver(scenario.network)
    observation = Observation(scenario, ("n1", "n2"))
    observation.begin(driver, swept=False)
    return observation, driver


def sample(observation, driver, why=True, heights=(5, 7)):
    bodies = {f"n{i}": f'{{"h": {h}}}' for i, h in enumerate(heights, 1)}
    taken = {"at": 1.0, "answers": dict.fromkeys(bodies, why), "bodies": bodies}
    observation.convert_sample(taken, 1.0, driver.link, None, {"n1": True, "n2": True})
    driver.link.asked.clear()
    observation.update_queries(driver, swept=False)
    return driver.link.asked


def test_nodes_are_queried_for_a_common_height_after_a_sample(observed):
    ((do, fields),) = sample(*observed)
    assert (do, fields["of"]) == ("heights", {"n1/1": 5, "n2/1": 5})


def test_sampling_tolerates_a_slow_monitor_but_fails_if_the_monitor_is_lost(observed):
    observed[1].link.fails = "late"
    assert sample(*observed)
    observed[1].link.fails = "lost"
    with pytest.raises(LinkError):
        sample(*observed)


def test_changed_credentials_are_reloaded_after_a_401(observed, tmp_path):
    first = observed[1].link.asked[0][1]["fetch"][0]["headers"]
    assert not [do for do, _ in sample(*observed, why="status 401") if do == "observe"], "it is the same"
    (tmp_path / "cookie").write_text("me:second")
    assert not [do for do, _ in sample(*observed) if do == "observe"], "no node rejects the credentials"
    (after_restart,) = [fields for do, fields in sample(*observed, why="status 401") if do == "observe"]
    assert after_restart["fetch"][0]["headers"] != first


def test_query_parameter_is_updated_when_a_slow_query_reports_a_new_value_for_its_fact(tmp_path):
    queries = [
        {"http": "/", "ports": {"r": 1}, "facts": {"height": "h"}},
        {"http": "/epoch", "ports": {"r": 1}, "every": "10s", "facts": {"epoch": "e"}},
        {"http": "/count/$fact.epoch", "ports": {"r": 1}, "facts": {"count": "c"}},
    ]
    network = {"driver": "local", "nodes": {"count": 1, "run": ["x"]}, "observe": queries}
    scenario = load({"seatrial": 2, "network": network}, file=str(tmp_path / "s.yaml")).scenario
    driver, observation, clock = Driver(scenario.network), Observation(scenario, ("n1",)), count()
    observation.begin(driver, swept=False)
    assert driver.link.asked[0][1]["fetch"][2]["pending"]

    def amended(answers, bodies):
        t = next(clock) / 2
        taken = {"at": t, "answers": {"n1": True, **answers}, "bodies": {"n1": '{"h": 1}', **bodies}}
        event = observation.convert_sample(taken, t, driver.link, None, {"n1": True})
        driver.link.asked.clear()
        observation.update_queries(driver, swept=False)
        return [fields["of"]["n1/2"] for _, fields in driver.link.asked], event["nodes"].get("n1", {})

    changes, entry = amended({"n1/1": True, "n1/2": f"{NOT_SENT}why"}, {"n1/1": '{"e": 3}'})
    assert changes == [{"path": "/count/3", "pending": None}]
    assert entry["answers"] is True
    assert observation._sampler.records["n1"].queries[2].is_responsive is None, "no evidence about the node"
    assert not any(amended({"n1/2": True}, {"n1/2": '{"c": 5}'})[0] for _ in range(19))
    assert amended({"n1/1": True}, {"n1/1": '{"e": 4}'})[0] == [{"path": "/count/4", "pending": None}]
    assert amended({"n1/1": "timeout"}, {})[0][0]["pending"]


def observing(*queries):
    observe = [{**query, "ports": {"r": 1}} if "http" in query else query for query in queries]
    network = {"driver": "local", "nodes": {"count": 1, "run": ["x"]}, "observe": observe}
    scenario = load({"seatrial": 2, "network": network}).scenario
    driver, observation = Driver(scenario.network), Observation(scenario, ("n1",))
    observation.begin(driver, swept=False)
    return observation, driver


def test_query_gets_its_parameter_from_the_response_of_the_same_round():
    observation, driver = observing(
        {"http": "/", "facts": {"count": "c"}},
        {"http": "/peers", "facts": {"peers": "p"}},
        {"facts": {"height": "count - 1"}},
        {"http": "/block/$fact.height", "facts": {"head": ["h", "id"]}},
    )
    assert [entry.get("after") for entry in driver.link.asked[0][1]["fetch"]] == [None, None, ["n1"]]
    event = {"tickets": {"n1/3": 7}, "answers": {"n1": True}, "bodies": {"n1": '{"c": 16}'}}
    observation.supply_parameters(event, driver)
    assert driver.link.asked[-1][1]["of"] == {"n1/3": {"path": "/block/15", "pending": None, "ticket": 7}}
    observation.supply_parameters({**event, "answers": {"n1": "timeout"}, "bodies": {}}, driver)
    assert driver.link.asked[-1][1]["of"]["n1/3"]["pending"]


@pytest.mark.parametrize(("changes_by_itself", "observed", "age"), [(False, 4.0, 0.0), (True, None, 1.5)])
def test_facts_that_only_follow_a_rarely_polled_parameter_are_as_old_as_it(changes_by_itself, observed, age):
    observation, driver = observing(
        {"http": "/", "every": "2s", "facts": {"best": "b"}},
        {"http": "/header/$fact.best", "facts": {"votes": "v", "block_age": "time"}},
    )
    driver.link.wall = lambda node, at: 1.7e9 + at
    facts, times = {}, {}
    for t in (i / 2 for i in range(12)):
        best = t - t % 2
        bodies = {"n1/1": json.dumps({"v": t if changes_by_itself else best, "time": 1.7e9 + best})}
        bodies |= {"n1": json.dumps({"b": best})} if t == best else {}
        taken = {"at": t, "answers": dict.fromkeys(bodies, True), "bodies": bodies}
        entry = observation.convert_sample(taken, t, driver.link, None, {})["nodes"].get("n1", {})
        facts |= entry.get("facts", {})
        times |= entry.get("observed", {})
    assert (times.get("votes"), facts["block_age"]) == (observed, age)


def test_block_that_is_only_read_by_height_keeps_up_with_the_height():
    observation, driver = observing(
        {"http": "/", "facts": {"height": "h"}},
        {"http": "/hash/0x$height", "facts": {"finalized": ["$height", "id"]}},
    )
    assert driver.link.asked[0][1]["fetch"][2]["after"] == ["n1"]
    for t, height in enumerate((15, 16, 14)):
        source = {"answers": {"n1": True}, "bodies": {"n1": json.dumps({"h": height})}}
        observation.supply_parameters({**source, "tickets": {"n1/2": t}}, driver)
        asked = {"n1/1": "3", "n1/2": driver.link.asked[-1][1]["of"]["n1/2"]["height"]}
        bodies = source["bodies"] | {key: json.dumps({"id": f"at-{at}"}) for key, at in asked.items()}
        taken = {"at": t, "answers": dict.fromkeys(bodies, True), "bodies": bodies, "asked": asked}
        entry = observation.convert_sample(taken, t, driver.link, None, {})["nodes"]["n1"]
        assert entry["facts"] == {"height": height, "finalized": [height, f"at-{height:x}"]}
    taken |= {"at": 3, "answers": {**taken["answers"], "n1/2": "timeout"}}
    assert not observation.convert_sample(taken, 3, driver.link, None, {})["nodes"], "it does not fall to 3"
