"""The cells of the table. Each takes a row, and the arguments that its column gives to `cross`. It
runs the row's commands, provokes its refusals, and changes its model. The view is checked next."""

import contextlib
import dataclasses
import json

import kafka_wire as wire
from harness import becomes, checkpoint_of, equal, sound, wait
from http_port import details, fetch, scrape
from kafka_clusters import connect
from kafka_groups import Group
from kafka_wire import WAIT_S, Record, batch
from model import DAY_MS, SOON_S, Log
from named_logs import Logs
from rows import records
from running import Sharer, Worker, append
from stage import refused, replog
from stock_grpc import fails

GROUP_LOG = "#kafka"


def on_log(log, run):
    """Runs a command with the name of a log. That of a topic with several partitions must fail."""
    if log.is_wide:
        run(log.name).fails("INVALID_ARGUMENT", log.address)
    return run(log.address).ok()


def check_usage_error(result, words):
    sound(result.rc == 2 and words in result.text, f"no refusal with {words!r}: {result}")


def check_readers_end(row, status, cause=None):
    for reader in row.readers:
        with refused(status, cause):
            reader.source.poll(WAIT_S)


def all_clients_go_on(row):
    row.write()
    row.read()


# ---- Set


def set_log(row, log, retain_ms):
    on_log(log, lambda name: row.stage.cli("log", "set", name, "--retain-ms", f"{retain_ms}ms"))
    log.retain_ms = retain_ms


def set_refuses_empty_name(row):
    with refused("INVALID_ARGUMENT"):
        row.stage.admin.set_log("", retain_ms=1)
    equal(row.stage.kafka().set("", retention_ms=1), wire.INVALID_TOPIC, "Kafka's refusal")


def set_log_by_log(row):
    for log in row.logs:
        set_log(row, log, 30 * DAY_MS)
        row.check()


def set_by_both_protocols(row):
    set_log_by_log(row)
    set_log(row, row.partitions[-1], DAY_MS)
    row.check()
    equal(row.stage.kafka().set(row.topic, retention_ms=30 * DAY_MS), 0, "Kafka's change")
    row.partitions[-1].retain_ms = 30 * DAY_MS


def set_keeps_records_through_other_policies(row):
    for policy in "delete", "compact,delete", "compact":
        equal(row.stage.kafka().set(row.topic, cleanup_policy=policy), 0, f"the policy {policy}")
        for log in row.partitions:
            log.check_kafka(row.stage.kafka())
    set_log_by_log(row)


def await_no_group_records(row):
    becomes(lambda: Log(GROUP_LOG).info(row.stage.admin).records, 0, 10, f"records of {GROUP_LOG}")
    row.stage.lead(row.stage.c.others(row.stage.c.leader())[0])  # which loads the groups again


def set_keeps_groups(row):
    row.stage.cli("log", "set", GROUP_LOG, "--retain-ms", "1ms").ok()
    await_no_group_records(row)


# ---- Truncate


def drops_read_records(row):
    """Returns the consumers that hold back the truncation."""
    holders = []
    for log in row.logs:
        (offset,) = log.positions.values()
        seq = log.seq(offset) - 1 if offset < log.end else row.stage.c.status()["commit_seq"]
        checkpoint_of(row.stage.c, seq)
        result = on_log(log, lambda name: row.stage.cli("truncate", "--upto", seq, log=name))
        holders += [holder["consumer"] for holder in result.json[0]["held_by"] if not holder["id"]]
        log.drop_before(offset)
        row.check()
    return holders


def drops_by_both_protocols(row):
    drops_read_records(row)
    row.read()
    for log in row.partitions:
        equal(row.stage.kafka().cut(row.topic, log.end, log.partition), (0, log.end), "the start")
        log.drop_before(log.end)


def compacts_and_refuses_delete_records(row):
    equal(row.stage.kafka().cut(row.topic, 1)[0], wire.POLICY, "DeleteRecords")
    drops_read_records(row)


def pending_job_holds_records(row):
    equal(drops_read_records(row), [Worker.NAME], "the holders")
    offset = row.log.commits[row.group]
    equal(row.stage.kafka().cut(row.topic, offset)[0], wire.POLICY, "DeleteRecords")


def truncate_keeps_groups(row):
    row.check_consumer(row.stage.kafka())  # the end of its session would add records
    row.stage.cli("truncate", "--upto", row.stage.c.status()["commit_seq"], log=GROUP_LOG).ok()
    await_no_group_records(row)


# ---- Delete and create again


def delete_refuses_empty_name(row, rows):
    with refused("INVALID_ARGUMENT"):
        row.stage.admin.delete_log("")
    equal(row.stage.kafka().delete(""), wire.INVALID_TOPIC, "Kafka's refusal")


def create_again(row):
    """The writers and the member of the group keep running."""
    equal(row.stage.kafka().topics([row.topic]), {row.topic: (wire.UNKNOWN_TOPIC, 0)}, "the topic")
    check_readers_end(row, "NOT_FOUND")
    old_seq = row.log.seq(row.log.first)
    row.expect(row.LOGS)
    row.create()
    row.check()
    with refused("OUT_OF_RANGE"):
        list(row.log.on(row.client).read(old_seq))
    row.readers = row.native_readers()
    all_clients_go_on(row)


def begins_empty(row, rows, *options):
    for log in row.logs:
        on_log(log, lambda name: row.stage.cli("log", "delete", name, *options))
    create_again(row)


def unhealthy_until_deleted_whole(row, rows):
    stage = row.stage
    wait(stage.is_healthy, 10, "the cluster is healthy")
    try:
        stage.cli("log", "delete", row.topic).fails("replog topic delete")
        stage.cli("log", "delete", row.logs[1].name).ok()
        wait(lambda: not stage.is_healthy(), 10, "the health shows the missing partition", 0.1)
        row.log.check_kafka(stage.kafka())
    finally:  # the other rows need a healthy cluster
        equal(stage.kafka().delete(row.topic), 0, "DeleteTopics")
    create_again(row)
    wait(stage.is_healthy, 10, "the cluster is healthy again")


def refused_without_force(row, rows):
    row.stage.cli("log", "delete", row.topic).fails("FAILED_PRECONDITION", Worker.NAME)
    equal(row.stage.kafka().delete(row.topic), wire.POLICY, "DeleteTopics")
    row.check()
    begins_empty(row, rows, "--force")


def all_groups_begin_again(row, rows):
    """The members join again before the next cell. If it deleted their topic during a rebalance,
    librdkafka 2.0 would begin the new one at the cached start of the old one."""
    for other in filter(lambda r: r.log.undecided, rows):
        row.stage.cli("log", "delete", GROUP_LOG, "--force").fails("open transactions")
        other.commit()
    row.stage.cli("log", "delete", GROUP_LOG).fails("FAILED_PRECONDITION", "--force")
    row.stage.cli("log", "delete", GROUP_LOG, "--force").ok()
    for other in rows:
        for log in other.logs:
            log.commits.clear()
            log.opened, log.unfinished = None, []
    for member in filter(None, (other.member for other in rows)):
        member.catch_up()


# ---- Copy


def copy_log(row, twins, name, *options):
    return twins[row].stage.cli("log", "copy", name, "--from", row.stage.c.endpoints, *options)


def in_order_of_copy(row):
    """A dead-letter log precedes its queue."""
    return sorted(row.logs, key=lambda log: not log.name.startswith("dead-"))


def copied(row, twins, *options):
    for log in in_order_of_copy(row):
        result = on_log(log, lambda name: copy_log(row, twins, name, *options))
        equal((result.json[0]["timers"], "timers" in result.text), (len(log.timers), False),
              f"the timers, and a warning of them in {result.text!r}")
    expect_copy(row, twins)


def as_copied(log):
    """Returns the stable records, with the times of their appends as event times."""
    return [r._replace(time=log.stamps[r.offset][1] // 1000)
            if r.time is None and r.offset in log.stamps and r.offset >= log.first else r
            for r in log.records[:log.stable]]


def expect_copy(row, twins):
    """A copy has new seqs and append times, and only the start of a share group."""
    twins[row].expect([dataclasses.replace(log, stamps={}, returned=[], undecided=[],
                                           opened=log.share_start(), unfinished=[],
                                           records=as_copied(log)) for log in row.logs])


def copied_only_into_named_log(row, twins, *options):
    check_usage_error(copy_log(row, twins, "", "--from-default-log"), "name")
    copy_log(row, twins, "former", "--from-default-log", *options).ok()
    source, log, target = row.log, Log("former", has_keys=True), twins[row].stage
    recent = as_copied(source)[source.first:]
    log.add(Record(*pair) for pair in source.keys() if pair[0] not in {r.key for r in recent})
    log.drop_before(log.end)
    log.add(recent)
    log.positions = {name: offset - source.first + log.first
                     for name, offset in source.positions.items()}
    log.check_native(target.admin)
    log.check_kafka(target.kafka())


def copied_into_existing_and_new_topic(row, twins):
    twins[row].create()
    copied(row, twins)
    twins[row].check()
    equal(twins[row].stage.kafka().delete(row.topic), 0, "deleting the first copy")
    twins[row].seen.clear()  # equal records of a new topic count as changed
    copied(row, twins)


def cut_partition_needs_new_topic(row, twins):
    """An existing partition begins at offset 0, and the source's last one no longer does."""
    twins[row].create()
    *whole, cut = row.logs
    for log in whole:
        on_log(log, lambda name: copy_log(row, twins, name))
    copy_log(row, twins, cut.name).fails("FAILED_PRECONDITION", "does not exist yet")
    equal(cut.info(twins[row].stage.admin).appended_records, 0, "the records of a refused copy")
    equal(twins[row].stage.kafka().delete(row.topic), 0, "deleting the first copy")
    copied(row, twins)


def copied_but_refuses_plain_target(row, twins):
    plain, target = Log(f"plain-{row.name}", has_keys=True), twins[row].stage
    target.admin.create_log(plain.name)
    copy_log(row, twins, plain.name, "--from-log", row.log.address).fails("FAILED_PRECONDITION")
    plain.check_native(target.admin)
    copied_into_existing_and_new_topic(row, twins)


def copy_refuses_group_log(row, twins):
    """Stored offsets refer to the ids of logs, which differ in the target."""
    copied(row, twins)
    check_usage_error(copy_log(row, twins, GROUP_LOG), "groups cannot be copied")


# ---- Export and import


def load(row, twins, name, export):
    return twins[row].stage.cli("append", "--file", "-", "--format", "json", log=name,
                                stdin=export.out)


def pipe(row, twins, name, *command):
    return load(row, twins, name, row.stage.cli(*command, log=name).ok())


def records_imported(row, twins, with_keys=False):
    """Records get new offsets."""
    twins[row].create()
    for log, new in zip(row.logs, twins[row].logs):
        if with_keys:
            pipe(row, twins, log.address, "scan").ok()
            new.add(Record(*pair, time=None) for pair in log.keys())
        export = row.stage.cli("read", log=log.address).ok()
        load(row, twins, log.address, export).ok()
        kept = {*log.last_offsets(), *(line.get("offset") for line in export.json)}
        new.add(r for r in log.visible(log.start) if r.offset >= log.first or r.offset in kept)


def keys_and_records_imported(row, twins):
    records_imported(row, twins, with_keys=True)


def imported_only_with_timers(row, twins):
    """The second log is left out, because its short TTLs would race with the import."""
    twins[row].create()
    pipe(row, twins, row.topic, "read").fails("INVALID_ARGUMENT", "--timers")
    pipe(row, twins, row.topic, "read", "--timers").ok()
    twins[row].log.add(row.log.records[row.log.first:])
    twins[row].log.timers = list(row.log.timers)


def import_refuses_group_log(row, twins):
    records_imported(row, twins)
    equal(Group(twins[row].stage.kafka(), "other").commit(row.topic, {0: 0}), [0], "a first group")
    pipe(row, twins, GROUP_LOG, "scan").fails(GROUP_LOG)


# ---- Restore, recover and archive


def only_kafka_clients_go_on(row):
    """replog's clients refuse the new cluster. New records pass the group member's old position."""
    row.check()
    with refused("FAILED_PRECONDITION", "other-cluster"):
        row.log.on(row.client).list_consumers()
    row.start_native()
    row.write()
    all_clients_go_on(row)


def records_move(row):
    for log in row.partitions:
        wait(lambda: log.info(row.stage.admin).archived_bytes, 20, f"{log.name} moves", 0.1)


def waiting_jobs_move(row):
    """The number of waiting jobs is an estimate within the archive, so the worker runs first."""
    records_move(row)
    row.read()


def default_records_move(row):
    def has_moved():
        total = row.stage.cli("archive", "status").json[0]["archived_bytes"]
        return total > sum(info.archived_bytes for info in row.stage.admin.logs())

    wait(has_moved, 20, "the default log moves", 0.1)


def records_stay_local(row):
    equal({log.info(row.stage.admin).archived_bytes for log in row.logs}, {0}, "archived bytes")


# ---- Full disks


def check_writes_lack_space(row):
    """The running producer repeats its records until the column has made room."""
    leader = Logs(row.stage.t, row.stage.c.leader())  # the library would retry until its deadline
    fails(lambda: leader.put(row.log.address, b"refused"), "RESOURCE_EXHAUSTED")
    if row.topic:
        equal(row.stage.kafka().produce(row.topic, batch(records("refused"))), (wire.STORAGE, -1),
              "Kafka's refusal")
        row.producer.send(row.log, records("delayed"))


def only_reads(row):
    check_writes_lack_space(row)
    row.read()


def only_reads_with_new_member(row):
    row.start_member()
    only_reads(row)


def changes_rights_and_reads(row):
    for verb in ("add", "delete"):
        equal(len(row.acl(verb, "--operation", "delete", "--topic", row.topic)), 1, "the changes")
    row.stage.cli("user", "set", row.name, stdin=row.PASSWORD.encode()).ok()
    only_reads_with_new_member(row)


def commits_and_reads(row):
    row.commit()
    only_reads(row)


def refuses_leases(row):
    check_writes_lack_space(row)
    leader = Logs(row.stage.t, row.stage.c.leader())
    fails(lambda: leader("Work", log=row.topic, consumer=Worker.NAME, take=1), "RESOURCE_EXHAUSTED")
    equal(row.readers[0].source.poll(1), None, "the job of the running worker, which waits")
    row.member.catch_up()


# ---- The status page


def page_has_its_consumer(row, node):
    becomes(lambda: {c["name"]: c["lag"] > 0
                     for c in json.loads(fetch(node, "/status.json"))["consumers"]},
            {name: offset < row.log.end for name, offset in row.log.positions.items()},
            SOON_S, "the consumers that lag")


def page_has_its_lags(row, node):
    def shown():
        topic = details(node, "topic", row.topic)
        return ({p["partition"]: (p["start_offset"], p["end_offset"], p["lag"])
                 for p in topic["partitions"]["rows"]},
                {g["name"]: g["lag"] for g in topic["groups"]["rows"]}, topic["item"]["timers"])

    logs = row.partitions
    partitions = {x.partition: (x.start, x.end, x.end - min(
        *x.commits.values(), *x.positions.values(), *x.pending)) for x in logs}
    groups = {name: sum(x.end - x.commits[name] for x in logs) for name in row.log.commits}
    if row.log.opened is not None:
        groups[Sharer.NAME] = lag = len(row.log.unshared())
        partitions[0] = (*partitions[0][:2], max(partitions[0][2], lag))
    becomes(shown, (partitions, groups, len(row.log.timers)), SOON_S, "the topic on the page")


def page_has_its_jobs(row, node):
    page_has_its_lags(row, node)
    becomes(lambda: [q["lag"] for q in details(node, "topic", row.topic)["queues"]["rows"]],
            [row.log.end - row.log.positions[Worker.NAME] + len(row.log.pending)], SOON_S, "jobs")


# ---- TLS and rights


def refuses_strangers(row):
    c, tls = row.stage.c, replog.Tls(ca=row.stage.keys.path("ca.crt"))
    with replog.Client(c.endpoints, tls=tls, timeout=WAIT_S) as client, refused("UNAUTHENTICATED"):
        list(row.log.on(client).read())
    context = row.stage.keys.client_context()
    context.set_alpn_protocols([])
    for k in (connect(c), connect(c, context)) if row.topic else ():
        reply = k.send(wire.FETCH, 5, wire.fetch_body(row.topic, {0: row.log.start})).rest()
        sound(row.topic.encode() not in reply, "a fetch without credentials has a reply")


@contextlib.contextmanager
def left_with(row, rows, grants):
    saved, row.role, row.grants = (row.role, row.grants), "logs", grants
    row.stage.write_access(rows)
    yield
    row.check()
    row.role, row.grants = saved
    row.stage.write_access(rows)


def check_log_is_denied(row, log):
    """The running clients can neither write, nor read a new record."""
    append(row.stage.admin, log, records("secret"))
    with refused("PERMISSION_DENIED"):
        append(row.client, log, records("refused"))
    with refused("PERMISSION_DENIED"):
        row.readers[log.partition].source.poll(WAIT_S)
    if row.topic:
        row.producer.send(log, records("refused"))
        equal(row.producer.results(), ["TOPIC_AUTHORIZATION_FAILED"], "the producer's refusal")
        wait(lambda: row.member.poll() or "TOPIC_AUTHORIZATION_FAILED" in row.member.errors, 10,
             "the member's refusal")
        equal(row.member.uncommitted, [], "the records of a member without the right")


def open_readers_again(row):
    for reader in row.readers:
        reader.source.close()
    row.readers = row.native_readers()


def denies_log(row, rows):
    with left_with(row, rows, [f"read {row.group}"]):
        check_log_is_denied(row, row.log)
    open_readers_again(row)
    if row.topic:
        row.producer.refresh(row.topic)


def denies_log_by_acl(row, rows):
    def change(verb, n_acls):
        row.acl(verb, "--deny", "--operation", "all", "--topic", row.topic)
        becomes(lambda: {scrape(node, row.stage.keys)["replog_acls"] for node in row.stage.c.nodes},
                {n_acls}, SOON_S, "the ACLs of all members")

    change("add", len(row.acls) + 1)
    check_log_is_denied(row, row.log)
    change("delete", len(row.acls))
    open_readers_again(row)
    row.producer.refresh(row.topic)


def denies_one_partition(row, rows):
    log = row.partitions[-1]
    with left_with(row, rows, [grant for grant in row.grants if grant != f"append {log.name}"]):
        check_log_is_denied(row, log)
        row.producer.refresh(row.topic)
        row.producer.write(row.log, records("permitted"))
    open_readers_again(row)


def denies_group(row, rows):
    with left_with(row, rows, [grant for grant in row.grants if grant != f"read {row.group}"]):
        row.write()
        becomes(lambda: row.member.commit(row.log, row.log.end), "GROUP_AUTHORIZATION_FAILED",
                SOON_S, "the commit of the running member")
