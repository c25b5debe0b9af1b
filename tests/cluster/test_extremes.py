"""Passes the largest and the most numerous records, keys and names through every way out.

grpcio has its default limit of 4 MiB here. --seed gives other batches, orders and seqs.
"""

import hashlib
import itertools
import os
import random

import pytest

import archives
import node_client
import python_client
from client_driver import LANGUAGES, Driver, for_each_language
from extremes import (KEY_BYTES, VALUE_BYTES, append_all, cluster_from, extreme_batches,
                      from_driver, from_grpc, from_json, full_batch, fullest_batch, lead_in,
                      longest_name, pairs_of, restored_cluster, same)
from harness import check, equal, wait
from jobs import Jobs
from named_logs import SMALL_WAL, Logs
from operations import change, join
from stock_grpc import T
from versions import current, install, release

pytestmark = pytest.mark.timeout(600)
LOG, CONSUMER = longest_name("log"), longest_name("consumer")


def at_low_and_high_seqs(behaviour):
    """Defines two tests. `behaviour` receives the Test and a seq. No double holds a high one."""
    for name, bits in (("low", (1, 7)), ("high", (54, 62))):
        def test(t, bits=bits):
            behaviour(t, (1 << random.randint(*bits)) + 1)
        test.__module__ = behaviour.__module__
        behaviour.__globals__[f"test_{behaviour.__name__}_at_{name}_seqs"] = test


def begin(t, seq, extra=()):
    c = cluster_from(t, seq, extra)
    logs = Logs(t, c[1])
    logs.create(LOG)
    return c, logs


def fill(logs):
    """Returns the records that it has appended to the default log and to LOG."""
    return {log: append_all(logs, log, extreme_batches()) for log in ("", LOG)}


def scanned(logs, log, **fields):
    return [(p.key, p.value, p.seq) for reply in logs.open("Scan", log=log, **fields)
            for p in reply.pairs]


def check_content(logs, content, what, local=False):
    for log, records in content.items():
        same(from_grpc(logs.read(log, local=local)), records, f"records {what}")
        same(scanned(logs, log, stale=local), pairs_of(records), f"keys {what}")


def follow(logs, log):
    """Returns the replies of a read that has reached the end of the log."""
    replies = logs.open("Read", log=log, follow=True, from_end=True)
    next(replies)
    return replies


def first_records(replies, n):
    return from_grpc(itertools.islice((r for reply in replies for r in reply.records), n))


def in_parallel(logs, path, requests):
    call = logs.channel.unary_unary(f"/replog.v1.{path}", lambda m: m.SerializeToString())
    for at in range(0, len(requests), 64):
        for reply in [call.future(r, timeout=6 * T) for r in requests[at:at + 64]]:
            reply.result()


def test_only_a_batch_that_exceeds_a_reply_is_divided(t):
    _, logs = begin(t, 2)
    records = append_all(logs, LOG, [lead_in(), fullest_batch()])
    replies = [reply for reply in logs.open("Read", log=LOG) if reply.records]
    equal([reply.records[-1].ends_batch for reply in replies], [True, False, True], "the ends")
    check(4 * 2**20 - 1024 < replies[1].ByteSize() <= 4 * 2**20, "the first part fills its reply")
    same(first_records(replies, None), records, "records")


@for_each_language
def omitted_offsets_are_restored(t, connect):
    """A member of 0.8 omits them if the batch then fits one reply. This version divides it."""
    c = release(t, "0_8").cluster(1)
    (logs := Logs(t, c[1])).create(LOG)
    live = follow(logs, LOG)
    batch = [(b"k" + key[1:], value) for key, value in fullest_batch()]
    batch[5:7] = [(b"other", b""), (b"k", None)]
    records = append_all(logs, LOG, [lead_in(), batch, [(b"k", b"last")]])
    same(first_records(live, len(records)), records, "followed records")
    for omits, prefix in itertools.product((True, False), (b"", b"k")):
        if not omits and c[1].program != t.replogd:
            install(c[1], current(t))
        replies = Logs(t, c.leader()).open("Read", log=LOG, key_prefix=prefix, markers=True)
        largest = max((reply.records for reply in replies), key=len)
        equal([r.offset for r in largest if r.HasField("offset")] == [1], omits, "omitted offsets")
        client = connect(c.endpoints)
        client.call("use", LOG)
        client.call("extras")
        client.call("open", prefix=prefix)
        same([(row[0], row[5]) for row in client.rows("next", len(records))],
             [(r[0], i) for i, r in enumerate(records) if r[1].startswith(prefix)], "offsets")


def test_a_read_continues_within_a_divided_batch(t):
    _, logs = begin(t, 1 << 40)
    logs("CreateConsumer", log=LOG, consumer={"name": CONSUMER})
    live = follow(logs, LOG)
    records = append_all(logs, LOG, [fullest_batch()])
    same(first_records(live, len(records)), records, "followed records")
    first = next(logs.open("Read", log=LOG, consumer=CONSUMER))
    check(first.cluster_id and first.log_id and first.consumer_as_of_seq, "the ids of a read")
    check(not first.records[-1].ends_batch, "the batch is divided")
    same(from_grpc([*first.records, *logs.read(LOG, from_seq=first.next_seq)]), records, "records")


@for_each_language
def a_seek_takes_effect_after_a_divided_batch(t, connect):
    c, logs = begin(t, 1 << 40)
    records = append_all(logs, LOG, [lead_in(), fullest_batch(), lead_in()])
    client = connect(c.endpoints)
    client.call("use", LOG)
    client.call("create-consumer", CONSUMER, 0)
    client.call("open", consumer=CONSUMER)
    client.call("next", 2)
    logs("CommitPosition", log=LOG, name=CONSUMER, next_seq=records[0][0], seek=True)
    equal(client.status("commit", "keep=1", "wait=1"), "ABORTED", "a commit after the seek")
    same(from_driver(client.rows("next", 65535)), [*records[2:-1], records[0]], "records")


@at_low_and_high_seqs
def all_reach_grpc(t, seq):
    _, logs = begin(t, seq)
    for log in ("", LOG):
        live = follow(logs, log)
        records = append_all(logs, log, extreme_batches())
        same(first_records(live, len(records)), records, "followed records")
        check_content(logs, {log: records}, "of a read")
        same([r.seq for r in logs.read(log, markers=True) if r.op <= logs.pb.DELETE],
             [r[0] for r in records], "records among markers")
        low, high = sorted(random.sample(range(len(records)), 2))
        same(from_grpc(logs.read(log, from_seq=records[low][0], to_seq=records[high][0])),
             records[low:high + 1], "a range")
        pairs = pairs_of(records)
        same(scanned(logs, log, reverse=True), pairs[::-1], "a reversed scan")
        for key, value, at in [p for p in pairs if len(p[1]) == VALUE_BYTES]:
            same([logs("Get", log=log, key=key).value], [value], "a get")
            same(scanned(logs, log, prefix=key, from_key=key), [(key, value, at)], "a prefix")
            equal(logs.seqs(log, key_prefix=key), [at], "records with the longest prefix")


@at_low_and_high_seqs
def all_reach_the_libraries(t, seq):
    c, logs = begin(t, seq)
    records = append_all(logs, LOG, extreme_batches())
    pairs = pairs_of(records)
    for language in LANGUAGES:
        client, name = Driver(t, language, c.endpoints), longest_name(language)
        client.call("use", LOG)
        client.call("create-consumer", name, 1)
        client.call("open", consumer=name, follow=1)
        same(from_driver(client.rows("next", len(records))), records, f"records in {language}")
        client.call("commit", wait=1)
        equal(logs.seqs(LOG, consumer=name), [], f"records after the commit of {language}")
        same(client.rows("scan", b""), pairs, f"keys in {language}")
        same(client.value("get", pairs[-1][0]), pairs[-1][1:], f"a get in {language}")
        client.close()


@at_low_and_high_seqs
def all_are_exported_and_copied(t, seq):
    def check_copy(log, records, keys):
        # A copy adds times, which make the fullest batch large: plain gRPC reads it in pieces.
        same([r[1:] for r in from_json(c.read("--log", log))], [r[1:] for r in records], log)
        same([p[:2] for p in scanned(logs, log)], [p[:2] for p in pairs_of(keys)], f"keys of {log}")

    c, logs = begin(t, seq)
    content = fill(logs)
    records, export = content[LOG], c.cli("--log", LOG, "read").ok()
    same(from_json(export.json), records, "the export")
    logs.create("import")
    c.cli("--log", "import", "append", "--file", "-", "--format", "json", stdin=export.out).ok()
    check_copy("import", records, records)
    copy = ["log", "copy", "--from", c.endpoints]
    c.cli(*copy, "default", "--from-default-log", call_ms=60000).ok()
    check_copy("default", content[""], content[""])
    upto = logs.put(LOG, b"")
    later = append_all(logs, LOG, [lead_in(), fullest_batch()])
    logs("Truncate", log=LOG, upto=upto)
    wait(lambda: logs.info(LOG).records == len(later), 30, "the truncation")
    c.cli(*copy, longest_name("copy"), "--from-log", LOG, call_ms=60000).ok()
    check_copy(longest_name("copy"), later, records + later)


@at_low_and_high_seqs
def all_reach_backups_and_new_members(t, seq):
    c, logs = begin(t, seq, [*SMALL_WAL, "--pending-bytes", "4M", "--peer-window-bytes", "64K"])
    content = fill(logs)
    logs.create("later")
    logs.fill("later", 2000)  # the default log is carried once named logs outweigh it
    wait(lambda: logs.wal_first_seq(c[1]) > content[LOG][-1][0], 60, "only the store has records")
    backup = os.path.join(t.dir, "backup")
    c.cli("backup", backup, call_ms=60000).ok()
    c.cli("backup", "verify", backup).ok()
    check_content(Logs(t, restored_cluster(t, backup, "restored")[1]), content, "after a restore")
    pieces = logs.channel.unary_stream("/replog.v1.Admin/Backup")(b"", timeout=6 * T)
    check(sum(map(len, pieces)) > sum(len(r[2] or b"") for r in content[LOG]), "a backup in gRPC")
    join(c, t.node(2))
    change(c, "add", "2", "--learner")
    wait(lambda: c.status(at=c[2])["leader"] == 1, 60, "the new member knows its leader")
    new = Logs(t, c[2])
    content[LOG] += append_all(new, LOG, [lead_in(), fullest_batch()])  # forwarded and replicated
    wait(lambda: c.member(2)["applied_seq"] >= content[LOG][-1][0], 60, "the new store is filled")
    check_content(new, content, "of a new member", local=True)
    c.cli("verify", call_ms=60000).ok()


@at_low_and_high_seqs
def all_return_from_the_archive(t, seq):
    where = archives.place(t)
    c, logs = begin(t, seq, archives.options(where))
    c.cli("archive", "enable", "--keep-ms", "20s").ok()
    content = fill(logs)
    size_bytes = logs.info(LOG).bytes
    logs.create("later")
    logs.fill("later", 2000)
    archives.await_status(c, "the records have moved",
                          lambda s: s["archived_bytes"] >= 2 * size_bytes - (1 << 20), 60)
    check_content(logs, content, "in the archive")
    archives.check_is_sound(c)
    archives.await_backup(c)
    c.stop()
    check_content(Logs(t, archives.restored(t, where, "restored")[1]), content, "after a restore")


@at_low_and_high_seqs
def all_become_jobs(t, seq):
    _, logs = begin(t, seq)
    records, got = append_all(logs, LOG, extreme_batches()), []
    queue = Jobs(logs, LOG, CONSUMER).create(lease_ms=600000)
    first = queue.one()
    logs.create(longest_name("results"))
    results = append_all(logs, longest_name("results"), [fullest_batch()], job=queue.lease(first))
    same(from_grpc(logs.read(longest_name("results"))), results, "the results of a job")
    while len(got) + 1 < len(records):
        jobs = queue.take(wait_ms=20000)
        check(jobs, f"a job after {len(got)} others")
        equal(list(queue.work(done=jobs).lost), [], "lost leases")
        got += [job.record for job in jobs]
    same(sorted(r[:3] for r in from_grpc([first.record, *got])), [r[:3] for r in records], "jobs")
    equal(queue.counts(), (0, 0, 0), "unfinished jobs")


WORKER_PY = """import hashlib, itertools, sys
from replog import Client
with Client(sys.argv[1]) as client, client.log(sys.argv[2]).work(sys.argv[3]) as worker:
    for job in itertools.islice(worker, int(sys.argv[4])):
        print(job.seq, hashlib.sha256(job.key + job.value).hexdigest())
        job.done()
"""
WORKER_JS = """import { createHash } from "node:crypto";
import { Client } from "replog";
let [endpoints, log, name, left] = process.argv.slice(2);
const client = new Client(endpoints);
for await (const job of client.log(log).work(name)) {
  console.log(`${job.seq}`, createHash("sha256").update(job.key).update(job.value).digest("hex"));
  await job.done();
  if (--left === 0) break;
}
await client.close();
"""
WORKER_SH = """echo $REPLOG_JOB_SEQ $({ printf %s "$REPLOG_JOB_KEY"
    printf %s "$REPLOG_JOB_KEY_B64" | base64 -d; cat; } | sha256sum | cut -c 1-64)"""


@at_low_and_high_seqs
def the_largest_jobs_reach_each_worker(t, seq):
    c, logs = begin(t, seq)
    records = append_all(logs, LOG, [full_batch(3, KEY_BYTES),
                                     [(b"\xff" * KEY_BYTES, bytes(VALUE_BYTES))] * 2])
    wanted = [f"{at} {hashlib.sha256(key + value).hexdigest()}" for at, key, value, _ in records]
    arguments = [c.endpoints, LOG, CONSUMER, len(records)]
    for argv in ([*python_client.PYTHON, "-c", WORKER_PY, *arguments],
                 ["node", node_client.program(t, "worker.mjs", WORKER_JS), *arguments],
                 [t.replog, "-e", c.endpoints, "--log", LOG, "work", CONSUMER, "--until-empty",
                  "--", "sh", "-c", WORKER_SH]):
        Jobs(logs, LOG, CONSUMER).create(ordered=True)
        same(t.run(*argv).ok().out.decode().splitlines(), wanted, f"jobs of {argv[0]}")
        logs("DeleteConsumer", log=LOG, name=CONSUMER)


@at_low_and_high_seqs
def the_longest_lists_are_whole(t, seq):
    c, logs = begin(t, seq, ["--sync", "none"])
    pb, names = logs.pb, [longest_name(f"a{i:05}") for i in range(16383)]
    in_parallel(logs, "Logs/CreateLog", [pb.CreateLogRequest(log=name) for name in names])
    every, names = [*names, LOG], names[:1024]
    in_parallel(logs, "Log/OpenSession", [pb.OpenSessionRequest(name=name) for name in names])
    same([line["name"] for line in c.cli("log", "list").ok().json], every, "logs")
    same([i.name for i in logs("ListLogs").logs], every[:1000], "the first logs")
    same(sorted(line["name"] for line in c.cli("session", "list").ok().json), names, "sessions")
    for log in ("", LOG):
        in_parallel(logs, "Logs/CreateConsumer", [
            pb.CreateConsumerRequest(log=log, consumer={"name": name, "hold": True,
                                                        "shared": bool(log)}) for name in names])
        upto, scope = logs.put(log, b"k"), ["--log", log] * bool(log)
        same([x.name for x in logs("ListConsumers", log=log).consumers], names, "consumers")
        same([x["name"] for x in c.cli(*scope, "consumer", "list").ok().json], names, "consumers")
        check(c.cli(*scope, "truncate", "--upto", str(upto)).ok().json[0]["held_by"], "holders")
    check(c.status(), "the status")
    for language in LANGUAGES:
        client = Driver(t, language, c.endpoints)
        same([row[0] for row in client.rows("logs")], every, f"logs in {language}")
        client.call("use", LOG)
        same([row[0] for row in client.rows("consumers")], names, f"consumers in {language}")
    backup = os.path.join(t.dir, "backup")
    c.cli("backup", backup, call_ms=60000).ok()
    restored = restored_cluster(t, backup, "restored")
    equal([len(restored.cli(kind, "list").ok().json) for kind in ("log", "consumer", "session")],
          [len(every), len(names), len(names)], "the lists after a restore")
    join(c, t.node(2))
    change(c, "add", "2", "--learner")
    end = c.status()["commit_seq"]
    wait(lambda: c.member(2)["applied_seq"] >= end, 60, "the new store is filled")
    c.cli("verify", call_ms=60000).ok()


@at_low_and_high_seqs
def the_most_parked_jobs_are_listed_and_retried(t, seq):
    c, logs = begin(t, seq)
    seqs = [r[0] for r in append_all(logs, LOG, [[(b"", b"v")] * 16384])]
    queue = Jobs(logs, LOG, CONSUMER).create(attempts=1, lease_ms=600000)
    while queue.counts()[2] < len(seqs):
        queue.work(release=queue.take(wait_ms=20000))
    same(queue.listed(), [(at, "PARKED", 1) for at in seqs], "parked jobs")
    same([line["seq"] for line in c.cli("--log", LOG, "consumer", "jobs", CONSUMER).ok().json],
         seqs, "jobs on the command line")
    equal(queue("RetryJobs").retried, len(seqs), "retried jobs")
