"""The activity server, which runs Chaos Toolkit activities in separate processes during a run.

Start it with ``python -m runner.chaostoolkit.activities``. It reads requests from stdin and writes responses
to stdout as JSON lines. Activity output and logs go to stderr.

``{"do": "open", "id", "title", "configuration", "secrets", "controls", "folder"}`` must come first. It loads
configuration and secrets as Chaos Toolkit does; other requests are queued meanwhile. ``folder`` becomes the
working directory and is added to the import path. The response is ``{"id", "problem", "about"}``. ``problem``
is empty on success; otherwise ``about`` may name a control, a configuration key or all activities (``*``).

``{"do": "check", "id", "activity"}`` validates an activity without running it: it imports modules, resolves
functions and programs, and checks arguments against signatures. The response is ``{"id", "problem"}``.

``{"do": "run", "id", "activity", "within_s", "keep"}`` runs an activity, concurrently with others. The
response is ``{"id", "status", "output", "why", "met", "from", "to"}``. ``status`` is succeeded, failed or
timeout. ``output`` is JSON, or a truncated string if it exceeds 4000 characters. ``met`` is the tolerance
result, or null if the tolerance is absent or could not be evaluated. Times use the machine's monotonic clock.

``{"do": "end", "id"}`` cancels all running activities, which respond with status ``unfinished``.

The server imports only ``redaction`` from the rest of Seatrial, and chaoslib only on ``open``. Each request
runs in its own process (see ``process_guard``). That process and its descendants are killed at the deadline,
or when the server or its parent exits. Background processes of a successful action survive until the server
exits, or indefinitely with ``keep`` (rollbacks); those of a probe are killed immediately. Secret values are
replaced with ``***`` in all output. The server itself never imports third-party activity modules, but polled
probes may use a fork that has preloaded them (see ``fork_server``).
"""
