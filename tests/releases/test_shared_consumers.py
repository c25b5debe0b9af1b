"""Tests the first shared consumer during and after an upgrade from a release."""

from harness import Test, equal, sound
from jobs import Jobs
from named_logs import Logs
from operations import takes_part
from stock_grpc import fails
from test_rolling import old_clients
from versions import Version, current, for_releases, install


@for_releases(min_level=2, max_level=4)
def jobs_wait_for_members_but_not_for_clients_of(t: Test, old: Version) -> None:
    new, refusal = current(t), "INVALID_ARGUMENT" if old.level >= 4 else "UNIMPLEMENTED"
    c = old.cluster(3, calm=True)
    with old_clients(t, old, c) as await_progress:
        for node in c.nodes:
            for asked in c.nodes:
                fails(Jobs(Logs(t, asked), "").create, f"{refusal}|FAILED_PRECONDITION")
            install(node, new)
            takes_part(c, node)
        equal(c.cli("consumer", "list").ok().json, [], "the consumers")
        logs = Logs(t, c.leader())
        jobs = Jobs(logs, "").create(attempts=1)
        finished, parked = jobs.one(), jobs.one()
        jobs.work(release=[parked])
        result = logs.put("", b"result", job=jobs.lease(finished))
        await_progress()
    seen = old.client_of(c).read("--markers")
    sound(any(r["seq"] == result and r["key"] == "result" for r in seen), "the old reader")
    old.client_of(c).cli("read", "--consumer", "w").fails("is shared")
    c[1].stop()
    c[1].program = old.replogd
    t.run(*c[1].argv()).fails("feature level 6", "0.5.0")
