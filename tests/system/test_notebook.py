"""The documented notebook runs in a Jupyter kernel, and its times are those of the nodes' own logs."""

import math
import shutil
from collections import defaultdict
from datetime import datetime
from statistics import median, median_high
from xml.etree import ElementTree

import networkx as nx
import pytest

import seatrial
from tests.system.conftest import ROOT

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(400)]

TOLERANCE_MS = 5


def logged_delays_ms(run):
    """Return message → node → delay since the first line, from the log files alone."""
    times = defaultdict(dict)
    for log in (run.folder / "logs").glob("n*.log"):
        for line in log.read_text().splitlines():
            stamp, _, message = line.split()
            times[message][log.stem] = 1000 * datetime.fromisoformat(stamp).timestamp()
    return {message: {n: t - min(at.values()) for n, t in at.items()} for message, at in times.items()}


def check_against_logs(run):
    """Compare each delivery with the logs; return the logs' delivery and time to 90% during the loss."""
    logged, rows = logged_delays_ms(run), run.deliveries()
    rows = rows[rows.phase == "during"]
    for row in rows.itertuples():
        assert row.delivered == (row.node in logged[row.message]), row
        if row.delivered and row.timestamped:
            assert row.delay_ms == pytest.approx(logged[row.message][row.node], abs=TOLERANCE_MS), row
    # A node that is descheduled between its timestamp and its write is timed by the write.
    assert rows.timestamped.mean() > 0.9
    delays = [sorted(logged[message].values()) for message in rows.message.unique()]
    assert len(delays) > 10  # about 60, but fewer on a busy host
    ninth_of_ten = median_high(each[8] if len(each) > 8 else math.inf for each in delays)
    return 100 * sum(map(len, delays)) / (10 * len(delays)), ninth_of_ten


def test_the_packet_loss_notebook_runs_and_its_results_match_the_node_logs(tmp_path, monkeypatch):
    import nbformat
    from nbclient import NotebookClient

    folder = shutil.copytree(ROOT / "docs/study", tmp_path / "study", ignore=shutil.ignore_patterns("runs"))
    for name in ("IPYTHONDIR", "JUPYTER_DATA_DIR", "JUPYTER_RUNTIME_DIR"):
        monkeypatch.setenv(name, str(tmp_path / name))  # a kernel of the user's may be another Python
    notebook = nbformat.read(folder / "packet-loss.ipynb", as_version=4)
    NotebookClient(notebook, timeout=380, resources={"metadata": {"path": folder}}).execute()

    shown = [out.get("data", {}) for cell in notebook.cells for out in cell.get("outputs", ())]
    (svg,) = (data["image/svg+xml"] for data in shown if "image/svg+xml" in data)
    texts = {e.text for e in ElementTree.fromstring(svg).iter()}
    assert {"delivery during faults (%)", "loss (%)", "0", "30", "60"} <= texts
    assert svg == (folder / "packet-loss.svg").read_text()

    sweep = seatrial.open_sweep(folder / "runs")
    runs, expected = {run.result.run: run for run in sweep.runs}, defaultdict(list)
    graph = nx.relabel_nodes(nx.read_graphml(folder / "small-world.graphml"), lambda v: f"n{int(v) + 1}")
    for trial in sweep.trials().query("verdict != 'inconclusive'").itertuples():
        assert nx.utils.edges_equal(
            nx.read_edgelist(runs[trial.run].folder / "topology.txt").edges, graph.edges
        )
        expected[trial.loss_percent].append(check_against_logs(runs[trial.run]))
    table = sweep.table("delivery", "propagation").set_index(["loss_percent", "quantity"])["median"]
    assert sorted(expected) == [0, 30, 60]
    for loss, trials in expected.items():
        delivery, propagation = map(median, zip(*trials, strict=True))
        assert table[loss, "delivery"] == pytest.approx(delivery)
        assert table[loss, "propagation"] == pytest.approx(propagation, abs=TOLERANCE_MS)
    assert table[0, "delivery"] == 100 > table[60, "delivery"]
