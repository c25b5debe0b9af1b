"""Upgrades and downgrades member by member, while clients of the release append and read."""

import contextlib
import json
import os

from content import Content, goes_on, options_of
from harness import Appender, Loss, check_once, equal, spawn, wait
from http_port import scrape
from operations import takes_part
from versions import current, for_releases, install


@contextlib.contextmanager
def old_clients(t, old, c):
    """Yields an Appender. Afterwards a reader and every member must have each record once."""
    load = Appender(old.client_of(c), prefix="load", pause_s=0.01, whole_batches=not old.is_0_1)
    path = os.path.join(t.dir, "read.out")
    with open(path, "wb") as out:
        spawn([old.replog, "-e", c.endpoints, "--json", "--timeout", "60000", "read", "--follow"],
              stdout=out)
    with load.feeding():
        yield load
        goes_on(load)
    acks = load.finish()

    def followed():
        with open(path) as f:
            records = [json.loads(line) for line in f if line.endswith("\n")]
        return [f"{r['key']}\t{r['value']}" for r in records if r["key"].startswith(load.prefix)]

    wait(lambda: len(followed()) >= len(load.sent), 20, "the reader has all records", error=Loss)
    equal(followed(), load.sent, "the records of the reader")
    status = c.wait_equal()
    for node in c.nodes:
        check_once(c, load, acks, first=status["first_seq"], at=node, local=True)


def roll(c, load, version, extra):
    """While the second member is down, the majority consists of two versions."""
    for node in c.nodes:
        goes_on(load)
        if node.id == 2:
            node.kill()
            goes_on(load)
        install(node, version, extra)
        takes_part(c, node)


@for_releases()
def nothing_is_lost_in_an_upgrade_from(t, old):
    c = old.cluster(3, options_of(old))
    content = Content(old, c)
    with old_clients(t, old, c) as load:
        roll(c, load, current(t), options_of(old))
    content.check_cluster(c, load.prefix)


@for_releases()
def a_held_level_permits_the_way_back_to(t, old):
    c = old.cluster(3, options_of(old))
    content = Content(old, c)
    with old_clients(t, old, c) as load:
        roll(c, load, current(t), [*options_of(old), "--feature-level", str(old.level)])
        goes_on(load)
        c.cli("checkpoint").ok()
        equal({scrape(node)["replog_feature_level"] for node in c.nodes}, {old.level}, "the level")
        roll(c, load, old, options_of(old))
    for node in c.nodes:  # 0.1 cannot print its store
        install(node, current(t))
    c.ready()
    content.check_cluster(c, load.prefix)
