"""Tests that the status page has the same figures as the commands."""

import contextlib
import json
import threading
import time

from browser import browser
from harness import becomes, check, equal, wait
from http_port import details, fetch, inventory, metric, scrape
from jobs import HOUR_MS, Jobs
from kafka_clusters import connect, kafka_cluster
from kafka_wire import batch, numbered
from named_logs import Logs
from small_disks import healthy_disk
from standbys import add_standbys, standby

NAMES = ["--http-log-names", "on"]


def url(node, place=""):
    return f"http://127.0.0.1:{node.http_port}/{place}"


@contextlib.contextmanager
def repeated(action, interval_s):
    stop = threading.Event()

    def run():
        due = time.monotonic()
        while not stop.wait((due := due + interval_s) - time.monotonic()):
            action()

    (thread := threading.Thread(target=run)).start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_a_queue_shows_its_failing_jobs_its_exact_lease_and_one_lag(t):
    c = t.cluster(1, NAMES, http=True)
    (logs := Logs(t, c[1])).create("mail", retain_ms=60 * HOUR_MS, retain_bytes=1500 << 10)
    jobs = Jobs(logs, "mail", "senders").create(lease_ms=150_000,
                                                backoff={"delays_ms": [HOUR_MS]})
    jobs.add(8)
    taken = jobs.take(8, 5000)
    jobs.work(release=taken[:4], done=taken[5:])
    with browser(t, url(c[1], "#queue=senders")) as page:
        page.shows('#facts [data-key="Of those, failing"]', "4")
        page.shows('#facts [data-key="Lease"]', "150 s")
        check("failing" not in page.text("#title"), "one job still runs")
        jobs.release(taken[4:5])
        page.shows("#title", "failing")
        equal([n for name, n in scrape(c[1]).items() if "jobs_failing" in name], [5], "the metric")
        page.click("#facts .name")
        page.shows('#facts [data-key="Retention"]', "60 h or 1,500 KiB")
        page.shows("#jobs", "All open jobs have failed")
        (listed,) = c.cli("--log", "mail", "consumer", "list").ok().json
        page.shows("#partitions", f"lags by {listed['lag']}")
        check("Lag" not in page.text("#jobs"), "the backlog is no second lag")
        page.check_layout("failing")


def test_the_size_of_a_topic_includes_its_keys(t):
    c = kafka_cluster(t, 1, NAMES, http=True)
    connect(c).create("users", cleanup_policy="compact").write("users", numbered(3000, size=50))
    c.cli("checkpoint").ok()

    def agree():
        item = details(c[1], "topic", "users")["item"]
        described = c.cli("topic", "describe", "users").ok().json[0]
        return item["key_bytes"] and item["bytes"] == described["bytes"]

    wait(agree, 30, "the page and the command have the same size", interval=0.5)


def test_the_rates_of_partitions_are_added_before_they_are_rounded(t):
    c = kafka_cluster(t, 1, NAMES, http=True)
    k = connect(c).create("a", 40)

    def rate_of_a_record_for_each():
        for p in range(40):
            k.produce("a", batch(numbered(1)), p)
        time.sleep(0.3)
        topic = details(c[1], "topic", "a", limit=40)
        rows = [row["records_per_s"] for row in topic["partitions"]["rows"]]
        equal(topic["partitions"]["total"]["records_per_s"], topic["item"]["records_per_s"], "sum")
        return all(rows) and topic["item"]["records_per_s"] % 40

    wait(rate_of_a_record_for_each, 30, "a rate that is no multiple of the partitions")


def test_an_absent_member_holds_a_topic_and_shows_no_rate_while_it_catches_up(t):
    c = kafka_cluster(t, 3, NAMES, http=True, calm=True)
    k = connect(c).create("a").create("short", retention_ms="1000")
    late = c.others(leader := c.leader())[0]
    late.kill()
    k.write("short", numbered(1))
    for _ in range(100):
        k.produce("a", batch(numbered(100, size=1000)))
    with browser(t, url(leader, "#topic=short")) as page:
        page.shows("#held", f"Member {late.id} holds back truncation and retention")
    late.start()
    rates = set()

    def has_caught_up():
        total = inventory(late, search="a").get("topics", {}).get("total", {})
        rates.add(total.get("records_per_s", 0))
        return total.get("records", 0) >= 10000

    wait(has_caught_up, 30, "the member has all records", interval=0.05)
    equal(rates, {0}, "its rates")
    with repeated(lambda: k.produce("a", batch(numbered(1))), 0.1):
        wait(lambda: 0 < details(late, "topic", "a")["item"]["records_per_s"] < 30, 20, "a rate")


def test_a_throttled_caller_shows_with_its_quota(t):
    c = kafka_cluster(t, 1, NAMES, http=True)
    k = connect(c).create("a")
    k.client = "<b>loader"
    c.cli("quota", "set", "--client", k.client, "--produce", "100K").ok()
    with (repeated(lambda: k.produce("a", batch(numbered(50, size=1000))), 0.01),
          browser(t, url(c[1])) as page):
        page.shows("#callers tbody tr", "client <b>loader")
        page.shows("#callers tbody tr", "quota 100 KiB for the client id")
        becomes(lambda: [(70_000 < row["produce_per_s"] < 130_000, row["throttled_percent"] > 50)
                         for row in inventory(c[1], search="loader")["callers"]["rows"]],
                [(True, True)], 20, "its rate and its time of throttling")
        page.shows("#callers .warning", "%")
        page.check_layout("callers")
    labels = 'user="ANONYMOUS",client="<b>loader",kind="produce"'
    check(metric(c[1], f"caller_throttled_seconds_total{{{labels}}}") > 0, "the metric")


def test_a_standby_shows_its_role_and_its_lag_also_without_a_leader(t):
    healthy_disk(t)
    c = t.cluster(1, http=True)
    gone, far = add_standbys(c, 2)
    lag = f'.member[data-id="{far.id}"] [data-key="Lag"]'
    becomes(lambda: json.loads(fetch(c[1], "/status.json"))["standbys"],
            [{"id": 2, "lag_ms": 0}, {"id": 3, "lag_ms": 0}], 10, "the standbys of the document")
    equal([s["lag_ms"] for s in standby(c, "status").json[0]["standbys"]], [0, 0], "the command")
    equal([(scrape(node)["replog_standby"], "replog_consumers" in scrape(node))
           for node in (c[1], far)], [(0, True), (1, False)], "the metrics")
    with browser(t, url(far)) as page:
        page.shows("h1", "can lose 0")
        page.shows(f'.member[data-id="{far.id}"] .role', "standby")
        page.shows(lag, "none")
        gone.kill()
        page.shows(f'.member.warning[data-id="{gone.id}"]', "Standby away")
        page.check_layout("standby-away")
        c[1].kill()
        page.shows("#health", "No leader")
        page.shows(f'.member[data-id="{gone.id}"]', "Standby away")
        page.shows(lag, " s behind")
