"""A real, local-only OpenSearch server."""

import json
import os
import subprocess
import urllib.error
import urllib.request
from contextlib import contextmanager

from tests.builders.alertmanager import free_port
from tests.networks import program_installer

SETTINGS = """
network.host: 127.0.0.1
http.port: {http}
transport.port: {transport}
discovery.type: single-node
path.data: {folder}/data
path.logs: {folder}/logs
cluster.routing.allocation.disk.threshold_enabled: false
"""
OPTIONS = """
-Xms512m
-Xmx512m
-XX:+UseSerialGC
-Djava.io.tmpdir={folder}
-javaagent:agent/opensearch-agent.jar
"""


class OpenSearch:
    """The address of an OpenSearch server, and a client for it."""

    def __init__(self, port):
        self.url = f"http://127.0.0.1:{port}"

    def ask(self, method, path, body=None):
        """Call the API and return the response."""
        data = None if body is None else json.dumps(body).encode()
        request = urllib.request.Request(
            self.url + path, data, {"Content-Type": "application/json"}, method=method
        )
        with urllib.request.urlopen(request) as response:
            return json.load(response)

    def found(self, stream, query="*"):
        """The documents that a search finds, in their order."""
        self.ask("POST", f"/{stream}/_refresh")
        search = {"size": 1000, "query": {"query_string": {"query": query}}}
        hits = self.ask("POST", f"/{stream}/_search", search)["hits"]["hits"]
        return sorted((hit["_source"] for hit in hits), key=lambda d: d["event"]["sequence"])


@contextmanager
def opensearch(folder):
    """Starts one, and does not wait for it."""
    program = program_installer.find("opensearch").resolve()
    home = program.parents[1]
    settings = folder / "config"
    for directory in (home / "plugins", settings, folder / "data", folder / "logs"):
        directory.mkdir(exist_ok=True)
    server = OpenSearch(free_port())
    http = server.url.rpartition(":")[2]
    (settings / "opensearch.yml").write_text(SETTINGS.format(folder=folder, http=http, transport=free_port()))
    (settings / "jvm.options").write_text(OPTIONS.format(folder=folder))
    for name in ("log4j2.properties", "fips_java.security"):
        (settings / name).write_bytes((home / "config" / name).read_bytes())
    environment = {
        **os.environ,
        "OPENSEARCH_PATH_CONF": str(settings),
        "OPENSEARCH_JAVA_HOME": str(home.parents[1] / "lib/jvm"),
        "OPENSEARCH_TMPDIR": str(folder),
    }
    # OpenSearch refuses to run as root. Under another UID in a user namespace, it still owns root's files.
    as_non_root = ["unshare", "--user", "--map-user=1000"] if os.geteuid() == 0 else []
    with (
        (folder / "out").open("w") as out,
        subprocess.Popen([*as_non_root, str(program)], env=environment, stdout=out, stderr=out) as process,
    ):
        try:
            yield server
        finally:
            process.terminate()
