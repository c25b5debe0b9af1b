"""Upgrades and downgrades member by member, while clients of the release append and read."""

import contextlib
import copy
import json
import os
import re

import clients
from content import Content, goes_on, options_of
from flows import Flow
from harness import Appender, Loss, check, check_once, equal, spawn, wait
from kafka_load import kafka_clients, kafka_python, kcat
from operations import LEVEL, change, takes_part
from topics import LOAD
from versions import FLOOR, current, for_releases, install

LEVEL_EXTRAS = 9


@contextlib.contextmanager
def old_clients(t, old, c):
    """Yields a function that waits until the appends have gone on. Afterwards the reader and every
    member must have each record once."""
    load = Appender(old.client_of(c), prefix=LOAD, pause_s=0.01)
    path = os.path.join(t.dir, "read.out")
    with open(path, "wb") as out:
        spawn([old.replog, "-e", c.endpoints, "--json", "--timeout", "60000", "read", "--follow"],
              stdout=out)
    with load.feeding():
        yield lambda: goes_on(load)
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


def roll(c, version, await_progress, moves_lead=False):
    """While the second member is down, the majority consists of two versions."""
    for node in c.nodes:
        await_progress()
        if node.id == 2:
            node.kill()
            await_progress()
        elif moves_lead and c.leader() is node:
            change(c, "lead", c.others(node)[0].id)
            await_progress()
        install(node, version)
        takes_part(c, node)


def level_of(c):
    return c.status()["feature_level"]


def cluster_at(old, level):
    """Returns a cluster of a release at that level, as an older release would have left it, and its
    Content. No setting holds the level any more."""
    limited = copy.copy(old)
    limited.level = level
    held = ["--feature-level", str(level)] * (level < old.level)
    c = old.cluster(3, [*held, *options_of(limited)], kafka=True, calm=True)
    if level >= LEVEL_EXTRAS:
        c.cli("log", "create", "headers").ok()
        c.cli("--log", "headers", "append", "--header", "h=v", "k", "v").ok()
    content = Content(limited, c)
    if held:
        c.stop()
        for node in c.nodes:
            node.extra = node.extra[len(held):]
        c.start().ready()
    equal(level_of(c), level, "the level of the release")
    return c, content


def roll_there_and_back(t, old, level):
    """Kafka's clients would make the release raise the level, so they begin once it has risen."""
    c, content = cluster_at(old, level)
    with contextlib.ExitStack() as loads:
        waits = [loads.enter_context(old_clients(t, old, c))]

        def await_progress():
            for await_one in waits:
                await_one()

        def lead(node_id):
            change(c, "lead", node_id)
            await_progress()

        if level >= FLOOR:
            waits.append(loads.enter_context(kafka_clients(c, [kcat])))
        lead(3)
        install(c[1], current(t))
        takes_part(c, c[1])
        await_progress()
        equal((c.leader().id, level_of(c)), (3, level), "the leader of the release and its level")
        c.cli("upgrade").fails("FAILED_PRECONDITION", "the leader runs version 0.8")
        shown = t.run(t.replog, "-e", c.endpoints, "status").out
        check(re.search(rb"versions: member 1 0.9.*, member 3 0.8", shown), f"the status: {shown}")
        lead(1)
        equal(level_of(c), FLOOR, "the level of a new leader")
        if level < FLOOR:
            waits.append(loads.enter_context(kafka_clients(c, [kcat])))
        lead(3)
        roll(c, current(t), await_progress)
        await_progress()
        c.cli("checkpoint").ok()
        c.cli("verify").ok()
        roll(c, old, await_progress)
    old.client_of(c).cli("verify").ok()
    equal(level_of(c), FLOOR, "the level after the way back")
    content.check_data(c, LOAD)

    roll(c, current(t), c.ready)
    equal(c.cli("upgrade").ok().json[0]["feature_level"], LEVEL, "the level after the command")
    content.check_cluster(c, LOAD)
    c.stop()
    for node in c.nodes:
        node.program, files = old.replogd, t.files(node)
        t.run(*node.argv()).fails(f"feature level {LEVEL}")
        equal(t.files(node), files, "the files after the refusal")


@for_releases(min_level=FLOOR)
def level_3_rolls_from_and_back_to(t, old):
    roll_there_and_back(t, old, 3)


@for_releases(min_level=FLOOR)
def level_9_rolls_from_and_back_to(t, old):
    roll_there_and_back(t, old, LEVEL_EXTRAS)


@for_releases(min_level=FLOOR)
def level_16_rolls_from_and_back_to(t, old):
    roll_there_and_back(t, old, FLOOR)


@for_releases(min_level=FLOOR, is_long=True)
def kafkas_clients_keep_running_on_the_way_from_and_to(t, old):
    """Leaders of both versions take over the producers and groups of each other."""
    c = old.cluster(3, kafka=True)
    # Only an eager member shows each rebalance. The other two clients are eager by default.
    eager = {"franz-go": {"partition_assignment_strategy": "range"}}
    flows = [Flow(c, kind, has_loner=True, **eager.get(kind, {})) for kind in clients.LOADS]
    with kafka_clients(c, [kafka_python], flows) as await_progress:
        roll(c, current(t), await_progress, moves_lead=True)
        install(c[1], old)
        takes_part(c, c[1])
        for leader in "1212":
            change(c, "lead", leader)
            await_progress()
        roll(c, old, await_progress)
        roll(c, current(t), await_progress, moves_lead=True)
        await_progress()
        c.cli("upgrade").ok()
        for leader in "123":
            await_progress()
            change(c, "lead", leader)
    c.cli("verify").ok()
