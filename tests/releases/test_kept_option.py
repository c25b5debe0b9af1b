"""Tests that no read of a compacted partition silently omits records at a member of a release."""

from harness import check, equal
from kafka_clusters import restart_with_port
from kafka_codecs import ZSTD
from kafka_kept import Table
from versions import current, for_releases, install


@for_releases(min_level=10, max_level=15)
def a_read_of_kept_records_is_refused_by(t, old):
    c = old.cluster(1)
    restart_with_port(c)
    Table(c, "a").write(range(10), ZSTD).settle()
    new = current(t).client_of(c)
    new.cli("--log", "a", "read", "--kept").fails("a read of kept records")
    check(b"--kept" in new.cli("--log", "a", "read").ok().err, "a read omits records silently")
    install(c[1], current(t))
    equal([r["offset"] for r in new.cli("--log", "a", "read", "--kept").ok().json], [*range(10)],
          "the offsets after the upgrade")
    equal(old.client_of(c).cli("--log", "a", "read").ok().json, [], "a read of the release")
