"""Upgrades and downgrades member by member, while clients of the release append and read."""

import contextlib
import json
import os
import time

import clients
from content import Content, goes_on, options_of
from flows import Flow
from harness import Appender, Loss, check_once, equal, spawn, wait
from http_port import scrape
from kafka_load import kafka_clients, kafka_python, kcat
from operations import change, takes_part
from topics import LOAD
from versions import current, for_releases, install


@contextlib.contextmanager
def old_clients(t, old, c):
    """Yields a function that waits until all clients have gone on. Afterwards the readers and every
    member must have each record once."""
    load = Appender(old.client_of(c), prefix=LOAD, pause_s=0.01, whole_batches=not old.is_0_1)
    path = os.path.join(t.dir, "read.out")
    with open(path, "wb") as out:
        spawn([old.replog, "-e", c.endpoints, "--json", "--timeout", "60000", "read", "--follow"],
              stdout=out)
    with kafka_clients(c, [kcat] * old.has_topics) as kafka_goes_on, load.feeding():
        yield lambda: (goes_on(load), kafka_goes_on())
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


def roll(c, version, await_progress, extra=(), moves_lead=False):
    """While the second member is down, the majority consists of two versions. The options `extra`
    last until the next start."""
    for node in c.nodes:
        await_progress()
        if node.id == 2:
            node.kill()
            await_progress()
        elif moves_lead and c.leader() is node:
            change(c, "lead", str(c.others(node)[0].id))
            await_progress()
        usual = node.extra
        install(node, version, [*usual, *extra])
        node.extra = usual
        takes_part(c, node)


@for_releases()
def nothing_is_lost_in_an_upgrade_from(t, old):
    c = old.cluster(3, options_of(old), old.has_topics)
    content = Content(old, c)
    with old_clients(t, old, c) as await_progress:
        roll(c, current(t), await_progress)
    content.check_cluster(c, LOAD)


@for_releases()
def a_held_level_permits_the_way_back_to(t, old):
    c = old.cluster(3, options_of(old), old.has_topics)
    content = Content(old, c)
    with old_clients(t, old, c) as await_progress:
        roll(c, current(t), await_progress, ["--feature-level", str(old.level)])
        await_progress()
        c.cli("checkpoint").ok()
        equal({scrape(node)["replog_feature_level"] for node in c.nodes}, {old.level}, "the level")
        roll(c, old, await_progress)
    for node in c.nodes:  # 0.1 cannot print its store
        install(node, current(t))
    c.ready()
    content.check_cluster(c, LOAD)


@for_releases(min_level=10, is_long=True)
def kafkas_clients_keep_running_on_the_way_from_and_to(t, old):
    """Leaders of both versions take over the producers and groups of each other. At last, the
    clients get new versions of their requests, and then leader epochs."""
    c = old.cluster(3, kafka=True)
    # Only an eager member shows each rebalance. The other two clients are eager by default.
    eager = {"franz-go": {"partition_assignment_strategy": "range"}}
    flows = [Flow(c, kind, has_loner=True, **eager.get(kind, {})) for kind in clients.LOADS]
    with kafka_clients(c, [kafka_python], flows) as await_progress:
        # As in the changelog: a stopping leader of 0.6 closes its port without naming a successor.
        roll(c, current(t), await_progress, ["--feature-level", str(old.level)], moves_lead=True)
        install(c[1], old)
        takes_part(c, c[1])
        for leader in "1212":
            change(c, "lead", leader)
            await_progress()
        roll(c, old, await_progress)
        roll(c, current(t), await_progress, moves_lead=True)
        await_progress()
        time.sleep(60)  # as in the manual: franz-go keeps the old offer of an idle, dead connection
        c.cli("upgrade").ok()
        for leader in "123":
            await_progress()
            change(c, "lead", leader)
    c.cli("verify").ok()
