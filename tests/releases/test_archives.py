"""Tests that this version and a release can use each other's archives."""

from archives import archiving, await_backup, check_is_sound, load, place, status
from content import Content, options_of
from harness import Cluster, Test, equal, wait
from http_port import metric
from named_logs import Logs
from versions import Version, current, for_releases, install, missing, types_of


def restored_by(version: Version, options: list[str]) -> Cluster:
    """Returns a cluster that the programs of a version have restored from the archive."""
    t = version.t
    node = t.node(1, f"restored-{version.name}")
    node.members = f"1={node.address}"
    t.run(version.replog, "restore", *place(t), "--dir", node.dir, "--id", "1").ok()
    install(node, version, options)
    c = Cluster(t, [node])
    c.ready()
    return c


@for_releases(min_level=7)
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


@for_releases(min_level=7)
def a_new_archive_is_checked_and_restored_by(t: Test, old: Version) -> None:
    """In a new cluster, the TTLs of 0.6 use level 12 unless the setting prevents that."""
    held = ["--feature-level", str(old.level)] if old.level == 10 else []
    c = current(t).cluster(1, [*options_of(old), *held], old.has_topics)
    content = Content(old, c)
    await_backup(old.client_of(c))
    check_is_sound(old.client_of(c))
    c[1].kill()
    content.check_data(restored_by(old, options_of(old)))


@for_releases(min_level=7, max_level=7, is_long=True)
def rewritten_objects_are_no_damage_for(t: Test, old: Version) -> None:
    """Its backup goes on working. Its restore names the version that is necessary."""
    c = archiving(t, where := place(t), keep_ms=3600000)
    logs = load(t, c)
    seq = logs.seqs("old")[100]
    logs("Truncate", log="old", upto=seq)
    c.stop()  # a new leader rewrites at once
    logs = Logs(t, c.start().leader())
    wait(lambda: metric(c[1], "feature_level") > 7 and logs.info("old").first_seq > seq, 30,
         "a trim within a piece", 0.2)
    wait(lambda: c[1].log().count("archive_base_written") == 2, 20, "a base of that level")
    await_backup(c)
    old.client_of(c).cli("backup", file := f"{t.dir}/backup").ok()
    c.cli("backup", "verify", file).ok()
    c.stop()
    t.run(old.replog, "restore", *where, "--dir", f"{t.dir}/old", "--id", "1").fails(
        "FAILED_PRECONDITION", "feature level 8")
