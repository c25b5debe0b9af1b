"""Tests that a pipe gets the same bytes of each list as with the command line of version 0.6."""

import pytest

from certificates import Certificates
from harness import Test, wait
from stock_grpc import Stub
from topics import use_port
from versions import release


@pytest.mark.long
def test_lists_in_a_pipe_are_as_released(t: Test) -> None:
    old, keys = release(t, "0_6"), Certificates(t).for_cluster()
    c = old.cluster(1, kafka=True)
    use_port(c)
    c.cli("log", "create", "q").ok()
    for line in ("append --ttl 1d k\t\x1b v", "consumer create a --hold-limit 1G",
                 "consumer create w --attempts 1 --backoff 1s", "work w --until-empty -- false"):
        c.cli("--log", "q", *line.split(" ")).ok()
    stub = Stub(t, c[1])
    stub.OpenSession(stub.pb.OpenSessionRequest(name="s"), timeout=30)

    def is_same() -> bool:  # a figure may change between the two commands
        before, now = (t.run(program, "-e", c.endpoints, *line.split()).ok().out
                       for program in (old.replog, t.replog))
        return bool(now) and now == before

    for line in ("log list q", "member list", "status", "session list", "group list",
                 "group show g", "--log q consumer list", "--log q consumer jobs w",
                 "--log q timer list", "--log q read", "--log q scan", f"tls show {keys.dir}",
                 f"wal dump {c[1].dir}"):
        wait(is_same, 10, f"the same output of {line}")
