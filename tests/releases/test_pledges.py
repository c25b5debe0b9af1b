"""Tests the directories of new clusters, and `replog upgrade`, with the programs of releases."""

from harness import equal
from operations import LAST_LEVEL, LEVEL, change, join, restored, takes_part
from test_extras import check_files_refused
from versions import current, for_releases, install

LAST_WITHOUT_PLEDGES = 10


@for_releases(min_level=2, max_level=LAST_WITHOUT_PLEDGES)
def a_new_cluster_is_backed_up_but_not_run_by(t, old):
    c, path = t.cluster(1), f"{t.dir}/backup"
    old.client_of(c).append("k", "v")
    old.client_of(c).cli("backup", path).ok()
    copy = restored(t, path, "restored")[0]
    for cluster in (c, copy):
        equal(cluster.status()["feature_level"], LEVEL, "the level in force")
        equal(old.client_of(cluster).cli("get", "k").ok().json[0]["value"], "v", "the key")
        old.client_of(cluster).cli("backup", path).ok()
        cluster.stop()
        check_files_refused(t, old, cluster)


@for_releases(min_level=LEVEL, max_level=LAST_WITHOUT_PLEDGES)
def a_new_cluster_with_the_setting_goes_back_to(t, old):
    c = t.cluster(1, ["--feature-level", str(old.level)])
    install(c[1], old)
    c.append("k", "v")


@for_releases(min_level=5, max_level=LAST_WITHOUT_PLEDGES, is_long=True)
def only_the_command_ends_the_way_back_to(t, old):
    c, path = t.cluster(3, start=False, calm=True), f"{t.dir}/backup"
    c[3].program = old.replogd
    c.start().ready()
    change(c, "lead", 3)
    c.cli("upgrade", at=c[1]).fails("UNIMPLEMENTED", "older than version 0.7")
    equal(c.status(at=c[3])["feature_level"], None, "the level according to the release")
    change(c, "lead", 1)
    c.cli("upgrade", at=c[1]).fails("member 3 does not support")
    install(c[3], current(t))
    c.cli("upgrade", "--dry-run").ok()
    c[3].stop()
    c.cli("log", "create", "a").fails("member 3 is absent")
    c[3].start()
    c.cli("log", "create", "a").ok()
    for version in (old, current(t)):
        for node in c.nodes:
            install(node, version)
            takes_part(c, node)
    done = c.cli("upgrade").ok().json[0]
    equal(done["feature_level"], LAST_LEVEL, "the level")
    old.client_of(c).append("k", "v")
    oldest = tuple(map(int, done["backup_version"].split(".")[:2]))
    equal(old.client_of(c).cli("backup", path).rc == 0,
          tuple(map(int, old.name.split("_"))) >= oldest, "the announced fate of its backups")
    c.stop()
    check_files_refused(t, old, c)


@for_releases(min_level=6, max_level=LAST_WITHOUT_PLEDGES, is_long=True)
def a_new_cluster_waits_only_for_a_member_of(t, old):
    c, node = t.cluster(3, calm=True), t.node(4)
    node.program = old.replogd
    join(c, node)
    change(c, "add", 4, "--wait")
    node.stop()
    c.cli("log", "create", "a").fails("member 4 is absent")
    takes_part(c, node.start())
    change(c, "lead", 1)
    c[3].kill()
    c.cli("log", "create", "a").ok()
    change(c, "lead", 4)
    c[3].start()
    c.wait_equal()
    install(node, current(t))
    c.cli("verify").ok()
    node.stop()
    c.cli("upgrade").ok()
    node.start()
    c.wait_equal()
