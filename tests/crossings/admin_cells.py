"""The cells for the verbs of `replog topic` and `replog group` that administer. See cells.py."""

import dataclasses

from cells import all_clients_go_on, check_usage_error, create_again, drops_read_records
from harness import equal
from kafka_groups import Group
from kafka_transactions import PRODUCER_FENCED
from model import DAY_MS
from rows import HOUR_MS
from running import Worker
from stage import refused


def topic(row, verb, *options):
    return row.stage.cli("topic", verb, row.topic, *options)


def group(row, verb, *options):
    return row.stage.cli("group", verb, row.group, *options)


def is_no_topic(row):
    for verb in ("create", "describe", "delete"):
        check_usage_error(topic(row, verb), "a topic's name")
    check_usage_error(group(row, "seek", "--to", "end", "--topic", ""), "a topic's name")


# ---- Topics


def described(row):
    (shown,) = topic(row, "describe").ok().json
    equal([(p["start"], p["end"]) for p in shown["partitions"]],
          [(log.start, log.end) for log in row.partitions], "the partitions")
    lag = sum(log.end - log.commits[row.group] for log in row.partitions)
    equal([r["lag"] for r in shown["readers"] if r["name"] == row.group], [lag], "its group")
    equal(group(row, "describe").ok().json[0]["lag"], lag, "the group's lag")
    equal(topic(row, "list").ok().json[0]["records"],
          sum(log.end - log.start for log in row.partitions), "the listed records")


def deleted(row):
    if row.name == "queue":
        topic(row, "delete").fails("FAILED_PRECONDITION", "holds")
        row.stage.cli("consumer", "delete", Worker.NAME, log=row.log.address).ok()
    for name in dict.fromkeys(log.topic for log in row.logs):
        row.stage.cli("topic", "delete", name).ok()
    create_again(row)


def widened(row, *options):
    """Then creates the topic again, because the model has only the usual partitions. It needs a new
    member: after a rebalance, librdkafka 2.0 begins at the cached start of the deleted topic."""
    n = len(row.partitions)
    topic(row, "set", "--partitions", n + 1, *options).ok()
    new = dataclasses.replace(row.LOGS[0], partition=n, retain_ms=row.log.retain_ms, is_wide=False)
    if not row.log.is_wide:
        with refused("INVALID_ARGUMENT", "whole-topic"):
            row.log.on(row.client).list_consumers()
        row.log.is_wide = True
        row.start_native()
    for log in (*row.partitions, new):
        log.check_native(row.stage.admin)
        log.check_kafka(row.stage.kafka())
    row.check_settings(row.stage.kafka())
    all_clients_go_on(row)
    row.member.client.close()
    row.member = None
    deleted(row)
    row.start_member()


def widened_with_new_retention(row):
    for log in row.partitions:
        log.retain_ms = 30 * DAY_MS
    widened(row, "--config", "retention.ms=30d")


def refused_for_its_old_keys(row):
    topic(row, "set", "--config", "cleanup.policy=compact").fails("has dropped records")


def gets_view(row, view="true"):
    """A compacted topic stays as it is. A truncation then compacts the others."""
    row.SETTINGS = {**row.SETTINGS, "cleanup.policy": "compact", "replog.kv.view": view}
    topic(row, "set", "--config", "cleanup.policy=compact", "--config", f"replog.kv.view={view}",
          "--config", f"max.compaction.lag.ms={HOUR_MS}").ok()
    for log in row.partitions:
        if not log.is_compacted:
            log.is_compacted, log.has_keys, log.deleted = True, view == "true", log.first
        log.retain_ms = HOUR_MS
    if not row.log.undecided:  # or a scan would wait for the transaction
        row.check()
    all_clients_go_on(row)
    if row.name == "open":
        row.commit()
        row.read()
    drops_read_records(row)


def compacts_without_view(row):
    gets_view(row, "false")


def created_only_once(row):
    n = len(row.partitions)
    equal(topic(row, "create", "--partitions", n).ok().json[0]["created"], False, "created")
    topic(row, "create", "--partitions", n + 1).fails("ALREADY_EXISTS")


# ---- Groups


def stop_member(row):
    """A static member stays in its group until it is removed."""
    row.member.client.close()
    row.member, outsider = None, Group(row.stage.kafka(), row.group)
    for outsider.id in outsider.describe()[2]:
        outsider.leave()


def change_stopped_group(row, *command):
    group(row, *command).fails("FAILED_PRECONDITION", "has members")
    row.check()
    stop_member(row)
    group(row, *command).ok()


def skips_one_record(row):
    offset = row.log.commits[row.group] + 1
    change_stopped_group(row, "seek", "--partition", 0, "--to", offset)
    row.log.commits[row.group] = offset
    row.check()
    row.start_member()
    all_clients_go_on(row)


def reads_from_the_start(row):
    change_stopped_group(row, "delete")
    for log in row.partitions:
        del log.commits[row.group]
    row.check()
    row.start_member()
    all_clients_go_on(row)


# ---- Transactions


def listed_logs(row):
    return [x["logs"] for x in row.stage.cli("transaction", "list").ok().json
            if x["id"] == row.name]


def has_nothing_to_abort(row, status="FAILED_PRECONDITION"):
    equal(listed_logs(row), [], "its open transactions")
    row.stage.cli("transaction", "abort", row.name).fails(status)


def has_no_transactional_id(row):
    has_nothing_to_abort(row, "NOT_FOUND")


def listed_and_aborted(row):
    equal(listed_logs(row), [row.log.name], "the logs of the transaction")
    row.stage.cli("transaction", "abort", row.name).ok()
    row.log.decide(False)
    equal(row.transaction.producer.try_end(True), PRODUCER_FENCED, "the commit")
    has_nothing_to_abort(row)
    all_clients_go_on(row)
