"""Tests what /metrics, /status.json and the page show about named logs."""

import json
from typing import Any

from browser import browser
from harness import Node, Test, check, equal, wait
from http_port import fetch, metric, scrape
from many_logs import carry
from named_logs import SMALL_WAL, Logs
from prometheus import program


def document(node: Node) -> Any:
    return json.loads(fetch(node, "/status.json"))


def lagging_log(logs: Logs, name: str, **consumer: Any) -> int:
    """Creates a log with three records, of which its consumer has processed one. Returns its id."""
    log_id: int = logs.create(name).id
    seqs = [logs.put(name, b"") for _ in range(3)]
    logs("CreateConsumer", log=name,
         consumer=logs.pb.Consumer(name="mailer", next_seq=seqs[1], **consumer))
    return log_id


def test_the_figures_have_the_logs_that_matter_and_totals_of_all(t: Test) -> None:
    c = t.cluster(2, ["--http-log-names", "on"], http=True, calm=True)
    logs, (follower,) = Logs(t, c.leader()), c.others(c.leader())
    for i in range(40):
        logs.create(f"large{i:02}")
        logs.fill(f"large{i:02}", 1, 1200 + 6 * i)
    log_id = lagging_log(logs, "small")
    infos = {i.name: i for i in logs("ListLogs").logs}
    wait(lambda: [log["lag"] for log in document(follower)["named_logs"]["logs"][-1:]] == [2]
         and metric(follower, "named_logs_records") == 43, 10, "the figures of a follower")
    shown, values = document(follower)["named_logs"], scrape(follower)
    equal([log["name"] for log in shown["logs"]][:10], [f"large{39 - i}" for i in range(10)],
          "the first logs")
    equal((len(shown["logs"]), shown["count"], shown["lagging"], shown["bytes"]),
          (32, 41, 1, sum(i.bytes for i in infos.values())), "the totals")
    equal(len([series for series in values if "log_id=" in series]), 32 * 5, "series")
    equal([values[f'replog_named_log_{name}{{log_id="{log_id}",log="small"}}']
           for name in ("bytes", "records", "appended_records_total", "lag_records")],
          [infos["small"].bytes, 3, 3, 2], "the metrics of the log that lags")
    wait(lambda: logs.put("large00", b"") and metric(follower, "named_logs_bytes_per_second"), 10,
         "a rate")
    result = t.run(program("promtool"), "check", "metrics", stdin=fetch(follower, "/metrics")).ok()
    equal(result.out + result.err, b"", "remarks of promtool")
    logs("DeleteLog", log="small")
    wait(lambda: b"small" not in fetch(follower, "/metrics"), 10, "a deleted log has no series")


def test_the_port_hides_the_names_of_logs_by_default(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    log_id = lagging_log(logs, "secret", hold=True, hold_limit_bytes=1)
    logs("Truncate", log="secret", upto=logs.put("secret", b""))
    wait(lambda: f'replog_named_log_bytes{{log_id="{log_id}"}}' in scrape(c[1]), 10, "its series")
    wait(lambda: b"consumer_given_up" in fetch(c[1], "/status.json"), 10, "an event about it")
    check("log=secret" in c[1].log(), "the member's own log has the name")
    equal([log["id"] for log in document(c[1])["named_logs"]["logs"]], [log_id], "the logs")
    for path in ("/metrics", "/status.json"):
        check(b"secret" not in fetch(c[1], path), f"{path} has the name")


def test_first_seq_is_that_of_the_default_log_and_an_absent_member_holds_the_wal(t: Test) -> None:
    c = t.cluster(3, SMALL_WAL, http=True, calm=True)
    leader = c.leader()
    logs, (follower, absent) = Logs(t, leader), c.others(leader)
    logs.create("busy")
    for node in (leader, follower):
        carry(logs, node, 10)
        equal([c.status(at=node)["first_seq"], document(node)["first_seq"],
               metric(node, "first_seq")], [1, 1, 1], f"first_seq at member {node.id}")
        wait(lambda n=node: metric(n, "wal_first_seq") > 10 and metric(n, "carried_bytes"), 10,
             "the WAL begins later")
    c.wait_equal()
    equal(c.status()["truncation"]["held_by"], [], "holders")
    absent.kill()
    logs.fill("busy", 400)
    held = wait(lambda: document(follower)["held_by"], 10, "the absent member holds the WAL")
    equal([(h["id"], h["reason"][:7]) for h in held], [(absent.id, "is away")], "the holders")
    equal(document(follower)["drop_upto"], 0, "drop_upto")
    check(f'replog_truncation_held_by{{peer="{absent.id}"}}' in scrape(leader), "the metric")
    result = t.run(t.replog, "-e", leader.address, "status")
    check(f"held by member {absent.id}".encode() in result.out, str(result))


def test_the_page_has_a_table_of_named_logs(t: Test) -> None:
    c = t.cluster(1, ["--http-log-names", "on"], http=True)
    logs = Logs(t, c[1])
    with browser(t, f"http://127.0.0.1:{c[1].http_port}/") as page:
        page.shows("#log", "First seq")
        check("Named logs" not in page.text("main"), "a cluster without named logs has no table")
        log_id = lagging_log(logs, "orders")
        for name in ("x" * 128, *(f"tenant/{i}" for i in range(32))):
            logs.create(name)
        logs.fill("x" * 128, 100)
        page.shows("#logs", "2 more")
        page.shows("#logs tfoot", "103")
        cells = page.text(f'#logs [data-key="{log_id}"]').split("\t")
        equal((cells[0], cells[2], cells[-1]), ("orders", "3", "2"), "name, records and lag")
        page.check_layout("named-logs")
