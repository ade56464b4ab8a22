"""Starts real nodes on free loopback ports. KVNODE names the binary."""

import os
import re
import subprocess
import tempfile
import time
from pathlib import Path


def command(*args, **options):
    return subprocess.check_output([os.environ["KVNODE"], *args], text=True, **options).strip()


class Node:
    """A running node, which leaving a `with` statement kills."""

    STARTED = r"HTTPS? on (\S+), routes.* on ([\d.:]+)"

    def __init__(self, name, *flags):
        self._directory = tempfile.TemporaryDirectory()
        self._name, self._flags = name, flags
        self._start()

    def restart(self) -> None:
        """Kill the node, and start it again with its data. It gets new addresses."""
        self.process.kill()
        self.process.wait()
        self._start()

    def _start(self) -> None:
        log, flags = Path(self._directory.name, "log"), self._flags
        args = ["start", "--name", self._name, "--http=127.0.0.1:0", "--data", log.with_name("data")]
        if "--follow" not in flags:
            args.append("--route=127.0.0.1:0")
        if "--follow" not in flags and "--join" not in flags:
            args.append("--ready-wait=10ms")
        with log.open("w") as output:
            self.process = subprocess.Popen([os.environ["KVNODE"], *args, *flags], stdout=output, stderr=output)
        while not (match := re.search(self.STARTED, log.read_text())):
            assert self.process.poll() is None, log.read_text()
            time.sleep(0.02)
        self.address, self.route = match.groups()

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.process.kill()
        self.process.wait()
        self._directory.cleanup()


class Device(Node):
    """A running device, which has no route."""

    STARTED = r"HTTPS? on (\S+), following()"

    def __init__(self, name, core, *flags):
        super().__init__(name, "--follow", core.address, *flags)


def stop(node, signal_number):
    node.process.send_signal(signal_number)
    os.waitid(os.P_PID, node.process.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)


def start_cluster(enter_context):
    first = enter_context(Node("a"))
    nodes = [first] + [enter_context(Node(name, "--join", first.route)) for name in "bc"]
    for node in reversed(nodes):
        command("cluster", "health", "--wait=1m", "--addr", node.address, stderr=subprocess.STDOUT)
    return nodes
