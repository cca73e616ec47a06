"""Configuration of the monitor processes for 'observe'."""

import pytest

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
    scenario = load({"seatrial": 1, "network": network}, file=str(tmp_path / "s.yaml")).scenario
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


def test_after_a_sample_nodes_are_asked_for_a_block_that_all_have(observed):
    ((do, fields),) = sample(*observed)
    assert (do, fields["of"]) == ("heights", {"n1/1": 5, "n2/1": 5})


def test_a_busy_eye_ends_no_run_and_one_that_is_gone_does(observed):
    observed[1].link.fails = "late"
    assert sample(*observed)
    observed[1].link.fails = "lost"
    with pytest.raises(LinkError):
        sample(*observed)


def test_a_login_that_was_made_anew_is_read_again_where_it_is_refused(observed, tmp_path):
    first = observed[1].link.asked[0][1]["fetch"][0]["headers"]
    assert not [do for do, _ in sample(*observed, why="status 401") if do == "observe"], "it is the same"
    (tmp_path / "cookie").write_text("me:second")
    assert not [do for do, _ in sample(*observed) if do == "observe"], "nobody refuses it"
    (anew,) = [fields for do, fields in sample(*observed, why="status 401") if do == "observe"]
    assert anew["fetch"][0]["headers"] != first
