"""The contract's gas against a recording of go-ethereum 1.17.12, as one development node under Amsterdam."""

import json
import re

import pytest

from faults.agent.workload.evm.contract import STATUS, UNSUPPORTED, UNTESTED
from faults.agent.workload.evm.operations import REVERTING, SUITES, Operation
from runner.workload.executions import Executions, Series
from tests.recorded import store


@pytest.fixture(scope="module")
def executions():
    recorded = Executions()
    for line in store.files_of("recorded/runs::geth-amsterdam", 0)["journal.jsonl"].splitlines():
        if (event := json.loads(line))["event"] == "executed":
            recorded.record(event)
    return recorded


@pytest.mark.parametrize("suite", SUITES)
def test_every_operation_ran_and_has_the_gas_that_it_needed(executions, suite):
    receipts = executions.variants[Series(suite, is_receipt=True)].values()
    assert {one[STATUS] for one in receipts} == {"0" if suite == REVERTING else "1"}
    for name, text in (item for one in receipts for item in one.items()):
        assert UNTESTED not in text, name
        assert UNSUPPORTED not in text, name
        if (operation := SUITES[suite].operations.get(name)) and (used := re.search(r"for (\d+) gas", text)):
            operation = Operation(operation) if isinstance(operation, str) else operation
            assert int(used[1]) < operation.allowance, name
