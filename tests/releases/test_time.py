"""Tests the cluster's time in a cluster that has members of a release."""

from clocks import set_clock
from harness import Test, equal, sound, wait
from operations import change
from versions import Version, current, for_releases, install

HOUR_S = 3600


@for_releases(min_level=2)  # version 0.1 reports no times
def the_time_continues_from_a_leader_of(t: Test, old: Version) -> None:
    c = old.cluster(3, calm=True)

    def time_s() -> float:
        seq = c.append("k", "v")["last_seq"]
        return float(c.read("--from", seq)[0]["time_us"] / 1e6)

    began_s = time_s()
    for node in (c[1], c[2]):
        node.stop()
        node.program = current(t).replogd
        set_clock(node, 0)
        node.start()
        c.ready()
    if c.leader() is c[3]:
        c[3].stop()
        c.leader()
        c[3].start()
        c.ready()
    for node in (c[1], c[2]):
        set_clock(node, HOUR_S)
    wait(lambda: (c.status(at=c[1])["clocks_offset_ms"] or 0) > 1000, 20, "the difference")
    successor = c[3 - c.leader().id]
    if old.level >= 4:
        change(c, "lead", successor.id)
    while (leader := c.leader()) is not successor:  # before 0.4, only a stop moves the leadership
        leader.stop()
        c.leader()
        leader.start()
        c.ready()
    sound(0 < time_s() - began_s < HOUR_S / 2, "the time has not followed the clocks")
    equal(round(c.member(3, c.status(at=c[1]))["clock_offset_ms"] / 60000), 0, "the old clock")

    for node in (c[1], c[2]):
        install(node, old)  # with the right clock, and with the saved distance in its directory
        c.ready()
    sound(0 < time_s() - began_s < HOUR_S / 2, "the time after the way back")
