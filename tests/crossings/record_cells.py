"""The cells for the commands that move the records of whole topics, and for compressed copies."""

import dataclasses

import admin_cells
import cells
from harness import equal
from kafka_groups import Group
from kafka_shares import share_offsets
from kafka_wire import PAST, Record
from stage import refused, replog
from topic_commands import bytes_of, consume, produce_lines


def is_no_topic(verb):
    return lambda row, *_: cells.check_usage_error(row.stage.cli("topic", verb, ""), "name")


def produced(row):
    """The queue's worker finishes jobs with this key."""
    options = ("--time", PAST, "--header", "a=b")
    (place,) = row.stage.cli("topic", "produce", row.topic, "fine", "1", *options).ok().json
    log = row.partitions[place["partition"]]
    equal(place["offset"], log.end, "the offset")
    produce_lines(row.stage, row.topic, ["fine\t2", "fine\t3"], *options).ok()
    log.add(Record(b"fine", b"%d" % n, (("a", b"b"),)) for n in (1, 2, 3))


def consumed(row):
    got = consume(row.stage, row.topic)
    for log in row.partitions:
        log.check_fetched([r for r in got if r.partition == log.partition], log.start, log.end,
                          "`topic consume`")


def last_values(row):
    """Returns the value of each key: None if it has none, and False if a tombstone contradicts it.
    Keys outlast their records only in a log that keeps keys."""
    last = [r for log in row.partitions
            for r in {r.key: r for r in log.visible(0 if log.has_keys else log.start)}.values()]
    found = {}
    for r in sorted((r for r in last if r.key and b"\0" not in r.key), key=lambda r: r.time):
        found[r.key] = False if r.value is None and found.get(r.key) is not None else r.value
    return found


def last_values_found(row):
    for key, value in last_values(row).items():
        result = row.stage.cli("topic", "get", row.topic, key.decode())
        if isinstance(value, bytes):
            equal(bytes_of(result.ok().json[0], "value"), value, f"the value of {key}")
        else:
            result.fails("NOT_FOUND" if value is None else "later tombstone")


def is_no_topic_of_library(row):
    with refused("INVALID_ARGUMENT"):
        row.client.topic("")


def appended_and_found(row):
    topic = row.stage.admin.topic(row.topic)
    equal(len(topic.partitions()), len(row.partitions), "the partitions")
    topic.append(replog.put("fine", "1", event_time_ms=PAST))
    (log,) = [x for x in row.partitions if x.info(row.stage.admin).appended_records > x.end]
    log.add([Record(b"fine", b"1")])
    if row.log.undecided:
        row.commit()
    for key, value in last_values(row).items():
        if value is False:
            with refused("FAILED_PRECONDITION", "later-tombstone"):
                topic.get(key)
        else:
            equal((pair := topic.get(key)) and pair.value, value, f"the value of {key}")


def copied_whole(row, twins):
    for topic in dict.fromkeys(log.topic for log in cells.in_order_of_copy(row)):
        twins[row].stage.cli("topic", "copy", topic, "--from", row.stage.c.endpoints).ok()
    cells.expect_copy(row, twins)


def stop_for_import(row):
    if row.topic:
        admin_cells.stop_member(row)
    if row.name == "open":
        row.commit()
    if row.name == "share":
        row.sharer.leave()
    if row.name == "groups":
        row.consumer.k = row.classic.k = row.stage.kafka()
        equal(row.classic.leave(), 0, "the departure of the classic member")
        equal(row.consumer.beat(member_epoch=-1), 0, "the departure of the member of KIP-848")
        row.beaten = -row.SESSION_S


def not_imported(row, target):
    equal([row for row in target.cli("scan").ok().json if "key" in row], [],
          "the keys of the default log")


def imported(row, target):
    """The copy of a compacted topic may lose its replaced records at once."""
    k = target.kafka()
    for log in row.logs:
        twin = dataclasses.replace(log, first=log.end) if log.is_compacted else log
        twin.check_fetched([r for r in consume(target, log.topic) if r.partition == log.partition],
                           log.start, log.end, "the import")
    for group in row.log.commits:
        equal({name: place[0] for name, place in Group(k, group).fetch()[1].items()},
              {log.name: log.commits[group] for log in row.partitions if group in log.commits},
              f"the imported offsets of {group}")
    if (start := row.log.share_start()) is not None:
        equal(share_offsets(k, row.sharer.NAME), {(row.topic, 0): (start, row.log.end - start)},
              "the imported share group")
    row.check_settings(k)
    equal(target.cli("acl", "list", row.name).ok().json, getattr(row, "acls", []), "the ACLs")


def check_zstd(stage, topic):
    equal({info.compression for info in stage.admin.logs(topic)}, {"zstd"}, "the compression")


def copied_with_zstd(row, twins):
    cells.copied(row, twins, "--compression", "zstd")
    check_zstd(twins[row].stage, row.topic)
    if row.name == "compressed":  # its view expects its own codec
        twins[row].compress()


def compressed_in_named_log(row, twins):
    cells.copied_only_into_named_log(row, twins, "--compression", "zstd")
    check_zstd(twins[row].stage, "former")
