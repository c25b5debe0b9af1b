"""Tests `replog topic` after mistakes, interruptions and concurrent changes."""

import os
import pathlib
import pty
import signal
import time

from certificates import Certificates
from command_line import on_terminal
from harness import check, equal, spawn, wait
from proxy import Proxy
from topic_commands import compact, consume, produce_lines, start


def run(c, line):
    return c.cli(*line.split())


def interrupt_copy(c, *options):
    """Leaves b as an unfinished copy of a, whose first two partitions have one record each."""
    run(c, "topic create a --partitions 300").ok()
    for p in (0, 1):
        run(c, f"topic produce a v --partition {p}").ok()
    args = ["copy", "b", "--from", c.endpoints, "--from-topic", "a",
            *(word.replace("--tls", "--from-tls") for word in options)]
    process = start(c, *args, *options)
    wait(lambda: run(c, "log list b#2").json, 20, "the third partition", 0.001)
    process.kill()
    process.wait()
    return args


def test_a_repeated_copy_deletes_only_its_own_records(t):
    c = t.cluster(1)
    args = interrupt_copy(c)
    run(c, "--log b#1 append k foreign").ok()
    run(c, "topic produce a w --partition 1").ok()
    compact(c, "a")
    c.cli("topic", *args).fails("partition 0 .* copied again", "partition 1: .*another writer")
    equal([r["value"] for r in run(c, "--log b#1 read").ok().json], ["v", "foreign"], "the records")
    run(c, "log delete b#1").ok()
    c.cli("topic", *args).ok()


def test_copy_and_delete_spare_a_plain_log(t):
    c = t.cluster(1)
    for line in ("topic create s --partitions 2", "log create a#1", "--log a#1 append k v"):
        run(c, line).ok()
    run(c, f"topic copy a --from {c.endpoints} --from-topic s").fails("name of the log a#1")
    run(c, "topic delete a").fails("NOT_FOUND")
    equal([(x["name"], x["records"]) for x in run(c, "log list a").json], [("a#1", 1)], "the logs")


def test_a_grant_for_partition_0_shows_an_unfinished_copy(t):
    keys, access = Certificates(t).for_cluster(), pathlib.Path(t.dir, "access.conf")
    for name in ("ann", "bob"):
        keys.tls("client", name, "--role", "logs").ok()
    access.write_text("[logs]\nann = append b\nbob = read a, read c\n")
    c = t.cluster(1, ["--access", str(access)], tls=keys)
    interrupt_copy(c, *c.cli_options)
    run(c, "topic create b").fails("unfinished copy")
    c.cli_options = keys.options("ann")
    for line in ("produce b v", "consume b", "get b k"):
        run(c, f"topic {line} --partition 0").fails("unfinished copy")
    c.cli_options = keys.options("bob")
    equal(run(c, "log list b#copy").ok().json, [], "the mark without a grant")


def test_create_refuses_a_half_deleted_topic(t):
    c = t.cluster(1)
    run(c, "topic create a --partitions 3").ok()
    run(c, "log delete a#1").ok()
    run(c, "topic create a --partitions 3").fails("lacks partition 1", "topic delete")
    run(c, "topic set a --partitions 3").fails("lacks partition 1")
    check(b"topic a deleted" in on_terminal(t, "-e", c.endpoints, "topic", "delete", "a"),
          "the confirmation")


def test_delete_spares_later_logs_and_topics(t):
    c = t.cluster(1)
    for name, lines in (("a", ["log delete a#999", "log create a#999"]),
                        ("b", ["topic create b --partitions 1000"])):
        run(c, f"topic create {name} --partitions 1000").ok()
        run(c, f"log delete {name}#0").ok()
        process = start(c, "delete", name)
        wait(lambda: not run(c, f"log list {name}#100").ok().json, 20, "a deletion", 0.001)
        process.send_signal(signal.SIGSTOP)
        results = [run(c, line) for line in lines]
        process.send_signal(signal.SIGCONT)
        equal([r.rc for r in results if r.rc] + [process.wait(60)], [0], "the exit statuses")
        equal(len(run(c, f"log list {name}#999").ok().json), 1, f"the last log of {name}")


def test_describe_reads_the_ends_after_the_commits(t):
    def produce_once(data):
        if b"billing" in data:
            link.rewrite = lambda data: data
            run(c, "topic produce a v").ok()
        return data

    c = t.cluster(1)
    c[1].stop()
    link = Proxy(c[1])
    c[1].start()
    for line in ("topic create a", "topic create b", "group seek billing --topic a --to end"):
        run(c, line).ok()
    link.rewrite = produce_once
    shown = t.run(t.replog, "-e", link.address, "--json", "topic", "describe", "a").ok().json[0]
    equal(shown["readers"][0]["lag"], 1, "the lag")
    equal(["no committed offsets" in run(c, f"group describe billing --topic {name}").ok().text
           for name in "ab"], [False, True], "the warnings")


def test_a_search_by_time_reaches_all_partitions(t):
    c = t.cluster(1)
    places = [0, 255, 256, 599]
    run(c, "topic create a --partitions 600").ok()
    for p in places:
        for hours in (3, 1):
            c.cli("topic", "produce", "a", "v", "--partition", p, "--time", f"{hours}h ago").ok()
    moved = c.cli("group", "seek", "g", "--topic", "a", "--to", "2h ago").ok().json
    expected = [(p, 1) for p in places]
    equal([(r["partition"], r["offset"]) for r in moved if r["offset"]], expected, "seek")
    equal([(r.partition, r.offset) for r in consume(c, "a", "--since", "2h ago")], expected, "read")


def test_a_key_is_deleted_after_a_widening(t):
    c = t.cluster(1)
    for name in ("compact", "delete"):
        run(c, f"topic create {name} --config cleanup.policy={name}").ok()
        produce_lines(c, name, (f"{i}\tv" for i in range(5))).ok()
        check("another partition" in run(c, f"topic set {name} --partitions 7").ok().text, "a hint")
        produce_lines(c, name, (f"{i}\tnew" for i in range(2))).ok()
        for key in range(4):
            run(c, f"topic produce {name} --delete {key}").ok()
            run(c, f"topic get {name} {key}").fails("NOT_FOUND")
        run(c, f"topic get {name} 4").ok()


def test_mistakes_are_refused_with_a_hint(t):
    c = t.cluster(1)
    run(c, "topic create a --config retention.ms=7ms --config retention.bytes=0B").ok()
    for line, hint in {"topic set a --config retention.ms=7": "add a unit",
                       "topic set a --config retention.ms=0": "-1 for no limit",
                       "topic create b --config retention.bytes=10": "add a unit",
                       "topic restore a --file f": "topic copy --help",
                       "topic add-partitions a --num 1": "replog topic set",
                       "group reset-offsets g --execute": "replog group seek",
                       "topic produce a": "--file -"}.items():
        result = run(c, line)
        check(result.rc == 2 and hint in result.text, f"{line}: {result}")
    for name in ("backup", "restore"):
        check(b"topic copy --help" in t.run(t.replog, name, "--help").ok().out, f"help of {name}")


def test_no_progress_overwrites_typed_lines(t):
    c = t.cluster(1)
    run(c, "topic create a").ok()
    screen, terminal = pty.openpty()
    process = spawn([t.replog, "-e", c.endpoints, "topic", "produce", "a", "--file", "-"],
                    stdin=terminal, stderr=terminal)
    os.write(screen, b"one\n")
    wait(lambda: consume(c, "a"), 20, "the first record")
    time.sleep(0.3)  # the interval of the display
    os.write(screen, b"two\n\4")
    equal((process.wait(20), os.read(screen, 4096)), (0, b"one\r\ntwo\r\n"), "the terminal")


def test_a_member_without_a_cluster_names_the_next_step(t):
    c = t.cluster(3, start=False)
    c[1].start()
    t.run(t.replog, "-e", c[1].address, "--timeout", "2s", "topic", "create",
          "a").fails("no cluster yet: 'replog status' has the next step")
