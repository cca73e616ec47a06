"""Node, network and workload state, rebuilt from journal events.

This is step 1 of judging. ``index`` sorts a whole journal by kind of event, and ``history`` replays events
one at a time into the snapshots and the memory of ``runner.evidence.observed``. ``node_timeline`` gives each
node its states. A stored run and a live run use the same code, and nothing here does I/O.
"""
