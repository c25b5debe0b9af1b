"""Causes the condition of each alert on real clusters, which one real Prometheus watches with TLS.

Each scenario has a cluster of its own. It is a generator that yields while it waits, so that all
scenarios run concurrently without threads."""

import json
import os
import pathlib
import re
import shutil
import subprocess
import time

from archives import await_backup, check_is_sound, place
from certificates import Certificates
from clocks import set_clock
from damage import flip_a_record
from documents import text_of
from harness import SLOW, Cluster, Failure, check, checkpoint_of, equal, needs, spawn, wait
from jobs import Jobs
from kafka_clusters import add_port, connect
from kafka_groups import Group, assignment
from kafka_shares import RELEASE, Sharer, configure
from kafka_transactions import Producer
from kafka_wire import batch, numbered
from named_logs import SMALL_WAL, Logs
from operations import stopped_store
from prometheus import PENDING_S, Prometheus, alert_rules, instance
from small_disks import SMALL, fill, small_disk
from standbys import take_in
from stock_grpc import tls_channel
from test_logs_operations import damage_store
from test_repair_status import LATE, SOON, add_rare_record, age_scrub

RESERVE_MIB = 40


class Alerts:
    def __init__(self, prometheus, cluster):
        self.prometheus, self.cluster, self.confirmed = prometheus, cluster, set()

    def fires(self, name, **labels):
        """Yields the name until the alert fires for this cluster, with these labels."""
        labels.update(alertname=name, alertstate="firing", cluster=self.cluster)
        selector = ",".join(f'{label}="{value}"' for label, value in labels.items())
        while not self.prometheus.now(f"ALERTS{{{selector}}}"):
            yield name
        self.confirmed.add(name)

    def has_only(self, *names):
        found = self.prometheus.now(f'ALERTS{{cluster="{self.cluster}"}}')
        equal({alert["alertname"] for alert in found} - {*names}, set(), "further alerts")


def repeating(action, waiting):
    for name in waiting:
        action()
        yield name


def lose_a_member(t, c, alerts):
    lost = c.others(c.leader())[0]
    lost.kill()
    c.cli("consumer", "create", "mailer", "--hold").ok()
    c.cli("truncate", "--upto", c.append("k", "v")["last_seq"]).ok()
    yield from alerts.fires("ReplogScrapeFailing", instance=instance(lost))
    yield from alerts.fires("ReplogMemberAway", peer=lost.id)
    shutil.rmtree(lost.dir)
    lost.start()
    yield from alerts.fires("ReplogMemberNotServing", instance=instance(lost))
    yield from alerts.fires("ReplogRightsDoubtful", instance=instance(lost))
    yield from alerts.fires("ReplogTruncationHeldByMember", peer=lost.id)
    yield from alerts.fires("ReplogTruncationHeldByConsumer", consumer="mailer")
    yield from alerts.fires("ReplogConsumerFallsBehind", consumer="mailer")


def stop_a_consumer_of_a_named_log(t, c, alerts):
    logs = Logs(t, channel=tls_channel(Certificates(t, f"keys-{alerts.cluster}"), c[1], "client"))
    log_id = logs.create("orders").id
    logs("CreateConsumer", log="orders", consumer=logs.pb.Consumer(name="mailer"))
    seq = logs.put("orders", b"k")
    yield from alerts.fires("ReplogNamedLogLags", log_id=log_id)
    logs("Truncate", log="orders", upto=seq)
    yield from alerts.fires("ReplogNamedLogConsumerLost")
    logs("CreateConsumer", log="orders", consumer=logs.pb.Consumer(name="audit", hold=True))
    logs("Truncate", log="orders", upto=logs.put("orders", b"k"))
    yield from alerts.fires("ReplogNamedLogHeldByConsumer", log_id=log_id)


def park_a_job(t, c, alerts):
    logs = Logs(t, channel=tls_channel(Certificates(t, f"keys-{alerts.cluster}"), c[1], "client"))
    jobs = Jobs(logs, "").create(attempts=1)
    jobs.work(release=[jobs.one()])
    yield from alerts.fires("ReplogJobsParked", log_id=0, consumer=jobs.name)
    for _ in range(64):
        list(logs.stream("Append", logs.stub.batch([(b"k", b"")] * 256)))
        jobs.work(release=jobs.take())
    yield from repeating(lambda: jobs.work(release=jobs.take()),
                         alerts.fires("ReplogJobsAtLimit", consumer=jobs.name))


def lose_the_majority(t, c, alerts):
    c.leader().kill()
    yield from alerts.fires("ReplogNoLeader")


def lose_a_standby(t, c, alerts):
    c[2].kill()
    yield from alerts.fires("ReplogStandbyAway", peer=2)
    alerts.has_only("ReplogStandbyAway", "ReplogScrapeFailing")


def lose_the_voters(t, c, alerts):
    """Prometheus sees only the standby. Without its store, its lag is unknown at once."""
    c[1].kill()
    yield from alerts.fires("ReplogStandbysCutOff")
    alerts.has_only("ReplogStandbysCutOff", "ReplogStandbyLagging")
    c[2].kill()
    shutil.rmtree(os.path.join(c[2].dir, "store"))
    c[2].start()
    yield from alerts.fires("ReplogStandbyLagging", peer=2)


def slow_down_a_disk(t, c, alerts):
    slow = c.others(c.leader())[0]
    with open(os.path.join(t.dir, "slow.err"), "wb") as errors:
        tracer = spawn(["strace", "-f", "-o", os.devnull, "-p", str(slow.pid), "-e", "fdatasync",
                        "-e", f"inject=fdatasync:delay_enter={int(2e6 * SLOW)}"], stderr=errors)
        client = spawn([t.replog, "-e", c.endpoints, *c.cli_options, "--timeout", "100000",
                        "append", "--ack", "all", "--file", "-"], bufsize=0,
                       stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=errors)

    def append():
        client.stdin.write(b"record\n")  # waits for the slow member
        c.append("k", "v")  # leaves it behind

    yield from repeating(append, alerts.fires("ReplogDiskSlow", instance=instance(slow)))
    yield from repeating(append, alerts.fires("ReplogMemberLagging", peer=slow.id))
    yield from repeating(append, alerts.fires("ReplogAppendsSlow"))
    client.kill()
    tracer.kill()


def stop_a_store(t, c, alerts):
    with stopped_store(c):
        c.append("k", "v")
        yield from alerts.fires("ReplogStoreLagging", instance=instance(c[1]))


def fill_a_disk(t, c, alerts):
    disk = os.path.dirname(c[1].dir)
    os.rename(fill(disk, RESERVE_MIB * 7 // 4), os.path.join(disk, "first"))
    yield from alerts.fires("ReplogDiskNearlyFull")
    fill(disk, RESERVE_MIB // 4)
    yield from repeating(lambda: c.cli("append", "k", "v", call_ms=300),
                         alerts.fires("ReplogCallsRejected"))
    yield from alerts.fires("ReplogDiskFull")


def delay_timers(t, c, alerts):
    logs = Logs(t, channel=tls_channel(Certificates(t, f"keys-{alerts.cluster}"), c[1], "client"))
    logs.create("mail")
    logs("Append", log="mail",
         records=[logs.pb.WriteRecord(delay_ms=500 * i) for i in range(1, 61)])
    fill(os.path.dirname(c[1].dir), RESERVE_MIB // 4)
    yield from alerts.fires("ReplogTimersLate")


def damage_the_log(t, c, alerts):
    node, value = c[1], "v" * 1000
    acks = c.append_lines([f"k{i}\t{value}" for i in range(9000)], batch=100)
    checkpoint_of(c, acks[-1]["last_seq"])
    node.kill()
    flip_a_record(node, sorted(f for f in t.files(node) if f.endswith(".seg")), value.encode())
    node.extra += ["--scrub-start-ms", "300"]
    node.start()
    yield from alerts.fires("ReplogDamageFound")
    yield from alerts.fires("ReplogDamageNotRepaired")


def lose_records(t, c, alerts):
    c[1].kill()
    c[1].extra += [*SMALL_WAL, *SOON]
    c[1].start()
    c.ready()
    keys = Certificates(t, f"keys-{alerts.cluster}")
    place = add_rare_record(c, Logs(t, channel=tls_channel(keys, c[1], "client")))
    c[1].stop()
    damage_store(c[1], place)
    c[1].start()
    yield from alerts.fires("ReplogRecordsLost")


def postpone_the_scrub(t, c, alerts):
    c[1].kill()
    c[1].extra += SOON
    c[1].start()
    while not pathlib.Path(c[1].dir, "SCRUB").exists():
        yield "the first scrub"
    c[1].kill()
    age_scrub(c[1], 49)
    c[1].extra[-2:] = LATE
    c[1].start()
    yield from alerts.fires("ReplogScrubOverdue")


def crash_repeatedly(t, c, alerts):
    for _ in range(6):
        c[1].kill()
        query = (f'replog_serving{{cluster="{alerts.cluster}"}} == 1'
                 f" and process_start_time_seconds > {time.time()}")
        c[1].start()
        while not alerts.prometheus.now(query):
            yield "a scrape after a restart"
    yield from alerts.fires("ReplogMemberRestarting")
    yield from alerts.fires("ReplogFrequentElections")


def shorten_a_certificate(t, c, alerts):
    Certificates(t, f"keys-{alerts.cluster}").init("127.0.0.1", "--days", "13")
    yield from alerts.fires("ReplogCertificateExpiresSoon")


def add_a_user_without_tls(t, c, alerts):
    secured = c[1].extra, c.cli_options
    c[1].kill()
    c[1].extra, c.cli_options = [*SMALL, "--reserve-bytes", f"{RESERVE_MIB}M"], []
    c[1].start()
    c.cli("user", "set", "billing", stdin=b"tea").ok()
    c[1].kill()
    c[1].extra, c.cli_options = secured
    c[1].start()
    yield from alerts.fires("ReplogRightsUnconfirmed")


def move_a_clock(t, c, alerts):
    c[1].kill()
    set_clock(c[1], 0)
    c[1].start()
    c.ready()
    set_clock(c[1], 60)
    yield from alerts.fires("ReplogClockDiffers", member=1)


def lose_the_archive(t, c, alerts):
    c[1].kill()
    c[1].extra += (where := place(t))
    c[1].start()
    c.cli("archive", "enable").ok()
    await_backup(c)
    next(pathlib.Path(where[1]).glob("*/bases/[0-9a-f]*")).unlink()
    c.cli("archive", "check").fails()
    yield from alerts.fires("ReplogArchiveDamaged")
    check_is_sound(c)
    os.rename(where[1], f"{where[1]}-away")
    c.append("k", "v")
    yield from alerts.fires("ReplogArchiveFails", condition="failing")
    yield from alerts.fires("ReplogArchiveLags")


def open_kafka_port(t, c, alerts):
    c[1].kill()
    add_port(c[1]).start()
    c.ready()
    context = Certificates(t, f"keys-{alerts.cluster}").client_context("client")
    context.set_alpn_protocols([])
    return connect(c, context)


def stall_a_kafka_group(t, c, alerts):
    k = open_kafka_port(t, c, alerts).create("orders")
    k.write("orders", numbered(2))
    equal(Group(k, "readers").commit("orders", {0: 1}), [0], "the commit")
    configure(k, "senders")
    sharer = Sharer(k, "senders", "orders")
    sharer.settle(sharer.take(), RELEASE)
    Producer(k).init().write("orders", "undecided")
    yield from alerts.fires("ReplogShareGroupFailing", group="senders")
    yield from alerts.fires("ReplogKafkaGroupStalled", group="readers", topic="orders")
    yield from repeating(lambda: k.produce("orders", batch(numbered(1)), acks=2),
                         alerts.fires("ReplogKafkaRequestsFail", api="Produce"))
    k.create("wide", 2)
    c.cli("log", "delete", "wide#1").ok()
    yield from alerts.fires("ReplogTopicIncomplete")
    yield from alerts.fires("ReplogTransactionOpen")


def exceed_the_series_of_groups(t, c, alerts):
    k, topics = open_kafka_port(t, c, alerts), [f"t{i}" for i in range(1001)]
    for i, topic in enumerate(topics):
        k.create(topic)
        if i % 200 == 0:
            yield "the topics"
    for i in range(10):
        Group(k, f"g{i}").enter(assignment(**dict.fromkeys(topics, [0])))
        yield "the groups"
    yield from alerts.fires("ReplogKafkaGroupsOmitted")
    c[1].kill()  # its many series would slow Prometheus down


# With the number of members.
SCENARIOS = {lose_a_member: 3, lose_the_majority: 2, slow_down_a_disk: 3, fill_a_disk: 1,
             damage_the_log: 1, crash_repeatedly: 1, shorten_a_certificate: 1, stop_a_store: 1,
             stop_a_consumer_of_a_named_log: 1, park_a_job: 1, lose_the_archive: 1, delay_timers: 1,
             stall_a_kafka_group: 1, move_a_clock: 1, lose_records: 1, postpone_the_scrub: 1,
             add_a_user_without_tls: 1, exceed_the_series_of_groups: 1, lose_a_standby: 2,
             lose_the_voters: 2}


def new_cluster(t, keys, name, size):
    """Uses a tmpfs, because the disk of this machine may really be slow, or nearly full."""
    own_keys = Certificates(t, f"keys-{name}")
    shutil.copytree(keys.dir, own_keys.dir)
    small_disk(os.path.join(t.dir, name), 200 * size)
    return t.cluster(size, [*SMALL, "--reserve-bytes", f"{RESERVE_MIB}M", "--http-log-names", "on"],
                     http=True, start=False, name=f"{name}/{name}", tls=own_keys)


def run_scenarios(t, prometheus, clusters):
    """Returns the alerts that the scenarios have confirmed."""
    alerts = {s: Alerts(prometheus, s.__name__) for s in SCENARIOS}
    running = [s(t, clusters[s.__name__], alerts[s]) for s in SCENARIOS]
    awaited = []

    def step():
        clusters["healthy"].append("k", "v")
        try:
            awaited[:] = filter(None, [next(scenario, None) for scenario in running])
        except (OSError, TypeError) as e:  # wait() would ignore these
            raise Failure(f"a scenario has failed: {e!r}") from e
        return not awaited

    try:
        wait(step, 25, "the end of all scenarios", interval=0.2)
    except Failure as e:
        raise Failure(f"{e}; waiting for {awaited}") from None
    return set().union(*(a.confirmed for a in alerts.values()))


def check_query(prometheus, target, clusters):
    """Checks that a query of the dashboard names real metrics and labels, and has a result."""
    query = target["expr"].replace("$__rate_interval", f"{int(5 * SLOW)}s")
    for name, selector in re.findall(r"\b((?:replog|process)_\w+)(\{.*?\})?", query):
        check('cluster="$cluster"' in selector, f"{name} is not limited to one cluster: {query}")
        labels = set().union(*prometheus.since(prometheus.started, name))
        check(labels, f"the metric {name} does not exist")
        equal(set(re.findall(r"(\w+)[=!]", selector)) - labels, set(), f"unknown labels of {name}")
    found = [series for name in clusters
             for series in prometheus.since(prometheus.started, query.replace("$cluster", name))]
    check(found, f"no result in any cluster: {query}")
    for label in re.findall(r"{{(\w+)}}", target.get("legendFormat", "")):
        check(all(label in series for series in found), f"the legend needs {label}: {query}")


def check_dashboard(prometheus, clusters):
    dashboard = json.loads(text_of("deploy/grafana/replog.json"))
    menu = next(v for v in dashboard["templating"]["list"] if v["name"] == "cluster")
    name, label = re.fullmatch(r"label_values\((\w+), (\w+)\)", menu["query"]).groups()
    equal({s.get(label) for s in prometheus.since(prometheus.started, name)}, set(clusters),
          "the menu of clusters")
    for panel in dashboard["panels"]:
        check(not panel.get("panels"), f"the row {panel['title']} must not be collapsed")
        for target in panel.get("targets", []):
            check_query(prometheus, target, clusters)


def test_each_alert_fires_and_the_dashboard_has_data(t):
    needs(shutil.which("strace"), "no strace")
    keys = Certificates(t).for_cluster()
    sizes = {"healthy": 3, **{s.__name__: size for s, size in SCENARIOS.items()}}
    clusters = {name: new_cluster(t, keys, name, size) for name, size in sizes.items()}
    standbys = {name: clusters[name][2] for name in ("lose_a_standby", "lose_the_voters")}
    far_region = Cluster(t, [standbys["lose_the_voters"]])
    prometheus = Prometheus(t, keys, clusters | {"lose_the_voters": far_region})
    for name, node in standbys.items():
        clusters[name].nodes.remove(node)
        clusters[name].set_members()
        node.members = f"{node.id}={node.address}"
    for c in clusters.values():
        c.start()
    for c in clusters.values():
        c.ready()
    for name, node in standbys.items():
        take_in(clusters[name], [node])
    wait(lambda: len(prometheus.now("replog_serving == 1")) == len(t.nodes) - 1
         and not prometheus.now("ALERTS"), 15, "all members are scraped, and no alert is pending")
    healthy_since = time.time()
    time.sleep(PENDING_S + 1)
    equal(prometheus.since(healthy_since, 'ALERTS{alertstate="firing"}'), [], "alerts when idle")

    confirmed = run_scenarios(t, prometheus, clusters)
    equal({rule["alert"] for rule in alert_rules()} - confirmed, set(), "alerts without a scenario")
    equal(prometheus.since(healthy_since, 'ALERTS{alertstate="firing",cluster=~"healthy|"}'), [],
          "alerts of the healthy cluster, or of none")
    check_dashboard(prometheus, clusters)
