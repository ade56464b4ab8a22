"""Thousands of requests that start at once."""

import signal
import socket
import socketserver
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from nodes import Node, start_cluster, stop
from scenario import STRONG, Scenario

BURST = 3000
MAX_IN_FLIGHT = 64
FAILOVER_BURST = 12 * MAX_IN_FLIGHT  # most of it is still waiting when the node fails


def gather(method, calls):
    """Start all calls, each a pair of arguments and options. Count their errors by class, and successes as None."""
    if hasattr(type(method), "gather"):
        return Counter(method.gather(calls))
    with ThreadPoolExecutor(4 * MAX_IN_FLIGHT) as pool:
        errors = [future.exception() for future in [pool.submit(method, *args, **options) for args, options in calls]]
    return Counter(error and type(error).__name__ for error in errors)


class Relay(socketserver.ThreadingTCPServer):
    """Passes connections on to a node, and counts them and their requests. It calls `on_put` with each new count."""

    request_queue_size = 1024
    daemon_threads = True

    def __init__(self, node, on_put=lambda count: None):
        super().__init__(("127.0.0.1", 0), None)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.counts, self._lock, self._node, self._on_put = Counter(), threading.Lock(), node, on_put
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, address):
        self._count("connections")
        with suppress(OSError), socket.create_connection(self._node.address.removeprefix("http://").split(":")) as node:
            threading.Thread(target=self._copy, args=(node, client), daemon=True).start()
            self._copy(client, node)

    def _copy(self, source, target):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(OSError):
            while data := source.recv(1 << 16):
                if data.startswith(b"GET /healthz"):
                    self._count("health checks")
                if data.startswith(b"PUT /"):
                    self._on_put(self._count("puts"))
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)

    def _count(self, name):
        with self._lock:
            self.counts[name] += 1
            return self.counts[name]


class Bursts(Scenario):
    @classmethod
    def setUpClass(cls):
        cls.connect = staticmethod(cls.connector())

    def test_requests_share_a_health_check_and_few_connections(self):
        node = self.enterContext(Node("a"))
        self.client = self.connect(node.address)
        for size, limit, options in ((BURST, MAX_IN_FLIGHT, {}), (100, 2, {"max_in_flight": 2})):
            table, relay = self.new_table(storage="memory"), self.enterContext(Relay(node))
            put = self.connect(relay.address, probe_interval=600, **options).table(table.name).put
            self.assertEqual(gather(put, [((str(n), n), {}) for n in range(size)]), {None: size})
            self.assertEqual((table.count(), relay.counts["puts"], relay.counts["health checks"]), (size, size, 1))
            # fetch may open a connection before it has taken back another.
            self.assertLessEqual(relay.counts["connections"], 4 * limit)

    def test_each_write_with_an_idempotency_key_counts_once_if_a_node_dies(self):
        self.check_keyed_writes(signal.SIGKILL)

    def test_each_write_with_an_idempotency_key_counts_once_if_a_node_freezes(self):
        self.check_keyed_writes(signal.SIGSTOP)

    def test_only_the_writes_in_flight_are_in_doubt_if_a_node_dies(self):
        table = self.failing_table(signal.SIGKILL, ack="quorum")
        outcomes = gather(table.put, [((str(n), n), {}) for n in range(FAILOVER_BURST)])
        self.assertCountEqual(outcomes, [None, "OutcomeUnknownError"])
        self.assertLessEqual(outcomes["OutcomeUnknownError"], 2 * MAX_IN_FLIGHT)

    def test_waiting_requests_share_the_failure_of_a_health_check(self):
        node = self.enterContext(Node("a"))
        relay = self.enterContext(Relay(node))
        stop(node, signal.SIGSTOP)
        table = self.connect(relay.address, probe_interval=0.2, retry_timeout=0, max_in_flight=2).table("t")
        self.assertEqual(gather(table.put, [(("k", n), {}) for n in range(100)]), {"UnavailableError": 100})
        self.assertEqual(relay.counts["puts"], 0)
        self.assertLess(relay.counts["health checks"], 25)

    def check_keyed_writes(self, signal_number):
        table = self.failing_table(signal_number, **STRONG)
        calls = [((str(n), n), {"idempotency_key": n, "if_exists": False}) for n in range(FAILOVER_BURST)]
        self.assertEqual((gather(table.put, calls), table.count()), ({None: len(calls)}, len(calls)))

    def failing_table(self, signal_number, **options):
        """Return a table in a new cluster, whose first node fails after a third of a burst."""
        a, b, c = start_cluster(self.enterContext)
        self.connect(c.address, retry_timeout=60).table("t").create(**options)
        relay = self.enterContext(Relay(c, lambda count: count == FAILOVER_BURST // 3 and stop(c, signal_number)))
        self.addCleanup(lambda: self.assertGreaterEqual(relay.counts["puts"], FAILOVER_BURST // 3))
        return self.connect([relay.address, b.address, a.address], retry_timeout=60).table("t")
