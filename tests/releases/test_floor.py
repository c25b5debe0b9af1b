"""Tests the mistake of upgrading one member of a cluster that needs all of them stopped."""

from content import goes_on
from harness import Appender, check, check_once, equal, wait
from versions import FLOOR, current, for_releases, install


@for_releases(max_level=FLOOR - 1)
def an_upgraded_member_stays_out_and_goes_back_to(t, old):
    c = old.cluster(3)
    node, load = c[3], Appender(c, pause_s=0.01, whole_batches=not old.is_0_1)
    with load.feeding():
        goes_on(load)
        equal(node.stop(), 0, "the exit status")
        last_seq = t.verify(node).ok().json[-1]["last_seq"]
        node.program, begin = current(t).replogd, len(node.log())
        node.start()
        wait(lambda: "stop all members" in node.log(), 20, "the member logs what to do")
        wait(lambda: "leader_missing" in node.log()[begin:], 20, "its campaigns fail")
        if not old.is_0_1:  # its status has no health
            status = c.status(at=c[1])
            check(status["health"]["state"] != "healthy", "the old cluster counts the member")
            check("stop all members" in c.member(3, status)["problem"], f"the problem: {status}")
        goes_on(load)
        equal(node.stop(), 0, "the exit status of this version")
        equal(t.verify(node).ok().json[-1]["last_seq"], last_seq, "the end of its log")
        install(node, old)
        goes_on(load)
    acks = load.finish()
    c.wait_equal()
    for member in c.nodes:
        check_once(c, load, acks, at=member, local=True)
    if not old.is_0_1:  # it lacks the command; wait_equal has compared its logs
        c.cli("verify").ok()
        t.run(t.replog, "-e", c.endpoints, "backup", path := f"{t.dir}/backup").ok()
        t.run(t.replog, "backup", "verify", path).ok()
