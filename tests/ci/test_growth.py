"""A slow job names the tests that have grown, and not those that a slow machine has stretched."""

import json
import re
from collections import Counter

import pytest

from tests.ci import growth


@pytest.mark.parametrize(("job_s", "named"), [(1500, []), (1501, [("30", "c.py"), ("9", "new.py")])])
def test_growth_is_measured_against_the_median_file(tmp_path, monkeypatch, capsys, job_s, named):
    monkeypatch.chdir(tmp_path)
    growth.BASELINE.parent.mkdir()
    growth.BASELINE.write_text(json.dumps({"a.py": 100, "b.py": 10, "c.py": 10, "gone.py": 50}))
    growth.record(tmp_path, Counter({"a.py::t": 200, "b.py::t": 20, "c.py::t[1]": 25}))
    growth.record(tmp_path, Counter({"c.py::t[2]": 25, "new.py::t": 9}))
    growth.report(tmp_path, job_s)
    assert re.findall(r"\+(\d+) s  (\S+)", capsys.readouterr().out) == named
    assert json.loads(growth.LATEST.read_text()) == {"a.py": 200, "b.py": 20, "c.py": 50, "new.py": 9}
