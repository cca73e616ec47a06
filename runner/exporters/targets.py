"""Parses ``--export KIND:WHERE`` targets.

Each kind has a function that returns an exporter factory or raises BadTarget. Its docstring is the kind's
entry in the reference.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from pathlib import Path

from faults.plugins import PluginError
from faults.registry import Registry
from runner.exporters.alertmanager_silences import alertmanager
from runner.exporters.chat import mattermost, rocketchat, slack
from runner.exporters.elasticsearch import SECRETS, Elasticsearch
from runner.exporters.exporter import BadTarget, Exporter
from runner.exporters.http_client import parse_server_url
from runner.exporters.json_lines import JsonLines
from runner.exporters.otlp import otlp
from runner.exporters.pagerduty import pagerduty
from runner.exporters.prometheus import MetricsEndpoint, Textfile
from runner.exporters.pushgateway import pushgateway
from runner.exporters.webhooks import webhook
from runner.records import own_files

ExporterFactory = Callable[[], Exporter]
"""An exporter factory, which raises OSError if the target cannot currently be opened."""


def exporter_of(text: str) -> ExporterFactory:
    """Return the exporter factory for a target, without opening it. Raises BadTarget."""
    kind, _, where = text.partition(":")
    if kind not in KINDS:
        raise BadTarget(
            KINDS.problem(kind)
            or f"unknown exporter '{label(kind)}'; expected KIND:DESTINATION, "
            f"where KIND is one of {', '.join(KINDS)}"
        )
    try:
        return KINDS[kind](where)
    except BadTarget:
        raise
    except ValueError:  # its message may quote the address
        raise BadTarget("the address is not a valid URL: check its host and its port (1 to 65535)") from None


def label(text: str) -> str:
    """Name an invalid target in a message. Its address is left out, because it may contain a credential."""
    kind = re.split(r"\W", text)[0]
    # These kinds take a port or a path, which is safe to show unless it looks like a URL.
    return text if kind in ("prometheus", "textfile", "ecs") and "//" not in text else kind


def _metrics_endpoint(where: str) -> ExporterFactory:
    """Serve metrics for Prometheus while the command runs: ``prometheus:[ADDRESS:]PORT``.

    The endpoint is ``http://127.0.0.1:PORT/metrics``. Set ``ADDRESS`` to allow scrapes from other machines.
    There is no authentication.
    """
    match = re.fullmatch(r"(?:\[(?P<six>[0-9A-Fa-f:.]+)\]:|(?P<host>[^:\[\]/]+):)?(?P<port>\d{1,5})", where)
    if not match or not 0 < int(match["port"]) < 65536:
        raise BadTarget("expected a port or ADDRESS:PORT to listen on, such as prometheus:0.0.0.0:9469")
    host, port = match["six"] or match["host"] or "127.0.0.1", int(match["port"])
    return lambda: MetricsEndpoint(host, port)


def _textfile(where: str) -> ExporterFactory:
    """Write metrics for node_exporter's textfile collector: ``textfile:FILE.prom``.

    The file remains after the command exits, and includes the verdict.
    """
    if not where.endswith(".prom"):
        raise BadTarget("expected a file FILE.prom: node_exporter ignores other extensions")
    file = _own_file(where, "metrics")
    return lambda: Textfile(file)


def _lines(where: str) -> ExporterFactory:
    """Append events to a file in the Elastic Common Schema: ``ecs:FILE``, or ``ecs:-`` for standard output.

    Each line is a JSON document. The events are those of the journal except measurements, plus
    ``fault-began``, ``fault-ended``, ``fault-done`` (an instantaneous fault, such as a restart) and
    ``verdict``. Commands that run several trials add ``exit`` (a trial's process exited), ``waiting``,
    ``gate`` (the decision) and ``stopped`` (why ``watch`` stopped).

    ``event.action`` is the event's name, and ``message`` a summary. The ``seatrial`` object has the
    searchable fields ``run``, ``scenario``, ``seed``, ``fault``, ``trial``, ``kind``, ``nodes`` and
    ``verdict``. ``seatrial.data`` is the original event, stored but not indexed.
    """
    if not where:
        raise BadTarget("expected a file, or - for standard output")
    file = None if where == "-" else _own_file(where, "events")
    return lambda: JsonLines(file)


def _own_file(where: str, kind: own_files.Kind) -> Path:
    file = Path(os.path.expanduser(where))
    try:
        own_files.require_own(file, kind)
    except own_files.ForeignFileError as error:
        raise BadTarget(f"{file}: {error.strerror}") from None
    except OSError:  # a log that cannot be read may still be written
        pass
    return file


def _elasticsearch(where: str) -> ExporterFactory:
    """Send the events of ``ecs`` to Elasticsearch or OpenSearch: ``elasticsearch:URL[/STREAM]``.

    The default data stream is ``logs-seatrial.trial-default``. To authenticate, set
    ``SEATRIAL_ELASTICSEARCH_API_KEY`` or ``SEATRIAL_ELASTICSEARCH_LOGIN``. Retries create no duplicates.
    Seatrial installs an index template for the stream, unless one of that name exists. If its user lacks that
    permission, ask an administrator to create the template.

    To find the faults on one node, search for ``event.action: fault-* and seatrial.nodes: "v3"``. Tested with
    OpenSearch 3.5 without the security plugin; Elasticsearch and authentication only with a mock server.
    """
    expected = "expected a URL: elasticsearch:https://HOST:9200, optionally followed by /DATA-STREAM"
    url = parse_server_url(where, expected, SECRETS)
    base_path, _, stream = url.path.rstrip("/").rpartition("/")
    if not re.fullmatch(r"[a-z0-9][a-z0-9._-]*|", stream):
        raise BadTarget(
            f"invalid data stream name '{stream}': use lowercase letters, digits, '.', '_' and '-'"
        )
    return lambda: Elasticsearch(f"{url.scheme}://{url.netloc}{base_path}", stream or STREAM)


def _plugin_parser(name: str, parser: object) -> Callable[[str], ExporterFactory]:
    """Check that a plug-in's exporter is a function that can parse a destination, and return it.

    The plug-in registry calls this with the exporter's ``name``, which is not needed here. Raises
    PluginError.
    """
    if not callable(parser):
        raise PluginError("it must be a function that takes the destination and returns an exporter factory")
    return parser


STREAM = "logs-seatrial.trial-default"
BUILTIN: dict[str, Callable[[str], ExporterFactory]] = {
    "prometheus": _metrics_endpoint,
    "textfile": _textfile,
    "pushgateway": pushgateway,
    "ecs": _lines,
    "elasticsearch": _elasticsearch,
    "otlp": otlp,
    "webhook": webhook,
    "slack": slack,
    "mattermost": mattermost,
    "rocketchat": rocketchat,
    "pagerduty": pagerduty,
    "alertmanager": alertmanager,
}
KINDS = Registry("exporter", BUILTIN, _plugin_parser)
