"""Tests that this version and a release can use each other's archives."""

from archives import await_backup, check_is_sound, place, status
from content import Content, options_of
from harness import Cluster, Test, equal
from kafka_clusters import add_port
from versions import FLOOR, Version, current, for_releases, install, missing, types_of, upgrade_all


def restored_by(version: Version, options: list[str]) -> Cluster:
    """Returns a cluster that the programs of a version have restored from the archive."""
    t = version.t
    node = t.node(1, f"restored-{version.name}")
    node.members, node.extra = f"1={node.address}", options
    t.run(version.replog, "restore", *place(t), "--dir", node.dir, "--id", "1").ok()
    install(add_port(node), version)
    c = Cluster(t, [node])
    c.ready()
    return c


@for_releases(min_level=7, is_long=True)
def this_version_restores_and_continues_the_archive_of(t: Test, old: Version) -> None:
    c = old.cluster(1, options_of(old), old.has_topics)
    content = Content(old, c)
    shown = await_backup(old.client_of(c))
    c[1].kill()
    c = restored_by(current(t), options_of(old))
    c.cli("archive", "enable").ok()
    await_backup(c)
    equal(missing(types_of(shown), types_of(status(c))), [], "changes of archive status")
    content.check_cluster(c)


@for_releases(min_level=FLOOR)
def the_archive_of_an_unfinished_upgrade_is_checked_and_restored_by(t: Test, old: Version) -> None:
    c = old.cluster(1, options_of(old), kafka=True)
    upgrade_all(c)
    content = Content(old, c)
    await_backup(old.client_of(c))
    check_is_sound(old.client_of(c))
    c[1].kill()
    content.check_data(restored_by(old, options_of(old)))
