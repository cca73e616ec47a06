"""An extension that depends on a thread that it starts on import."""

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
