"""A workload client that writes keys to the local Redis server and reads them back, one request per line.

send KEY NUMBER WORD  →  KEY ok | KEY refused WHY | KEY unknown WHY
find KEY              →  KEY found VALUE | KEY missing | KEY unknown WHY
"""

import socket
import sys
from typing import Any

SERVER = ("127.0.0.1", 6379)


class Server:
    """A connection to the server that reconnects after a failure."""

    def __init__(self) -> None:
        self.lines: Any = None

    def ask(self, *words: str) -> str:
        """Return the reply, a bulk string as '=TEXT'. Raises OSError; ConnectionRefusedError if unsent."""
        if self.lines is None:
            sock = socket.create_connection(SERVER, timeout=1)
            self.lines = sock.makefile("rwb")
        request = [
            f"*{len(words)}",
            *(part for argument in words for part in (f"${len(argument)}", argument)),
            "",
        ]
        try:
            self.lines.write("\r\n".join(request).encode())
            self.lines.flush()
            response = self.lines.readline().decode().strip()
            if response.startswith("$") and response != "$-1":
                response = "=" + self.lines.read(int(response[1:]) + 2).decode().strip()
        except OSError:
            self.lines = None
            raise
        if not response:
            self.lines = None
            raise ConnectionResetError("the server closed the connection")
        return response


server = Server()
for line in sys.stdin:
    what, key, *rest = line.split()
    try:
        if what == "send":
            answer = server.ask("SET", key, rest[0])
            said = "ok" if answer == "+OK" else f"refused {answer[1:]}"
        else:
            answer = server.ask("GET", key)
            result = "found" if answer.startswith("=") else "unknown"  # an error, such as LOADING
            said = "missing" if answer == "$-1" else f"{result} {answer[1:]}"
    except ConnectionRefusedError:
        said = (
            "refused the server is not listening" if what == "send" else "unknown the server is not listening"
        )
    except OSError as error:
        said = f"unknown {error}"
    print(key, said, flush=True)
