"""Tests copies of compacted partitions, and their feature level, with the programs of releases."""

from harness import becomes, check, equal
from http_port import metric
from kafka_clusters import connect, restart_with_port
from kafka_wire import Record
from operations import restored
from test_extras import check_refusal
from versions import current, for_releases, install

LEVEL = 11
RECORDS = [Record(b"z", b"1", offset=0), Record(b"gone", None, offset=1),
           Record(b"a", b"1", offset=2)]


@for_releases(min_level=LEVEL - 1, max_level=LEVEL - 1, is_long=True)
def only_the_copy_of_kept_records_ends_the_way_back_to(t, old):
    c, backup = old.cluster(1), f"{t.dir}/backup"
    old_c, new_c = old.client_of(c), current(t).client_of(c)
    k = restart_with_port(c).create("a", cleanup_policy="compact", max_compaction_lag_ms=1)
    k.write("a", RECORDS)
    becomes(lambda: c.cli("log", "list").ok().json[0]["records"], 0, 20, "the trim")

    def copy(client, name, log="a"):
        done = client.cli("log", "copy", name, "--from", c.endpoints, "--from-log", log).ok()
        equal(done.json[0]["keys"], 2, f"the keys of {name}")
        return done.text

    check("lost their order" in copy(new_c, "with-old-members"), "no warning")
    install(c[1], current(t))
    copy(old_c, "by-the-old-command")
    equal(metric(c[1], "feature_level"), LEVEL - 1, "the level")
    copy(new_c, "b")
    equal((metric(c[1], "feature_level"), connect(c).read("b")), (LEVEL, RECORDS), "the new copy")
    copy(old_c, "of-the-new-copy", "b")
    old_c.cli("backup", backup).ok()
    equal(restart_with_port(restored(t, backup, "restored")[0]).read("b"), RECORDS, "the backup")
    check_refusal(t.run(old.replog, "restore", backup, "--dir", f"{t.dir}/old", "--id", 1))
    c[1].kill()
    t.run(old.replogd, *c[1].argv()[1:]).fails(f"feature level {LEVEL}")
