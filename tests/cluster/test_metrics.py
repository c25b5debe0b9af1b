"""Tests the values of /metrics, and the files for Prometheus. See also test_alerts.py."""

import os
import re
import shutil
import time

from certificates import Certificates
from documents import ROOT, text_of
from harness import becomes, check, equal, wait
from http_port import fetch, inventory, scrape
from kafka_clusters import connect, kafka_cluster
from kafka_groups import HOSTILE, Group, assignment
from kafka_wire import batch, numbered
from prometheus import alert_rules, load, program
from stock_grpc import Stub, tls_channel


def test_pages_follow_the_conventions_and_only_the_leader_reports_peers(t):
    keys = Certificates(t).for_cluster()
    c = kafka_cluster(t, 3, http=True, calm=True, tls=keys)
    leader = c.leader()
    for node in c.nodes:
        page = fetch(node, "/metrics", keys)
        result = t.run(program("promtool"), "check", "metrics", stdin=page).ok()
        equal(result.out + result.err, b"", "remarks of promtool")
        peers = set(re.findall(rb'peer="(\d+)"', page))
        equal(len(peers), 2 if node is leader else 0, f"peers of member {node.id}")
    names = set(re.findall(r"# TYPE (\w+)", fetch(leader, "/metrics", keys).decode()))
    documented = set(re.findall(r"\b(?:replog|process)_\w+", text_of("docs/reference/http.md")))
    equal(documented - names, set(), "unknown metrics in the document")


def test_values_agree_with_the_system(t):
    began = time.time()
    c = t.cluster(1, ["--reserve-bytes", "70M"], http=True)
    wait(lambda: "replog_disk_size_bytes" in scrape(c[1]), 5, "the first check of the disk")
    m, disk = scrape(c[1]), shutil.disk_usage(c[1].dir)
    equal(m["replog_disk_size_bytes"], disk.total, "size of the disk")
    equal(m["replog_disk_reserve_bytes"], 70 << 20, "reserve")
    check(began <= m["process_start_time_seconds"] <= time.time(), "start time")
    check(0 < m["process_cpu_seconds_total"] < (time.time() - began) * os.cpu_count(), "processor")
    version = t.run(t.replogd, "--version").ok().out.decode().split()[1]
    equal(m.get(f'replog_build_info{{version="{version}"}}'), 1, "build_info")
    for name, actual in {
        "replog_disk_free_bytes": lambda: shutil.disk_usage(c[1].dir).free,
        "process_resident_memory_bytes": lambda: c[1].memory_kib() * 1024,
        "process_virtual_memory_bytes": lambda: c[1].memory_kib("VmSize") * 1024,
        "process_threads": lambda: len(os.listdir(f"/proc/{c[1].pid}/task")),
        "process_open_fds": lambda: len(os.listdir(f"/proc/{c[1].pid}/fd")),
    }.items():
        wait(lambda: 0.9 < scrape(c[1])[name] / actual() < 1.1, 5, name)


def test_each_append_is_counted_in_the_bucket_of_its_duration(t):
    c = t.cluster(1, http=True)
    for _ in range(10):
        before = scrape(c[1])
        limit_s = c.cli("append", "k", "v").ok().seconds
        added = {series.removeprefix("replog_append_seconds_"): value - before[series]
                 for series, value in scrape(c[1]).items() if "append_seconds" in series}
        took_s = round(added.pop("sum"), 9)
        equal(added.pop("count"), 1, "appends")
        check(0 < took_s < limit_s, f"{took_s} s of {limit_s} s")
        equal(added, {b: int(took_s <= float(b.split('"')[1])) for b in added}, f"{took_s} s")


def test_calls_are_counted_and_clients_cannot_invent_labels(t):
    keys = Certificates(t).for_cluster()
    node = t.cluster(1, http=True, tls=keys)[1]
    pb = Stub(t, node).pb
    admin, anonymous = tls_channel(keys, node, "client"), tls_channel(keys, node)
    get, request = "/replog.v1.Log/Get", pb.GetRequest(key=b"k").SerializeToString()
    calls = [(admin, get, request), (admin, get, b"\xff"), (anonymous, get, request),
             *((admin, f'/replog.v1.Log/Invented"{i}', b"") for i in range(50))]
    wanted = {("replog.v1.Log/Read", "CANCELLED"): 1}
    for channel, path, message in calls:
        status = channel.unary_unary(path).future(message, timeout=30).code().name
        key = (path[1:] if path == get else "other", status)
        wanted[key] = wanted.get(key, 0) + 1
    equal(len(wanted), 5, f"different outcomes in {wanted}")
    read = Stub(t, channel=admin).Read(pb.ReadRequest(from_seq=1, follow=True), timeout=30)
    next(read)
    read.cancel()
    for (method, status), n in wanted.items():
        series = f'replog_rpc_handled_total{{method="{method}",status="{status}"}}'
        wait(lambda: scrape(node, keys).get(series) == n, 5, f"{series} is {n}")
    check(b"Invented" not in fetch(node, "/metrics", keys), "a client has created a label")


def test_series_stay_unique_while_a_member_is_replaced(t):
    c = t.cluster(3, http=True, calm=True)
    leader = c.leader()
    lost = c.others(leader)[0]
    lost.kill()
    shutil.rmtree(lost.dir)
    lost.start()
    wait(lambda: c.members(at=leader)["waiting"], 10, "the new directory waits")
    lost.pause()
    c.cli("member", "replace", lost.id, at=leader).ok()
    c.cli("truncate", "--upto", c.append("k", "v", at=leader)["last_seq"], at=leader, call_ms=500)
    wait(lambda: f'replog_truncation_held_by{{peer="{lost.id}"}}' in scrape(leader), 10, "a hold")
    equal([m["id"] for m in c.members(at=leader)["members"]].count(lost.id), 2, "directories")


def series_of(node, name, label):
    """Returns the values of a metric, by the groups of the pattern `label`."""
    return {re.search(label, series).groups(): value for series, value in scrape(node).items()
            if series.startswith(f"replog_{name}{{")}


def test_idle_groups_hide_no_group_with_members(t):
    c = kafka_cluster(t, 1, ["--http-log-names", "on"], http=True)
    k = connect(c).create("clicks").create("payments", 2)
    k.write("clicks", numbered(100))
    k.write("payments", numbered(10, partitions=2)[::2])
    for i in range(40):
        equal(Group(k, f"nightly-{i}").commit("clicks", {0: i}), [0], "a commit")
        live = Group(k, f"live-{i}").enter(assignment(clicks=[0], payments=[0, 1]))
        equal(live.commit("clicks", {0: 100}) + live.commit("payments", {0: 2}), [0, 0], "commits")
    label = r'group="(.*?)".*topic="(.*?)"'
    becomes(lambda: series_of(c[1], "kafka_group_topic_lag_records", label),
            {**{(f"nightly-{i}", "clicks"): 100 - i for i in range(32)},
             **{(f"live-{i}", topic): lag for i in range(40)
                for topic, lag in (("clicks", 0), ("payments", 3))}}, 20, "the lags")
    positions = series_of(c[1], "kafka_group_topic_position", label)
    equal((positions["live-7", "clicks"], positions["live-7", "payments"]), (100, 2), "positions")


def test_the_busiest_callers_have_series_whatever_their_names(t):
    c = kafka_cluster(t, 1, ["--http-log-names", "on"], http=True)
    k = connect(c).create("a")
    labels = {HOSTILE: "%22%5C%0A%09%1B[2J<img src=x>%FF", "\udcfe": "%FE", "%FE": "%25FE", "é": "é"}
    for k.client in labels:
        k.produce("a", batch(numbered(10, size=1000)))
    k.read("a")
    for k.client in (f"idle-{i}" for i in range(250)):
        k.topics()
    sizes, requests = (series_of(c[1], f"caller_{name}_total", r'client="(.*)",kind="(\w+)"')
                       for name in ("bytes", "requests"))
    for label in labels.values():
        check(10000 < sizes[label, "produce"] < 11000, f"the bytes of {label}: {sizes}")
        equal(requests[label, "produce"], 1, f"the requests of {label}")
    check(sizes["é", "consume"] > 40000, "the consumed bytes")
    equal((len(sizes), scrape(c[1])["replog_callers"] > 254), (400, True), "the bound")
    t.run(program("promtool"), "check", "metrics", stdin=fetch(c[1], "/metrics")).ok()


def test_callers_have_only_numbers_while_names_are_hidden(t):
    c = kafka_cluster(t, 1, http=True)
    k = connect(c).create("a")
    k.client = "secret"
    k.write("a", numbered(10, size=1000))
    sizes = series_of(c[1], "caller_bytes_total", r'\{caller_id="(\d+)",kind="(\w+)"\}')
    number = int(max(sizes, key=sizes.get)[0])
    becomes(lambda: [row["id"] for row in inventory(c[1]).get("callers", {}).get("rows", [])
                     if row["produce_per_s"]][:1], [number], 10, "the busiest caller on the page")
    check(b"secret" not in fetch(c[1], "/metrics") + fetch(c[1], "/inventory.json"), "the name")
    equal(inventory(c[1], search="secret")["callers"]["matches"], 0, "the matches of the name")


def test_each_alert_has_unit_tests_and_a_runbook(t):
    t.run(program("promtool"), "test", "rules", "alerts_test.yml",
          cwd=os.path.join(ROOT, "deploy/prometheus")).ok()
    cases = {(case["alertname"], bool(case["exp_alerts"]))
             for test in load("alerts_test.yml")["tests"] for case in test["alert_rule_test"]}
    failures = text_of("docs/operate/runbooks.md")
    runbooks = ["docs/operate/runbooks.md#" + title.lower().replace(" ", "-")
                for title in re.findall(r"^## (.*)", failures, re.M)]
    for rule in alert_rules():
        name = rule["alert"]
        check({(name, True), (name, False)} <= cases, f"{name} needs a firing and a quiet case")
        check(rule["annotations"]["runbook"] in runbooks, f"the runbook of {name} does not exist")
