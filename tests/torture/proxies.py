"""Lets the clients for C, Python and Node append through nginx and HAProxy while members are
killed. A proxy then answers in place of the member, which may have written the append. The log must
agree with every outcome that a client has reported.
"""

import collections
import os
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from common import SLOW, check, check_alive, equal, harness, sound, spawn, timed, wait
from client_driver import Driver
from debian_programs import command

LANGUAGES = ("c", "python", "node")
WINDOW = 64
PATIENT_MS, IMPATIENT_MS = 30000, 700  # the second timeout also ends during a failure


def nginx(t, port, nodes, page_bytes=0):
    """Returns the command. A large page never arrives in one read with the end of its stream."""
    with open(os.path.join(t.dir, "page"), "w", encoding="ascii") as page:
        page.write("<html>".ljust(page_bytes))
    own_page = f'error_page 502 504 /page; location = /page {{ root "{t.dir}"; }}'
    paths = (f"{kind}_temp_path {kind};"
             for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    with open(os.path.join(t.dir, "nginx.conf"), "w", encoding="utf-8") as conf:
        conf.write(f"""
            daemon off; master_process off; pid nginx.pid; error_log stderr; events {{}}
            http {{
                access_log off; client_max_body_size 0; {" ".join(paths)}
                upstream members {{ {" ".join(f"server {n.address} max_fails=0;" for n in nodes)} }}
                server {{
                    listen 127.0.0.1:{port} http2; {own_page if page_bytes else ""}
                    location / {{ grpc_pass grpc://members; }}
                }}
            }}""")
    return [*command("nginx"), "-e", "stderr", "-p", t.dir, "-c", conf.name]


def haproxy(t, port, nodes):
    """Returns the command."""
    with open(os.path.join(t.dir, "haproxy.conf"), "w", encoding="utf-8") as conf:
        print("global", "maxconn 200", "defaults", "mode http", "timeout connect 2s",
              "timeout client 60s", "timeout server 60s", "retries 3", "option redispatch 1",
              "listen members", f"bind 127.0.0.1:{port} proto h2", "balance roundrobin",
              *(f"server m{n.id} {n.address} proto h2" for n in nodes), sep="\n", file=conf)
    return [*command("haproxy"), "-db", "-f", conf.name]


def start_proxy(t, proxy, nodes, **options):
    """Returns the address of the proxy, once it listens."""
    port = harness.free_port()
    with open(os.path.join(t.dir, "proxy.log"), "wb") as log:
        t.children.append(spawn(proxy(t, port, nodes, **options), stdout=log, stderr=log))
    wait(lambda: socket.create_connection(("127.0.0.1", port)).close() or True, 10, "the proxy")
    return f"127.0.0.1:{port}"


class Writer:
    """One client, whose appends each have a key of their own."""

    def __init__(self, t, language, address, is_named, timeout_ms):
        self.name = f"{language}-{'named' if is_named else 'anonymous'}-{timeout_ms}"
        self.rng = random.Random(t.rng.getrandbits(48))
        session = {"session": self.name} if is_named else {}
        self.driver = Driver(t, language, address, fixed=1, window=WINDOW,
                             timeout_ms=int(timeout_ms * SLOW), **session)
        t.children.append(self.driver.process)
        self.n_submitted, self.in_flight = 0, []
        self.reported = {}  # since the last check; for each key: its seq, or its outcome

    def submit(self):
        """Begins some appends."""
        for _ in range(self.rng.choice((1, 8, WINDOW))):
            self.n_submitted += 1
            self.in_flight.append(f"{self.name}/{self.n_submitted}")
            value = b"v" * self.rng.choice((1, 100, 1000))
            self.driver.send("submit", ("put", self.in_flight[-1].encode(), value))

    def collect(self):
        """Waits for their results. Returns true if the last one was acknowledged."""
        for _ in self.in_flight:
            equal(self.driver.receive()[1], ("ok",), f"a submission of {self.name}")
        results = self.driver.results()
        equal(len(results), len(self.in_flight), f"results of {self.name}")
        for key, result in zip(self.in_flight, results):
            self.reported[key] = result[0] if len(result) == 2 else result[1]
        self.in_flight = []
        return len(results[-1]) == 2

    def append(self):
        self.submit()
        return self.collect()

    def append_until(self, stop):
        while not stop.wait(0.02):
            self.append()


class Run:
    def __init__(self, t, proxy, **options):
        self.t, self.cluster = t, t.cluster(3)
        address = start_proxy(t, proxy, self.cluster.nodes, **options)
        self.writers = [
            Writer(t, language, address, is_named, timeout_ms) for language in LANGUAGES
            for is_named, timeout_ms in ((False, PATIENT_MS), (True, PATIENT_MS),
                                         (t.rng.random() < 0.5, IMPATIENT_MS))]
        self.threads = ThreadPoolExecutor(len(self.writers))
        self.counts = collections.Counter()
        self.logged, self.denied, self.next_seq = {}, set(), 1
        t.tallies.append(lambda: self.counts)

    def kill(self, nodes):
        check_alive(nodes)
        for node in nodes:
            node.kill()
            self.counts["kills"] += 1

    def kill_under_load(self):
        """Kills members while all clients append."""
        stop = threading.Event()
        loads = [self.threads.submit(writer.append_until, stop) for writer in self.writers]
        try:
            for nodes in ([self.cluster.leader()],
                          self.t.rng.sample(self.cluster.nodes, self.t.rng.randint(1, 3))):
                time.sleep(self.t.rng.uniform(0.1, 0.6))
                self.kill(nodes)
                time.sleep(self.t.rng.uniform(0, 0.5))
                for node in nodes:
                    node.start()
                self.cluster.leader()
        finally:
            stop.set()
        for load in loads:
            load.result()

    def kill_before_the_first_reply(self):
        """Kills a leader that has written the first appends of new streams. Only then can a proxy
        still answer with a page. The appends are committed after its restart."""
        self.kill(self.cluster.nodes)  # ends all streams
        leader = self.cluster.start().ready()
        first, second = self.cluster.others(leader)
        self.kill([first, second])
        for writer in self.writers:
            writer.submit()
        time.sleep(self.t.rng.uniform(0.1, 0.25))
        self.kill([leader])
        leader.start()
        first.start()
        self.cluster.leader()
        second.start()
        for writer in self.writers:
            writer.collect()

    def recover(self):
        """Checks that every client has an append acknowledged again."""
        self.cluster.leader()
        list(self.threads.map(lambda w: wait(w.append, 20, f"{w.name} appends"), self.writers))

    def check_log(self):
        """Compares the new records and the new results with all earlier ones."""
        self.cluster.append("", "end", call_ms=30000)
        for record in self.cluster.read("--from", str(self.next_seq)):
            key, self.next_seq = record["key"], record["seq"] + 1
            self.counts["doubled"] += key in self.logged
            sound(key not in self.logged, f"{key} is at {self.logged.get(key)} and {record['seq']}")
            if key:
                self.logged[key] = record["seq"]
        for writer in self.writers:
            for key, result in writer.reported.items():
                if isinstance(result, int):
                    self.counts["lost"] += key not in self.logged
                    sound(self.logged.get(key) == result,
                          f"{key} was acknowledged at {result}, and is at {self.logged.get(key)}")
                elif result == "not-applied":
                    self.denied.add(key)
                self.counts["acknowledged" if isinstance(result, int) else result] += 1
            writer.reported.clear()
        wrong = sorted(key for key in self.denied if key in self.logged)
        sound(not wrong, f"reported as not applied, and in the log: {wrong[:5]}")


def outcomes_agree_with_the_log(t, proxy, **options):
    run = Run(t, proxy, **options)
    run.recover()
    while not run.counts["kills"] or t.time_left() > 0:
        for fault in (run.kill_before_the_first_reply, run.kill_under_load):
            fault()
            run.recover()
            run.check_log()
    for writer in run.writers:
        writer.driver.close()
    check(run.counts["acknowledged"] > 2 * WINDOW, f"few appends succeeded: {dict(run.counts)}")
    print(", ".join(f"{n} {what}" for what, n in sorted(run.counts.items()) if n))


TESTS = {
    "nginx": timed(outcomes_agree_with_the_log, proxy=nginx, short_s=12),
    "nginx_with_a_large_page": timed(outcomes_agree_with_the_log, proxy=nginx, page_bytes=40000,
                                     short_s=12),
    "haproxy": timed(outcomes_agree_with_the_log, proxy=haproxy, short_s=12),
}
