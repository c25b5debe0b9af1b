"""All features at once for --minutes, with a fault or an operator's action about every minute."""

import json
import math
import os
import pathlib
import random
import time

import archives
from actions import WIDE_QUOTA, Actions
from certificates import Certificates
from common import check_alive, check_said, verify
from gauges import PLAIN_FILE, Gauges, memory_limit_mib
from harness import check
from kafka_clusters import add_port, bootstrap
from s3_servers import BUCKET, S3Server
from standbys import add_standbys
from traffic import (
    BOOKS,
    COMPACTED,
    GRANTS,
    LANES,
    LARGE,
    MAX_MESSAGE_BYTES,
    MECHANISMS,
    PASSWORD,
    PATIENCE_S,
    SHARE_GROUP,
    TOPICS,
    USER,
    Traffic,
)

LEAST_MINUTES = 3  # retention and compaction need this time
LEVEL_MINUTES = 120  # a shorter run is still filling its buffers in the second quarter
SAMPLE_S = 5
DAMAGE_EVENTS = "(scrub|read)_found_damage|store_(damaged|has_gap)|damaged_(log|store)_set_aside"


def draw_plan(minutes):
    """Returns actions with their members. From an hour on, all quarters have the same ones."""
    n, repeats = len(Actions.NAMES), 4 if minutes >= 60 else 1
    return [(name, random.choice((2, 3))) for _ in range(math.ceil(minutes / repeats / n))
            for name in random.sample(Actions.NAMES, n)] * repeats


def start_cluster(t, keys, retention_s):
    """Only the limits for the disk and the scrub's first wait are below their defaults."""
    keys.tls("client", "app", "--role", "append").ok()
    (access := pathlib.Path(t.dir, "access.conf")).write_text(f"[logs]\napp = {GRANTS}\n")
    os.environ["AWS_CA_BUNDLE"], age = keys.path("ca.crt"), f"{retention_s}s"
    c = t.cluster(3, [*archives.place(t, S3Server(t.dir, "minio", keys).location),
                      "--access", str(access), "--retain-ms", age, "--transactional-id-ms", age,
                      "--segment-bytes", "8M", "--local-bytes", f"{retention_s * 100}K",
                      "--scrub-start-ms", "1s"],
                  start=False, tls=keys)
    for node in c.nodes:
        add_port(node).extra += ["--rack", str(node.id)]
    c.start().ready()
    add_standbys(c, 1)
    c.cli("archive", "enable", "--keep-ms", f"{retention_s // 2}s").ok()
    for topic in (*TOPICS, *BOOKS):
        settings = ([f"retention.ms={age}"] if topic not in COMPACTED else [
            "cleanup.policy=compact", "max.compaction.lag.ms=10s", f"delete.retention.ms={age}"])
        settings += [f"max.message.bytes={MAX_MESSAGE_BYTES}"] * (topic == LARGE)
        c.cli("topic", "create", topic, "--partitions", len(LANES),
              *(f"--config={setting}" for setting in settings)).ok()
    c.cli("user", "set", USER, stdin=PASSWORD.encode()).ok()
    c.cli("acl", "add", USER, "--operation=read", "--operation=write", "--group=app-*",
          *(f"--topic={topic}" for topic in MECHANISMS)).ok()
    c.cli("quota", "set", "--default-user", *WIDE_QUOTA).ok()
    c.cli("group", "set", SHARE_GROUP, "share.auto.offset.reset=earliest",
          "share.record.lock.duration.ms=5000",
          "share.delivery.count.limit=100").ok()
    return c


def watch(c, actions, traffic, gauges, limit_mib):
    while not traffic.ended.wait(SAMPLE_S) and traffic.is_writing:
        gauges.sample(c.nodes, f"{c.test.dir}/minio/data/{BUCKET}", traffic.latencies)
        gauges.check_progress(traffic.progress(), now_s := time.monotonic(), PATIENCE_S,
                              traffic.excused(now_s - actions.elected_s))
        check(gauges.peak_mib <= limit_mib, f"memory is {gauges.peak_mib} MiB, limit {limit_mib}")


def sync_a_file(path, traffic):
    """Measures the machine without replog. If this p99 grows too, the machine was not quiet."""
    with open(path, "wb", buffering=0) as file:
        for _ in traffic.ticks():
            began = time.monotonic()
            os.pwrite(file.fileno(), b"x" * 4096, 0)
            os.fdatasync(file.fileno())
            traffic.latencies[PLAIN_FILE].append(time.monotonic() - began)
            if not traffic.is_writing:
                return


def report(out, gauges, minutes):
    from plots import draw_lines  # only this needs Matplotlib
    out.with_suffix(".json").write_text(json.dumps(gauges.panels))
    out.with_suffix(".svg").write_text(draw_lines(gauges.panels, "minutes"))
    for name, values in gauges.quarters(minutes).items():
        print(f"{name:30}", *(f"{value:8.1f}" for value in values))
    print(f"longest stall: {gauges.longest[0]:.0f} s, {gauges.longest[1]}")
    print(f"peak of memory: {gauges.peak_mib:.0f} MiB; plots: {out}.svg")


def test_everything_at_once(t, pytestconfig):
    minutes, limit_mib = max(pytestconfig.option.minutes, LEAST_MINUTES), memory_limit_mib()
    plan, keys = draw_plan(minutes), Certificates(t).for_cluster()
    retention_s = 300 if minutes >= LEVEL_MINUTES else 120
    c = start_cluster(t, keys, retention_s)
    (actions := Actions(c, keys)).lead(c[1])
    traffic, gauges = Traffic(c, bootstrap(c), keys, retention_s), Gauges()
    out = pathlib.Path(t.replog).parents[1] / "soak"

    def run_until(step):
        while True:
            traffic.raise_errors()
            check_alive(c.nodes)
            if time.monotonic() >= gauges.began + 60 * minutes * step / len(plan):
                return
            time.sleep(0.5)

    try:
        traffic.begin()
        traffic.latencies[PLAIN_FILE] = []
        traffic.start(sync_a_file, f"{t.dir}/plain", traffic)
        traffic.start(watch, c, actions, traffic, gauges, limit_mib)
        with open(f"{t.dir}/actions.log", "w", buffering=1) as log:
            for step, (name, member) in enumerate(plan):
                run_until(step + 0.5)
                # Each election prolongs the session of a lost member, in the end beyond retention.
                while name in Actions.ELECTIONS and any(
                        gauges.stall_s(n) > 3 * SAMPLE_S for n in traffic.group_counters):
                    time.sleep(0.5)
                    run_until(step)
                print(time.strftime("%T", time.gmtime()), name, member, file=log)
                actions.run(name, c[member])
        run_until(len(plan))
        check(archives.status(c)["archived_bytes"], "no records have moved to the archive")
        traffic.drain()
    finally:
        traffic.ended.set()
        report(out, gauges, minutes)
    print(f"{sum(s.acknowledged for lanes in traffic.streams.values() for s in lanes)} records "
          f"accounted for, through {len(plan)} actions\n{dict(traffic.counts)}")
    check(all(p["start"] for p in actions.cli("topic", "describe", "events")[0]["partitions"]),
          "retention has dropped nothing")
    check(min(traffic.compacted.values()) > 0, f"too little is compacted: {traffic.compacted}")
    actions.cli("verify")
    archives.check_is_sound(c)
    c.stop()
    for node in c.nodes:
        verify(t, node.dir)
    check_said(c.nodes, f"majority_lost|{DAMAGE_EVENTS}")
    if minutes >= LEVEL_MINUTES:
        gauges.check_level(minutes)
