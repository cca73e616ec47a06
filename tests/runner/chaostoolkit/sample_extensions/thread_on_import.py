"""Starts a thread when it is imported, and needs it."""

import queue
import threading

asked = queue.Queue()


def serve():
    while True:
        asked.get().put("done by a thread")


threading.Thread(target=serve, daemon=True).start()


def ask():
    answer = queue.Queue()
    asked.put(answer)
    return answer.get()
