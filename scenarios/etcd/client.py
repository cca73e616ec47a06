"""Writes 'NAME N' to the key 'last' of the local etcd member every second, while PID MEMBER is running.

client.py NAME MEMBER
"""

import base64
import contextlib
import json
import os
import sys
import time
import urllib.request

URL = "http://127.0.0.1:2379/v3/kv/put"

name, member = sys.argv[1], int(sys.argv[2])
written = 0
while os.getppid() == member:
    time.sleep(1)
    written += 1
    key, value = (base64.b64encode(text.encode()).decode() for text in ("last", f"{name} {written}"))
    with contextlib.suppress(OSError):  # requests time out without a quorum
        urllib.request.urlopen(URL, json.dumps({"key": key, "value": value}).encode(), timeout=1).close()
