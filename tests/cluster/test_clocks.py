"""Tests that wrong clocks shorten no TTL, that the health shows them, and `replog align-time`."""

import time
import urllib.request
from pathlib import Path

import pytest
from clocks import set_clock
from harness import Cluster, Test, check, equal, sound, wait
from kafka_clusters import add_port, connect
from kafka_transactions import Producer
from small_disks import healthy_disk
from test_job_ids import queue, take_id

HOUR_S = 3600


def start(t: Test, size: int = 3) -> Cluster:
    healthy_disk(t)
    c = t.cluster(size, http=True, start=False)
    set_clocks(c, 0)
    c.start().ready()
    c.cli("log", "create", "a").ok()
    return c


def set_clocks(c: Cluster, seconds: int) -> None:
    for node in c.nodes:
        set_clock(node, seconds)


def takes(c: Cluster, owner: str, ttl_s: int) -> bool:
    done = c.cli("--log", "a", "append", "lock", owner, "--if-absent", "--ttl", f"{ttl_s}s")
    return bool(done.rc == 0)


def lock(c: Cluster, ttl_s: int) -> float:
    """Takes the lock, and returns the earliest time at which it may end."""
    began = time.monotonic()
    check(takes(c, "first", ttl_s), "the lock is free")
    return began + ttl_s * 0.99


def check_lasts(c: Cluster, until: float) -> None:
    wait(lambda: takes(c, "second", 1), 40, "the lock ends", interval=0.1)
    sound(time.monotonic() > until, f"the lock ended {until - time.monotonic():.1f} s early")


def await_health(c: Cluster, words: str) -> dict[str, str]:
    def found() -> dict[str, str] | None:
        health = c.status()["health"]
        return health if words in health["sentence"] else None

    return dict(wait(found, 30, f"the health shows '{words}'", interval=0.1))


def text_of(c: Cluster, *args: str) -> str:
    return str(c.test.run(c.replog, "-e", c.endpoints, *args).ok().out.decode())


def test_a_lock_lasts_when_a_member_returns_to_a_slow_clock(t: Test) -> None:
    c = start(t)
    c.stop()
    set_clock(c[2], -HOUR_S)
    c[1].start()
    c[2].start()
    c.leader()
    until = lock(c, 4)
    c[3].start()
    check_lasts(c, until)
    equal(await_health(c, "Member 2 has a clock that differs")["state"], "clock", "the state")
    check("the clock of member 2 is 60 min behind" in text_of(c, "status"), "the status as text")
    equal([round(m["clock_offset_ms"] / 60000) for m in c.status()["members"]], [0, -60, 0],
          "the offsets in minutes")
    with urllib.request.urlopen(f"http://127.0.0.1:{c.leader().http_port}/metrics") as reply:
        series = dict(line.rsplit(" ", 1) for line in reply.read().decode().splitlines())
    equal([round(float(series[f"replog_{name}"]) / 60)
           for name in ('member_clock_offset_seconds{member="2"}', "clocks_offset_seconds")],
          [-60, 0], "the metrics in minutes")


def test_all_clocks_are_an_hour_ahead_for_three_seconds(t: Test) -> None:
    c = start(t)
    until = lock(c, 6)
    set_clocks(c, HOUR_S)
    check("align-time" in await_health(c, "60 min behind its clocks")["advice"], "the remedy")
    time.sleep(3)
    set_clocks(c, 0)
    check_lasts(c, until)
    await_health(c, "Healthy")


@pytest.mark.parametrize("who", ["leader", "all"])
@pytest.mark.parametrize("seconds", [HOUR_S, -HOUR_S])
def test_a_lock_lasts_through_a_crash_with_wrong_clocks(t: Test, who: str, seconds: int) -> None:
    c = start(t)
    set_clocks(c, seconds)
    wait(lambda: all(Path(node.dir, "time").exists() for node in c.nodes), 20, "saved distances")
    until = lock(c, 6)
    crashed = c.nodes if who == "all" else [c.leader()]
    for node in crashed:
        node.kill()
    for node in crashed:
        node.start()
    c.leader()
    check_lasts(c, until)
    await_health(c, "The cluster's time is 60 min")


def test_the_command_names_what_a_step_shortens(t: Test) -> None:
    c = start(t)
    equal(c.cli("align-time").ok().json[0]["action"], "none", "the action for right clocks")
    lock(c, 1800)
    for node in c.nodes:
        set_clock(node, node.id * HOUR_S)
    await_health(c, "Members 1, 2 and 3 have clocks that differ")
    c.cli("align-time", "--yes").fails("FAILED_PRECONDITION", "no majority")
    set_clocks(c, HOUR_S)
    await_health(c, "60 min behind its clocks")
    check("may be locks, and records for later: 1" in text_of(c, "align-time", "--dry-run"),
          "the dry run counts the lock")
    c.cli("align-time").fails("end up to 60 min early", "--yes")
    sound(not takes(c, "second", 1), "the lock has ended without a confirmation")
    done = c.cli("align-time", "--yes", at=c.others(c.leader())[0]).ok().json[0]
    equal((done["action"], done["timers"], round(done["offset_ms"] / 60000)), ("step", 1, 60),
          "the result")
    check(takes(c, "second", 1), "the step ends the lock")
    await_health(c, "Healthy")


def test_a_dry_run_counts_jobs_and_transactions(t: Test) -> None:
    c = t.cluster(1, start=False)
    add_port(c[1])
    set_clocks(c, 0)
    c.start().ready()
    take_id(queue(c, lease_ms=600000))
    Producer(connect(c).create("orders")).init().write("orders", "undecided")
    set_clocks(c, HOUR_S)
    wait(lambda: c.status()["clocks_offset_ms"] > 1000, 10, "the difference")
    plan = c.cli("align-time", "--dry-run").ok().json[0]
    equal((plan["timers"], plan["jobs"], plan["transactions"]), (0, 1, 1), "the counts")
    check("idle producers" in text_of(c, "align-time", "--dry-run"), "the producers are named")


def test_the_command_slows_a_time_that_is_ahead(t: Test) -> None:
    c = start(t, 1)
    set_clocks(c, -HOUR_S)
    equal(await_health(c, "60 min ahead of its clocks")["level"], "warning", "the level")
    equal(c.cli("align-time", "--yes").ok().json[0]["action"], "slow", "the action")
    wait(lambda: c.status()["health"]["level"] == "info", 10, "the health shows the slow time")
    equal(c.cli("align-time", "--stop").ok().json[0]["action"], "stop", "the action")
    wait(lambda: not c.status()["time_is_slow"], 10, "the full speed")
    set_clocks(c, -3)
    await_health(c, " s ahead of its clocks")
    check("half speed" in text_of(c, "align-time", "--yes"), "the description")
    await_health(c, "Healthy")
    wait(lambda: not c.status()["time_is_slow"], 20, "the clock reaches the time")
