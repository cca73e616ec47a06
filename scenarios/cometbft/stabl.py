"""The quantity of stabl.yaml."""

import math

import numpy as np

import seatrial


def sensitivity_s(run: seatrial.Run, control: seatrial.Run) -> float:
    """Return the area between the latency distributions of the requests of the 28 s from the fault on."""
    latencies = [
        one.requests().query("6 <= time_s < 34").latency_ms.fillna(math.inf) / 1000 for one in (run, control)
    ]
    # The area between two distribution functions is the mean distance of their quantiles.
    shares = np.linspace(0, 1, 10_001)
    faulty, healthy = (np.quantile(one, shares, method="inverted_cdf") for one in latencies)
    return float(np.abs(faulty - healthy).mean())
