"""Tests /status.json, /leader, the health sentence and `replog top`."""

import concurrent.futures
import contextlib
import json
import os
import pty
import select
import shutil
import signal
import socket
import subprocess
import termios
import time

from certificates import Certificates
from harness import Appender, check, equal, needs, paused, spawn, wait
from http_port import fetch, metric
from operations import change, health, join, stopped_store, waits_at
from proxy import Proxy
from small_disks import fill, healthy_disk, small_cluster

HEALTHY = "Healthy: 3 of 3 members, can lose 1"


def document(node):
    code, body = health(node, "/status.json")
    return json.loads(body) if code == 200 else None


def shows(node, sentence):
    def look():
        got = document(node)
        return got if got and sentence in got["health"]["sentence"] else None
    return wait(look, 20, f"member {node.id} shows '{sentence}'")


def test_every_member_shows_the_whole_cluster(t):
    healthy_disk(t)
    c = t.cluster(3, http=True, start=False)
    c[1].start()
    equal(shows(c[1], "No cluster yet")["cluster_id"], None, "the id")
    c[2].start()
    c[3].start()
    c.ready()
    for node in c.nodes:
        got = shows(node, HEALTHY)
        equal({e["member"] for e in got["events"]}, {1, 2, 3}, "members with events")
        check(all(sum(m["sync_buckets"]) for m in got["members"]), f"all have synced: {got}")
    wait(lambda: [n for n in c.nodes if health(n, "/leader")[0] == 200] == [c.leader()], 10,
         "only the leader answers /leader")
    wait(lambda: t.run(t.replog, "-e", c.endpoints, "status").out.decode().startswith(HEALTHY), 10,
         "replog status prints the sentence first")
    c[3].kill()
    got = shows(c[1], "Member 3 is away: 2 of 3 members, can lose 0")
    equal(got["members"][2]["disk"], None, "the disk of an absent member")
    c.nodes.remove(c[3])
    join(c, t.node(3, "new"))
    change(c, "replace", "3")
    wait(lambda: c.status(at=c[3])["health"]["sentence"] == HEALTHY, 20, "the replacement counts")
    c[2].kill()
    c[3].kill()
    shows(c[1], "No leader, members 2 and 3 are away: 1 of 3 reachable")
    equal(health(c[1], "/leader")[0], 503, "/leader")


def test_the_command_and_the_document_share_their_fields(t):
    c = t.cluster(1, http=True)
    c.cli("consumer", "create", "audit", "--hold").ok()
    c.append("k", "v")
    c.cli("truncate", "--upto", str(c.status()["commit_seq"])).ok()
    wait(lambda: [h.get("consumer") for h in (document(c[1]) or {}).get("held_by", [])] == ["audit"],
         20, "only the consumer holds the log")
    printed, served = c.status(), shows(c[1], "")
    equal(set(printed) - set(served), {"disagree"}, "fields of the command only")
    equal(set(printed["members"][0]) - set(served["members"][0]), {"chain", "chain_seq"},
          "fields of a member in the command only")
    for name in ("incarnation", "version", "member_address"):
        equal(printed["members"][0][name], served["members"][0][name], name)
    equal(printed["truncation"]["held_by"], served["truncation"]["held_by"], "the holders")
    equal([{"id": 0, **h} for h in served["held_by"]], served["truncation"]["held_by"], "held_by")
    check("id" not in served["held_by"][0], "at the top level, a consumer has no id")


def test_a_full_disk_does_not_count(t):
    c = small_cluster(t, [1])
    fill(os.path.join(t.dir, "disk1"), 4)
    shows(c[2], "Member 1 has a full disk: 2 of 3 members, can lose 0")


def test_a_member_on_a_slow_link_is_not_away(t):
    healthy_disk(t)
    c = t.cluster(2, http=True, calm=True)
    c.append_lines([f"\t{'v' * 20000}"] * 1500, batch=5)
    new = t.node(3)
    link = Proxy(new)
    link.bytes_per_s = 1 << 20
    new.members, new.extra = f"3={link.address}", ["--join", c.endpoints]
    new.start()
    waits_at(c, 3)
    spawn([t.replog, "-e", c.endpoints, "member", "add", "3"], stdout=subprocess.DEVNULL)

    def has_progress(node):
        got = shows(node, "Member 3 is being seeded")["members"][2]
        return 1 << 20 < (got["seeded_bytes"] or 0) < 20 << 20

    for node in c.nodes:
        wait(lambda: has_progress(node), 15, f"member {node.id} shows the progress")


def test_a_disk_that_hangs_is_not_healthy(t):
    needs(shutil.which("strace"), "no strace")
    healthy_disk(t)
    c = t.cluster(1, http=True, extra=["--stall-ms", "300"])
    tracer = spawn(["strace", "-f", "-o", os.devnull, "-p", str(c[1].pid), "-e", "fdatasync",
                    "-e", "inject=fdatasync:delay_enter=60s"], stderr=subprocess.PIPE)
    needs(b"attached" in tracer.stderr.readline(), "strace cannot attach")
    c.cli("append", "k", "v", call_ms=300).fails()
    shows(c[1], "Member 1 has a stalled disk: 0 of 1")
    tracer.kill()
    shows(c[1], "Healthy")


def test_a_store_that_lags_is_not_healthy_and_holds_back_appends_with_keys(t):
    healthy_disk(t)
    c = t.cluster(1, http=True, extra=["--stall-ms", "60000"])
    c.append("k", "v")  # measures the speed of the store
    with stopped_store(c):
        c.append("k", "v")
        shows(c[1], "Member 1 has a store that lags: 1 of 1")
        check(metric(c[1], "store_lag_seconds") >= 2, "the metric shows the lag")
        c.append_lines([f"k{i}\tv" for i in range(60000)], batch=60000)
        parked = spawn([t.replog, "-e", c.endpoints, "--timeout", "60000", "append", "k", "last"],
                       stdout=subprocess.DEVNULL)
        wait(lambda: metric(c[1], "appends_paced_total") == 1, 10, "an append is parked")
        c.append_lines(["without a key"])
        equal(parked.poll(), None, "the append with a key waits")
    equal(parked.wait(60), 0, "it succeeds once the store continues")
    shows(c[1], "Healthy")
    wait(lambda: "store_caught_up" in c[1].log(), 10, "the log has the end of the lag")
    check("store_lagging lag_ms=" in c[1].log(), "the log has the lag")


def test_texts_of_a_member_cannot_control_the_terminal(t):
    c = t.cluster(1)
    c[1].stop()
    link = Proxy(c[1])
    link.rewrite = lambda data: data.replace(b"Healthy", b"\033[2J\xc2\x9bH")
    c[1].start()
    for command in (["status"], ["top", "--count", "1", "--interval", "100"]):
        wait(lambda: b"?[2J??H" in t.run(t.replog, "-e", link.address, *command).out, 10,
             f"{command[0]} replaces control characters")


def test_viewers_share_rounds(t):
    c = t.cluster(3, http=True)
    begin = time.time()
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        rounds = {got["time_ms"] for got in pool.map(document, [c[1]] * 400) if got}
    check(1 <= len(rounds) <= 2 + 4 * (time.time() - begin), f"four rounds a second: {rounds}")
    time.sleep(0.3)
    asked_ms = int(time.time() * 1000)
    check(shows(c[1], "")["time_ms"] >= asked_ms, "a later viewer gets a new round")


@contextlib.contextmanager
def viewers(node, count):
    """Sends requests for /status.json, and yields their sockets."""
    with contextlib.ExitStack() as stack:
        sockets = []
        for _ in range(count):
            sockets.append(stack.enter_context(
                socket.create_connection(("127.0.0.1", node.http_port), 5)))
            sockets[-1].sendall(b"GET /status.json HTTP/1.1\r\nHost: x\r\n\r\n")
        yield sockets


def test_waiting_viewers_delay_neither_probes_nor_a_stop(t):
    c = t.cluster(3, http=True)
    node, peer = c.others(c.leader())

    def overtakes():
        with viewers(node, 30) as sockets:
            codes = [health(node, path)[0] for path in ("/live", "/ready")]
            return codes == [200, 200] and len(select.select(sockets, [], [], 0)[0]) < 30

    with paused([peer]):
        wait(overtakes, 10, "the probes are answered while viewers wait")
        shows(node, f"Member {peer.id} is away")
        time.sleep(0.3)
        with viewers(node, 10):
            health(node, "/live")
            equal(node.stop(), 0, "the exit status")


def test_a_renewal_ends_the_warning_about_a_certificate(t):
    healthy_disk(t)
    tls = Certificates(t)
    tls.init("127.0.0.1", "--days", "3")
    c = t.cluster(2, http=True, tls=tls)

    def sentence():
        return json.loads(fetch(c[1], "/status.json", tls))["health"]["sentence"]

    wait(lambda: "Members 1 and 2 have certificates that expire" in sentence(), 10, "a warning")
    tls.init()
    wait(lambda: "Healthy" in sentence(), 20, "no warning")
    equal(c[1].stop(), 0, "the exit status")


def test_top_prints_rates_into_a_pipe(t):
    c = t.cluster(1)
    top = ("top", "--count", "2", "--interval", "200")
    load = Appender(c)

    def has_rates():
        _, got = c.cli(*top).ok().json
        return (got["appends_per_s"] and 8 < got["records_per_s"] / got["appends_per_s"] < 12
                and 0 < got["append_p50_us"] <= got["append_p99_us"])

    with load.feeding():
        wait(has_rates, 20, "top shows ten records for each append")
    load.finish()
    text = t.run(t.replog, "-e", c.endpoints, *top).ok().out
    check(text.count(b"appends/s") == 2 and b"\033" not in text, f"two plain reports: {text}")
    c[1].kill()
    got = c.cli(*top, call_ms=100).fails().json
    equal([x["health"]["state"] for x in got], ["unreachable"] * 2, "the states")


def test_top_survives_an_outage_and_restores_the_terminal(t):
    c = t.cluster(1)
    master, terminal = pty.openpty()
    before, output = termios.tcgetattr(terminal), bytearray()

    def prints(text):
        def read():
            while select.select([master], [], [], 0)[0]:
                output.extend(os.read(master, 65536))
            return text in output
        wait(read, 20, f"top prints {text}")
        output.clear()

    for end in (lambda _: os.write(master, b"q"), lambda top: top.send_signal(signal.SIGINT)):
        c[1].kill()
        top = spawn([t.replog, "-e", c.endpoints, "--timeout", "300", "top", "--interval", "100"],
                    stdin=terminal, stdout=terminal, env={**os.environ, "TERM": "xterm"})
        prints(b"No member replies")
        c[1].start()
        prints(b"1 of 1 member")
        end(top)
        prints(b"\033[?25h\033[?1049l")
        equal(top.wait(10), 0, "the exit status")
        equal(termios.tcgetattr(terminal), before, "the settings of the terminal")


def test_top_ends_while_it_waits_for_a_reply(t):
    master, terminal = pty.openpty()

    def ends_at_once():
        with socket.create_server(("127.0.0.1", 0)) as silent:
            silent.settimeout(20)
            top = spawn([t.replog, "-e", f"127.0.0.1:{silent.getsockname()[1]}", "top"],
                        stdin=terminal, stdout=terminal, env={**os.environ, "TERM": "xterm"})
            with silent.accept()[0]:
                begin = time.monotonic()
                os.write(master, b"q")
                output = b""
                while b"\033[?1049l" not in output and select.select([master], [], [], 10)[0]:
                    output += os.read(master, 65536)
                took_s = time.monotonic() - begin  # without the exit, which sanitizers delay
                equal(top.wait(10), 0, "the exit status")
                return took_s < 0.6

    wait(ends_at_once, 10, "q ends top before the request times out")
