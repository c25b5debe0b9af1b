"""Tests that the single kept records of version 0.6 become groups."""

from harness import equal
from kafka_clusters import connect, restart_with_port
from kafka_codecs import ZSTD
from kafka_kept import Table, batches
from operations import restored
from versions import for_releases, upgrade_all


@for_releases(min_level=10, max_level=12)
def compaction_goes_on_with_the_kept_records_of(t, old):
    c = old.cluster(1, kafka=True)
    table = Table(c, "a").write(range(40), ZSTD).write([1, 2], 0, lambda: None).settle()
    upgrade_all(c)
    table.write(range(3, 40, 3), ZSTD).settle()
    table.write([0], ZSTD).settle()
    first_new = table.last[b"k3"].offset  # the release has forgotten the codec of its records
    equal(batches(connect(c), "a"),
          [(0, [r for r in table.kept() if r.offset < first_new]),
           (ZSTD, [r for r in table.kept() if r.offset >= first_new])], "the groups by codec")
    equal(connect(c).set("a", delete_retention_ms=1), 0, "the change")
    del table.last[b"k1"], table.last[b"k2"]
    table.settle()
    c.cli("backup", backup := f"{t.dir}/new").ok()
    equal(restart_with_port(restored(t, backup, "restored")[0]).read("a"), table.kept(), "a backup")
