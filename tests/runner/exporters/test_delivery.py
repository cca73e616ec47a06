"""A slow, unreachable or broken export target loses only its own events and delays nothing else."""

import threading

from runner.exporters.delivery import Delivery, finish_all
from runner.exporters.exporter import PermanentError, RetryableError


class Target:
    """An exporter whose behaviour ``on`` controls."""

    def __init__(self, on=lambda events: None):
        self.got, self.on, self.closed = [], on, False

    def send(self, events):
        self.on(events)
        self.got += events

    def close(self):
        self.closed = True


def numbered(count):
    return [{"event": "progress", "n": n} for n in range(count)]


def test_hanging_target_blocks_neither_the_producer_nor_other_targets():
    hangs = threading.Event()
    stuck, well = Target(lambda events: hangs.wait()), Target()
    slow, quick = Delivery("stuck", lambda: stuck, room=10), Delivery("well", lambda: well)
    for event in numbered(1000):  # would hang if put() blocked
        slow.put(event)
        quick.put(event)
    assert finish_all([quick], 30) == []
    assert finish_all([slow], 0.1) == ["1000 of 1000 events did not reach stuck: the export queue was full"]
    hangs.set()
    assert well.got == numbered(1000)
    assert well.closed


def test_events_dropped_by_a_full_queue_are_counted():
    entered, go_on = threading.Event(), threading.Event()

    def hold(events):
        entered.set()
        go_on.wait()

    delivery = Delivery("slow", lambda: Target(hold), room=10)
    delivery.put({"event": "progress"})
    entered.wait()
    for event in numbered(30):
        delivery.put(event)
    go_on.set()
    assert finish_all([delivery], 30) == ["20 of 31 events did not reach slow: the export queue was full"]


def test_target_receives_all_events_once_and_in_order_after_an_outage():
    responses = [RetryableError("busy", after_s=0), ConnectionRefusedError(111, "Connection refused"), None]

    def respond(events):
        if responses and (error := responses.pop(0)):
            raise error

    target = Target(respond)
    delivery = Delivery("back", lambda: target)
    for event in numbered(5):
        delivery.put(event)
    assert finish_all([delivery], 30) == []
    assert target.got == numbered(5)


def test_failure_to_open_a_target_is_reported_with_its_name_and_cause():
    def opened():
        raise PermissionError(13, "Permission denied")

    delivery = Delivery("textfile:/x.prom", opened)
    delivery.put({"event": "progress"})
    assert finish_all([delivery], 5) == ["1 of 1 events did not reach textfile:/x.prom: Permission denied"]


def test_permanent_errors_and_exporter_exceptions_are_not_retried():
    errors, pause = [PermanentError("no such field", count=1), KeyError("t")], threading.Event()

    def respond(events):
        if errors:
            raise errors.pop(0)

    target = Target(respond)
    delivery = Delivery("picky", lambda: target)
    delivery.put({"event": "progress"})
    while len(errors) > 1:
        pause.wait(0.01)
    delivery.put({"event": "progress"})
    while errors:
        pause.wait(0.01)
    delivery.put({"event": "progress", "n": 3})
    assert finish_all([delivery], 30) == ["2 of 3 events did not reach picky: KeyError: 't'"]
    assert target.got == [{"event": "progress", "n": 3}]


def test_exporter_is_called_again_after_the_delay_it_requested_even_if_no_event_arrives():
    class Asks(Target):
        calls = 0

        def send(self, events):
            self.calls += 1
            super().send(events)
            return 0.01

    target, pause = Asks(), threading.Event()
    delivery = Delivery("asks", lambda: target)
    delivery.put({"event": "progress"})
    while target.calls < 3:
        pause.wait(0.01)
    assert finish_all([delivery], 30) == []
    assert target.got == [{"event": "progress"}]


def test_final_flush_is_retried_and_its_failure_is_reported():
    class Keeps(Target):
        def __init__(self, *responses):
            super().__init__()
            self.answers = list(responses)

        def close(self):
            if self.answers:
                raise self.answers.pop(0)

    def left(*responses, within_s=30):
        delivery = Delivery("it", lambda: Keeps(*responses))
        delivery.put({"event": "progress"})
        return finish_all([delivery], within_s)

    assert left(RetryableError("busy")) == []
    assert left(PermanentError("no such channel", count=1)) == [
        "1 of 1 events did not reach it: no such channel"
    ]
    assert left(*[RetryableError("busy")] * 1000, within_s=1) == ["it did not receive the final update: busy"]


def test_shutdown_does_not_retry_before_the_delay_that_the_server_requested():
    requests, requested = [], threading.Event()

    def throttle(events):
        requests.append(events)
        requested.set()
        raise RetryableError("429", after_s=600)

    delivery = Delivery("it", lambda: Target(throttle))
    delivery.put({"event": "progress"})
    requested.wait()
    assert finish_all([delivery], 0.7) == ["1 of 1 events did not reach it: 429"]
    assert len(requests) == 1


def test_exporter_can_extend_the_shutdown_deadline_to_finish_a_retry():
    requested = threading.Event()

    def throttle_once(events):
        if not requested.is_set():
            requested.set()
            raise RetryableError("429", after_s=0.3)

    target = Target(throttle_once)
    target.min_drain_s = 60
    delivery = Delivery("pager", lambda: target)
    delivery.put({"event": "progress"})
    requested.wait()
    assert finish_all([delivery], 0) == []
