"""Builders for summaries of trials."""

from statistics import median


def group(values=None, each=(1.0, 2.0, 3.0), *, name="after split", within=15.0, violated=None, **more):
    """Build a trial group from recovery times; None means no recovery."""
    ordered = sorted(each, key=lambda s: float("inf") if s is None else s)
    never = sum(s is None for s in each)
    lost = never if violated is None else violated
    middle = None if never * 2 > len(each) else median(s for s in ordered if s is not None)
    recovery = {
        "trials": len(each), "median_s": middle,
        "low_s": ordered[0], "high_s": ordered[-1], "confidence": 0.75 * (len(each) > 1),
        "never": never, "within_s": within,
        "each_s": list(each),
    }  # fmt: skip
    estimate = {key.removesuffix("_s"): value for key, value in recovery.items()}
    estimate |= {"quantity": "recovery", "of": name, "phase": "", "censored": never, "limit": within}
    estimate |= {"statistic": "median", "estimate": middle, "over": within if middle is None else None}
    return {
        "scenario": "split", "values": values or {}, "undisturbed": False, "trials": len(each),
        "held": len(each) - lost, "violated": lost, "inconclusive": 0, "holds": {"low": 0.4, "high": 1.0},
        "sampled_s": 0.5, "recoveries": {name: recovery}, "quantities": [estimate], **more,
    }  # fmt: skip


def trial(values=None, expectations=(), **more):
    """Build one trial."""
    return {
        "run": "run-1", "folder": "runs/run-1", "scenario": "split", "sha256": "ab12", "values": values or {},
        "undisturbed": False, "seed": 7, "verdict": "held", "reasons": ["all held"], "started": None,
        "took_s": 20.5, "sampled_s": 0.5, "seatrial": "0.1.0", "programs": None, "machine": None,
        "expectations": list(expectations), **more,
    }  # fmt: skip


def expectation(name, phase, verdict, recovery_s=None, within_s=None, reason="so it was"):
    """Build one expectation's result."""
    return {
        "name": name, "phase": phase, "verdict": verdict, "recovery_s": recovery_s, "within_s": within_s,
        "reason": reason,
    }  # fmt: skip
