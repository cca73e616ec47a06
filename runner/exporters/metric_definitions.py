"""The exported metrics: their types, labels and help texts. The reference is generated from this table."""

from __future__ import annotations

from typing import Literal, NamedTuple


class Definition(NamedTuple):
    """A metric's type, its help text, and its labels other than the ``run`` of concurrent trials."""

    kind: Literal["gauge", "counter"]
    about: str
    labels: tuple[str, ...] = ()


METRICS = {
    "seatrial_run_info": Definition(
        "gauge", "Always 1; the labels identify the run.", ("scenario", "run", "seed", "version")
    ),
    "seatrial_run_start_timestamp_seconds": Definition("gauge", "Unix time at which the run started."),
    "seatrial_run_end_timestamp_seconds": Definition(
        "gauge", "Unix time at which the run ended; absent until then."
    ),
    "seatrial_fault_in_force": Definition(
        "gauge",
        "1 while the agents apply the fault, otherwise 0. Only the verdict verifies its effect.",
        ("fault", "kind"),
    ),
    "seatrial_fault_nodes": Definition(
        "gauge", "Number of nodes that the fault currently affects, by group.", ("fault", "group")
    ),
    "seatrial_fault_begun_total": Definition(
        "counter",
        "Number of fault activations, including instantaneous ones and those shorter than a scrape interval.",
        ("fault", "kind"),
    ),
    "seatrial_load_sent_total": Definition("counter", "Number of requests sent by the workload.", ("load",)),
    "seatrial_load_answers_total": Definition(
        "counter",
        "Number of workload requests, by outcome: acknowledged, refused or unknown.",
        ("load", "outcome"),
    ),
    "seatrial_left_behind": Definition(
        "gauge", "Number of fault changes that could not be undone at the end of the run."
    ),
    "seatrial_verdict": Definition(
        "gauge",
        "The scenario's last verdict: 1 for the verdict reached, 0 for the others.",
        ("scenario", "verdict"),
    ),
    "seatrial_exit_code": Definition("gauge", "The exit code of the last judged run."),
    "seatrial_expectation_answers": Definition(
        "gauge",
        "Results of the expectation in the scenario's last verdict: held, violated or unknown.",
        ("scenario", "expectation", "answer"),
    ),
    "seatrial_recovery_seconds": Definition(
        "gauge",
        "Longest recovery time of the expectation in the scenario's last verdict.",
        ("scenario", "expectation"),
    ),
    "seatrial_fault_evidence": Definition(
        "gauge",
        "Measurements in the scenario's last verdict, by whether they confirm the fault: yes, no or unknown.",
        ("scenario", "fault", "agrees"),
    ),
    "seatrial_load_latency_seconds": Definition(
        "gauge",
        "Latency of acknowledged requests in the scenario's last verdict, before, during and after faults.",
        ("scenario", "load", "phase", "percentile"),
    ),
    "seatrial_load_lost": Definition(
        "gauge",
        "Acknowledged requests lost in the scenario's last verdict; absent if unknown.",
        ("scenario", "load"),
    ),
    "seatrial_verdicts_total": Definition(
        "counter", "Number of finished trials, by scenario and verdict.", ("scenario", "verdict")
    ),
    "seatrial_gate_answer": Definition(
        "gauge",
        "1 for the finished gate's decision (launch, do not launch or cannot tell), 0 for the others.",
        ("gate", "answer"),
    ),
    "seatrial_waiting": Definition(
        "gauge",
        "1 while watch waits between trials: for a pause, quiet hours or an unhealthy network.",
        ("why",),
    ),
    "seatrial_next_trial_timestamp_seconds": Definition(
        "gauge", "Unix time at which the next trial starts; absent during a trial."
    ),
}
