"""Tests upgrades of members that a release has just left. test_old_data.py has stored ones."""

import signal

from content import SMALL_SEGMENTS, Content, check_acknowledged, goes_on, options_of
from harness import Appender, equal
from operations import restored
from versions import FLOOR, current, for_releases, missing, upgrade_all


@for_releases()
def members_killed_under_load_of(t, old):
    c = old.cluster(3, options_of(old), old.has_topics)
    content = Content(old, c)
    load = Appender(old.client_of(c), prefix="load", whole_batches=not old.is_0_1)
    with load.feeding():
        goes_on(load)
        for node in c.nodes:
            node.signal(signal.SIGKILL)
    load.process.kill()
    load.process.wait()
    for node in c.nodes:
        node.wait_end()
        reports = [t.run(v.replog, "--json", "wal", "verify", node.dir).ok().json
                   for v in (old, current(t))]
        equal(missing(*reports), [], f"wal verify of member {node.id}")
    upgrade_all(c)
    check_acknowledged(c, load)
    content.check_cluster(c, load.prefix)


@for_releases(min_level=FLOOR)
def an_upgraded_cluster_is_backed_up_by(t, old):
    c, path = old.cluster(1, SMALL_SEGMENTS, kafka=True), f"{t.dir}/backup"
    content = Content(old, c)
    upgrade_all(c)
    c.cli("append", "--if-absent", "key0", "rejected").fails("ABORTED")
    old.client_of(c).cli("backup", path).ok()
    for version in (old, current(t)):
        t.run(version.replog, "backup", "verify", path).ok()
    content.check_data(restored(t, path, "restored")[0])
