"""Tests that only `replog upgrade` ends the way back to a release that has all older features."""

import json

from content import SMALL_SEGMENTS, Content
from harness import becomes, equal
from http_port import fetch
from kafka_clusters import connect
from kafka_transactions import Producer
from kafka_wire import numbered
from operations import LAST_LEVEL, change, join, restored, takes_part
from small_disks import healthy_disk
from test_extras import check_files_refused
from versions import current, for_releases, install

LEVEL = 15
UNPLEDGED = ["--feature-level", "10"]  # as if version 0.6 had created the cluster


@for_releases(min_level=LEVEL, max_level=LEVEL)
def only_the_command_raises_the_level_above_that_of(t, old):
    """Afterwards, the clients and the backups of the release still work."""
    c, path = old.cluster(1, [*UNPLEDGED, *SMALL_SEGMENTS], kafka=True), f"{t.dir}/backup"
    install(c[1], current(t), c[1].extra[len(UNPLEDGED):])
    content, old_c = Content(old, c), old.client_of(c)
    equal(c.status()["feature_level"], LEVEL, "the level after all features of the release")
    old_c.cli("backup", path).ok()
    install(c[1], old)
    old_c.append("k", "v")
    install(c[1], current(t))
    done = old_c.cli("upgrade").ok().json[0]
    equal([done[key] for key in ("feature_level", "member_version", "backup_version")],
          [LAST_LEVEL, "0.8.0", "0.7.0"], "the upgrade")
    old_c.cli("append", "--delete", "k").ok()
    content.check_data(old_c)
    old_c.cli("backup", path).ok()
    t.run(old.replog, "backup", "verify", path).ok()
    content.check_data(restored(t, path, "restored")[0])
    c.stop()
    check_files_refused(t, old, c)


@for_releases(min_level=LEVEL, max_level=LEVEL, is_long=True)
def a_cluster_stays_healthy_and_new_members_go_back_to(t, old):
    healthy_disk(t)
    c = old.cluster(3, kafka=True)
    connect(c).create("a")
    becomes(lambda: c.status()["health"]["state"], "healthy", 20, "the health of the release")
    advice = c.status()["health"]["advice"]

    def check_health():
        becomes(lambda: {(h["state"], h["advice"]) for node in c.nodes[:3]
                         for h in [json.loads(fetch(node, "/status.json"))["health"]]},
                {("healthy", advice)}, 20, "the health")

    for node in c.nodes:
        install(node, current(t))
        takes_part(c, node)
        change(c, "lead", node.id)
        check_health()
    c[1].stop()  # its pledge permits the first transaction
    Producer(connect(c)).init().write("a", numbered(1)).commit()
    takes_part(c, c[1].start())
    check_health()
    join(c, t.node(4))
    change(c, "add", 4, "--wait")
    for node in c.nodes:
        install(node, old)
        takes_part(c, node)
    c.cli("verify").ok()


@for_releases(min_level=LEVEL, max_level=LEVEL)
def an_upgrade_that_only_begins_to_pack_is_described_for(t, old):
    c = old.cluster(1, kafka=True)
    connect(c).create("a").write("a", numbered(1))
    Producer(connect(c)).init()
    becomes(lambda: c.status()["feature_level"], LEVEL, 20, "the level")
    for option, is_final, packs in (("--dry-run", True, False), ("--yes", True, True),
                                    ("--yes", False, True)):
        text = t.run(t.replog, "-e", c.endpoints, "upgrade", option).ok().out.decode()
        equal(("no longer make a backup" in text, "raises" in text, c.status()["packs"]),
              (is_final, False, packs), text)


@for_releases(min_level=LEVEL, max_level=LEVEL)
def the_command_describes_an_upgrade_that_only_begins_to_pack_in(t, old):
    c = old.cluster(1, kafka=True)
    connect(c).create("a").write("a", numbered(1))
    Producer(connect(c)).init()
    becomes(lambda: c.status()["feature_level"], LEVEL, 20, "the level")
    for option, is_final, packs in (("--dry-run", True, False), ("--yes", True, True),
                                    ("--yes", False, True)):
        text = t.run(t.replog, "-e", c.endpoints, "upgrade", option).ok().out.decode()
        equal("no longer make a backup" in text, is_final, f"the warning in {text}")
        equal("raises" in text, False, f"a new level in {text}")
        equal(c.status()["packs"], packs, f"packs after {option}")
