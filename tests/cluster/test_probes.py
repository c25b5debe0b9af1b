"""Tests /live, /ready and `replog health`."""

import os

from harness import equal, wait
from operations import health
from small_disks import fill, small_cluster


def test_a_member_without_a_leader_is_only_alive(t):
    c = t.cluster(2, http=True, start=False)
    c.cli("health", at=c[1]).fails("UNAVAILABLE")
    equal(c.cli("health").rc, 2, "status with several endpoints")
    for node in c.nodes:
        node.start()
    wait(lambda: "no cluster yet" in health(c[1], "/ready")[1], 10, "it waits for init")
    equal(c.cli("health", at=c[1]).fails("not serving").json, [{"serving": False}], "the output")
    c.ready()
    wait(lambda: all(health(n, "/ready")[0] == 200 for n in c.nodes), 10, "both are ready")
    wait(lambda: c.cli("health", at=c[1]).rc == 0, 10, "it is healthy")
    c[2].kill()
    wait(lambda: health(c[1], "/ready") == (503, "not ready: no leader is known\n"), 10, "503")
    equal(health(c[1], "/live")[0], 200, "/live")


def test_a_member_without_disk_space_is_not_ready(t):
    c = small_cluster(t, [1])
    ballast = fill(os.path.join(t.dir, "disk1"), 4)
    wait(lambda: health(c[1], "/ready") == (503, "not ready: disk space is low\n"), 10, "503")
    os.unlink(ballast)
    wait(lambda: health(c[1], "/ready")[0] == 200, 10, "it is ready again")
