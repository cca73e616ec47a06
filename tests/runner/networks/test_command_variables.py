"""Substitutions in nodes' commands."""

import pytest

from faults.fault import NodeInfo
from runner.networks.command_variables import UnknownVariable, expand_lists, node_variables, substitute
from runner.networks.description import Group, NodeList

NODE = NodeInfo("v2", "validators", 2, zone="eu", stake=30, address="10.0.0.2")


def all_node_variables():
    return {
        f"v{i}": node_variables(
            NodeInfo(f"v{i}", "validators", i, address=f"10.0.0.{i}"),
            run="/run",
            data=f"/data/v{i}",
            ports={},
            saved={},
        )
        for i in (1, 2, 3)
    }


def test_node_attributes_ports_and_saved_values_are_substituted():
    values = node_variables(NODE, run="/r", data="/d", ports={"rpc": 26657}, saved={"key": "abc"})
    text = "$name $address $index $offset $zone $stake $data $run $port_rpc $key"
    assert substitute(text, values, {}) == "v2 10.0.0.2 2 1 eu 30 /d /r 26657 abc"


def test_double_dollar_is_literal_and_a_trailing_dot_ends_a_variable():
    values = {"name": "v2"}
    assert substitute("$$name costs $$5, $name.", values, {}) == "$name costs $5, v2."


def test_variables_of_another_node_are_referenced_by_its_name():
    assert substitute("$v3.address:26656", {"name": "v1"}, all_node_variables()) == "10.0.0.3:26656"


@pytest.mark.parametrize(("text", "near"), [("$adress", "$address"), ("$v1.adress", "$address")])
def test_unknown_variable_error_suggests_the_closest_name(text, near):
    with pytest.raises(UnknownVariable, match=r"unknown variable") as caught:
        substitute(text, all_node_variables()["v1"], all_node_variables())
    assert near in str(caught.value)


def test_list_variable_joins_one_entry_per_selected_node():
    group = Group(
        "validators",
        ("v1", "v2"),
        lists={"cluster": NodeList(of="nodes", each="$name=http://$address:2380")},
    )
    joined = expand_lists(
        group, all_node_variables(), lambda targets: ["v1", "v2", "v3"] if targets.of == ("nodes",) else []
    )
    assert joined == {"cluster": "v1=http://10.0.0.1:2380,v2=http://10.0.0.2:2380,v3=http://10.0.0.3:2380"}
