"""The union of all events, which mypy narrows by ``event["event"]``."""

from collections.abc import Mapping
from typing import Any, cast

from runner.records.events import evidence, nodes, observations, run, workloads

JournalEvent = (
    run.RunEvent
    | run.ProgramsEvent
    | run.ProgressEvent
    | run.SteadyEvent
    | run.AnewEvent
    | run.CheckEvent
    | run.StepEvent
    | run.ModelEvent
    | run.TriggerEvent
    | run.ActivityEvent
    | run.ProbeEvent
    | run.HealEvent
    | run.HealedEvent
    | run.EndEvent
    | run.KeptEvent
    | nodes.StartedEvent
    | nodes.ExitedEvent
    | nodes.CrashedEvent
    | nodes.AmbiguousEvent
    | nodes.ContainerEvent
    | nodes.ContainerGapEvent
    | nodes.DownEvent
    | nodes.PausedEvent
    | nodes.ResumedEvent
    | nodes.ReplaceEvent
    | nodes.WipedEvent
    | nodes.StorageEvent
    | nodes.ReadyEvent
    | nodes.PlaceEvent
    | nodes.WatchedEvent
    | nodes.ClocksEvent
    | nodes.LinkEvent
    | nodes.LostEvent
    | nodes.LeaseEvent
    | nodes.ProblemEvent
    | observations.SampleEvent
    | observations.MissedEvent
    | observations.AuditEvent
    | observations.LogEvent
    | observations.LogReadEvent
    | observations.LogGapEvent
    | observations.UnreadEvent
    | evidence.BeatEvent
    | evidence.PortBeatEvent
    | evidence.BlindEvent
    | evidence.HostStallEvent
    | evidence.SweepEvent
    | evidence.StreamsEvent
    | evidence.NatCheckEvent
    | evidence.ProcessesEvent
    | evidence.ClockEvent
    | evidence.ClockCheckEvent
    | evidence.LinksCheckEvent
    | evidence.UsageCheckEvent
    | evidence.DnsCheckEvent
    | evidence.DnsDroppedEvent
    | evidence.TrafficEvent
    | evidence.PostponedEvent
    | evidence.ResetEvent
    | evidence.ResetCheckEvent
    | evidence.LapsedEvent
    | workloads.WorkloadEvent
    | workloads.LoadEvent
    | workloads.LoadControlEvent
    | workloads.FoundEvent
    | workloads.ReadEvent
    | workloads.SoughtEvent
)


def typed(record: Mapping[str, Any]) -> JournalEvent:
    """Treat a decoded line as an event. Nothing is validated, so that judging stays fast."""
    return cast("JournalEvent", record)
