"""Tests what /metrics, /status.json and the page show about named logs and jobs."""

import json
import random
from typing import Any

from browser import browser
from harness import Node, Test, check, equal, wait
from http_port import fetch, metric, scrape
from jobs import Jobs
from many_logs import carry
from named_logs import SMALL_WAL, Logs
from prometheus import program

MAX_JOBS = 262144


def document(node: Node) -> Any:
    return json.loads(fetch(node, "/status.json"))


def lagging_log(logs: Logs, name: str, **consumer: Any) -> int:
    """Creates a log with three records, of which its consumer has processed one. Returns its id."""
    log_id: int = logs.create(name).id
    seqs = [logs.put(name, b"") for _ in range(3)]
    logs("CreateConsumer", log=name,
         consumer=logs.pb.Consumer(name="mailer", next_seq=seqs[1], **consumer))
    return log_id


def park_one(logs: Logs, log: str, name: str, n_records: int, **settings: Any) -> Jobs:
    """Creates a shared consumer, appends records with one key, and parks the first one."""
    jobs: Jobs = Jobs(logs, log, name).create(attempts=1, **settings)
    list(logs.stream("Append", logs.stub.batch([(b"k", b"")] * n_records, log=log)))
    jobs.work(release=[jobs.one()])
    return jobs


def fill_and_pause(logs: Logs, log: str, name: str) -> None:
    """Parks a job, which blocks others up to the limit of a consumer. 75 further records wait."""
    jobs = park_one(logs, log, name, 75, ordered=True)
    batch = logs.stub.batch([(b"k", b"")] * 4096, log=log)
    for _ in range(MAX_JOBS // 4096):
        list(logs.stream("Append", batch))
    wait(lambda: not jobs.take() and jobs.counts() == (75, MAX_JOBS - 1, 1), 60, "the limit")
    logs("SetConsumer", log=log, name=name, paused=True)


def counts(jobs: Any) -> tuple[int, int, int]:
    return jobs["waiting"], jobs["open"], jobs["parked"]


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
    equal(len([series for series in values if "log_id=" in series]), 32 * 10, "series")
    equal([values[f'replog_named_log_{name}{{log_id="{log_id}",log="small"}}']
           for name in ("bytes", "records", "appended_records_total", "lag_records")],
          [infos["small"].bytes, 3, 3, 2], "the metrics of the log that lags")
    wait(lambda: logs.put("large00", b"") and metric(follower, "named_logs_bytes_per_second"), 10,
         "a rate")
    result = t.run(program("promtool"), "check", "metrics", stdin=fetch(follower, "/metrics")).ok()
    equal(result.out + result.err, b"", "remarks of promtool")
    logs("DeleteLog", log="small")
    wait(lambda: b"small" not in fetch(follower, "/metrics"), 10, "a deleted log has no series")


def test_a_log_whose_keys_fill_the_disk_is_the_largest(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs, size = Logs(t, c[1]), 2_000_000
    for i in range(300):  # more than a member estimates at a time
        logs.create(f"small{i}")
        logs.put(f"small{i}", b"k")
    log_id = logs.create("users").id
    seqs = [logs.put("users", b"%d" % i, random.randbytes(size // 100)) for i in range(100)]
    logs("Truncate", log="users", upto=seqs[-1])
    wait(lambda: logs.info("users").bytes == 0, 20, "only the keys are left")
    *others, listed = c.cli("log", "list").ok().json
    check(sum(log["key_bytes"] for log in others) < size / 10, "the keys of the other logs")
    wait(lambda: document(c[1])["named_logs"]["key_bytes"] > 0.9 * size, 30, "the total")
    first = document(c[1])["named_logs"]["logs"][0]
    equal(first["id"], log_id, "the first log of the page")
    for got in (listed["key_bytes"], first["key_bytes"],
                scrape(c[1])[f'replog_named_log_key_bytes{{log_id="{log_id}"}}']):
        check(0.9 * size < got < 1.1 * size, f"the estimate is {got} bytes")


def test_a_follower_shows_the_jobs_that_matter_and_totals_of_all(t: Test) -> None:
    c = t.cluster(2, ["--http-log-names", "on"], http=True, calm=True)
    logs, (follower,) = Logs(t, c.leader()), c.others(c.leader())
    log_id = logs.create("q").id
    for name in ("idle", "slow"):
        logs.create(name)
    for i in range(40):
        Jobs(logs, "idle", f"w{i}").create()
    Jobs(logs, "slow", "unused").create()
    logs.put("slow", b"")
    park_one(logs, "", "parks", 4).one()  # the default log has one record already
    fill_and_pause(logs, "q", "full")
    wait(lambda: any(j["paused"] for j in document(follower)["jobs"]["consumers"]), 10, "the pause")
    wait(lambda: counts(document(follower)["jobs"]) == (79, MAX_JOBS, 2), 10, "the totals")
    shown, values = document(follower)["jobs"], scrape(follower)
    equal([(j.get("log"), j["name"], counts(j), j["at_limit"]) for j in shown["consumers"][:3]],
          [("q", "full", (75, MAX_JOBS - 1, 1), True), (None, "parks", (3, 1, 1), False),
           ("slow", "unused", (1, 0, 0), False)], "the first consumers")
    equal((shown["count"], len(shown["consumers"]), sum("consumer_id=" in s for s in values)),
          (43, 32, 43 * 8), "consumers and series")
    equal([values[f"replog_{name}"] for name in ("shared_consumers", "jobs_waiting", "jobs_open",
                                                 "jobs_parked")], [43, 79, MAX_JOBS, 2], "metrics")
    consumer_id = shown["consumers"][0]["id"]
    labels = f'log_id="{log_id}",consumer_id="{consumer_id}",log="q",consumer="full"'
    equal([values[f"replog_consumer_jobs_{name}{{{labels}}}"]
           for name in ("waiting", "open", "parked", "at_limit", "paused")],
          [75, MAX_JOBS - 1, 1, 1, 1], "its series")
    equal([v for s, v in values.items() if 'log="idle",consumer=' in s], [0] * 40 * 8, "idle ones")

    ages = ["replog_jobs_oldest_seconds", f"replog_consumer_jobs_oldest_seconds{{{labels}}}"]
    wait(lambda: all(scrape(follower)[age] > values[age] + 0.2 for age in ages), 10,
         "the ages grow without appends")
    equal(document(follower)["jobs"]["consumers"][-1]["oldest_ms"], 0, "the age without a job")
    for name in ("q", "idle", "slow"):
        logs("DeleteLog", log=name, force=True)
    c.cli("consumer", "delete", "parks").ok()
    wait(lambda: document(follower)["jobs"] == dict(count=0, waiting=0, open=0, parked=0,
                                                    oldest_ms=0, consumers=[]), 10, "no consumers")


def test_the_port_hides_the_consumers_of_named_logs_by_default(t: Test) -> None:
    c = t.cluster(1, http=True)
    logs = Logs(t, c[1])
    log_id = logs.create("secret").id
    for log, name in (("", "public"), ("secret", "secret=a"), ("secret", "secret" + "b" * 122)):
        park_one(logs, log, name, 1)
    wait(lambda: document(c[1])["jobs"]["parked"] == 3, 10, "the parked jobs")
    shown = document(c[1])
    equal({(j["log_id"], j.get("name")) for j in shown["jobs"]["consumers"]},
          {(0, "public"), (log_id, None)}, "the consumers")
    equal([e["fields"] for e in shown["events"] if e["event"] == "job_parked"],
          ["parked=1", "parked=1", "consumer=public parked=1"], "the events")
    equal(sum(s.startswith("replog_consumer_jobs_parked{") for s in scrape(c[1])), 3, "series")
    logs.create("secret-dead")
    park_one(logs, "secret", "secret-c", 1, dead_letter="secret-dead")
    wait(lambda: fetch(c[1], "/status.json").count(b"job_parked") == 4, 10, "a further event")
    for path in ("/metrics", "/status.json"):
        check(b"secret" not in fetch(c[1], path), f"{path} has a name")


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
        check("Topics and logs" not in page.text("main"), "no table without named logs")
        log_id = lagging_log(logs, "orders")
        for name in ("x" * 128, *(f"tenant/{i}" for i in range(32))):
            logs.create(name)
        logs.fill("x" * 128, 100)
        page.shows(".pager", "1–10 of 34")
        page.shows("#logs tfoot", "103")
        cells = page.text(f'#logs [data-key="{log_id}"]').strip().split("\t")
        equal((cells[0], cells[3], cells[-1]), ("orders", "3", "2"), "name, records and lag")
        check(cells[2].startswith("~"), f"the keys are an estimate: {cells}")
        page.check_layout("named-logs")

        check("Queues" not in page.text("main"), "a cluster without shared consumers has no table")
        odd = "@a.b-c_d:/+=#" + "W" * 115
        Jobs(logs, "orders", "senders").create().one()
        park_one(logs, "", "thumbnails", 1)
        fill_and_pause(logs, "tenant/1", odd)
        page.shows("#jobs tbody tr", "Paused")
        page.shows("#jobs tbody tr", "opens no further jobs")
        equal(page.text("#jobs tbody tr").split()[:3], [odd, "log", "tenant/1"], "the first row")
        equal(page.text("#jobs tfoot").split("\t")[:4], ["All 3", "78", "262,144", "2"], "totals")
        page.shows("#events", "parked a job of consumer thumbnails")
        page.check_layout("jobs")
