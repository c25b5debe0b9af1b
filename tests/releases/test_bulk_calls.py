"""Tests the clients of this version with members that know neither bundles nor GetMany."""

import pytest

from bulk_calls import Mixture, flushed, logged, send, use_new_log
from client_driver import LANGUAGES, Driver
from harness import Cluster, Test, check, equal, paused
from operations import change, takes_part
from versions import NEWEST, current, install, release

OLD = "0_5"
pytestmark = [pytest.mark.long] * (OLD != NEWEST)


def check_calls(c: Cluster, client: Driver, name: str) -> None:
    """Appends, produces, reads and works. Leaves the client at the new log `name`."""
    mixture = Mixture(client, f"n-{name}/".encode())
    mixture.submit_many(100)
    mixture.check(c)
    use_new_log(client, name).call("producer")
    places = flushed(client, send(client, b"n", 100), close=1)
    equal(logged(c, name, b"n"), places, f"the log {name}")
    client.call("open")
    records: list[tuple] = []
    while rows := client.rows("next-batch", 64):
        records += [(row[0], row[2]) for row in rows]
    equal(records, places, f"the lists of {name}")
    c.cli("--log", name, "consumer", "create", "w", "--shared").ok()
    client.call("worker", "w")
    for part in (places[:64], places[64:]):
        equal([row[:2] for row in client.rows("take", 64, 30000)], part, f"jobs of {name}")
        client.call("finish")


def check_no_get_many(client: Driver) -> None:
    client.send("get-many", b"n0")
    last = client.receive()[1]
    check(last[1] == "UNIMPLEMENTED" and "upgrade" in str(last), f"{client.language}: {last}")


def mixed(t: Test, n_new: int) -> Cluster:
    """Returns three members, of which the first n_new have this version."""
    c = release(t, OLD).cluster(3, calm=True)
    for node in c.nodes[:n_new]:
        install(node, current(t))
        takes_part(c, node)
    return c


def test_an_old_member_serves_all_but_many_keys(t: Test) -> None:
    c = release(t, OLD).cluster(1)
    for language in LANGUAGES:
        check_calls(c, client := Driver(t, language, c.endpoints), language)
        check_no_get_many(client)
        client.close()


@pytest.mark.long
def test_an_old_follower_forwards_to_a_new_leader(t: Test) -> None:
    c = mixed(t, 1)
    change(c, "lead", "1")
    for language in LANGUAGES:
        check_calls(c, client := Driver(t, language, c[2].address, fixed=1), language)
        check_no_get_many(client)
        client = Driver(t, language, ",".join(node.address for node in reversed(c.nodes)))
        client.call("use", language)
        equal(client.rows("get-many", b"n0"), [client.value("get", b"n0")], "with all endpoints")


@pytest.mark.long
def test_a_new_follower_forwards_to_an_old_leader(t: Test) -> None:
    c = mixed(t, 1)
    change(c, "lead", "2")
    for language in LANGUAGES:
        check_calls(c, client := Driver(t, language, c[1].address, fixed=1), language)
        if client.status("get-many", b"n0") == "OK":
            equal(client.rows("get-many", b"n0"), [client.value("get", b"n0")], "the value")
        else:
            check_no_get_many(client)


@pytest.mark.long
def test_an_old_leader_takes_over_bundled_appends(t: Test) -> None:
    c = mixed(t, 2)
    install(c[2], current(t), ["--election-ms", "60000"])
    takes_part(c, c[2])
    change(c, "lead", "1")
    mixtures = [Mixture(Driver(t, language, endpoints, fixed=fixed), f"{language}{fixed}/".encode())
                for language in LANGUAGES
                for endpoints, fixed in ((c.endpoints, 0), (c[2].address, 1))]
    for leader in ("3", "1"):
        for mixture in mixtures:
            mixture.submit_many(200)
        change(c, "lead", leader)
        for mixture in mixtures:
            mixture.submit_many(100)
            mixture.check_results()
    c[2].kill()  # so that it cannot have the longest log
    with paused([c[3]]):
        for mixture in mixtures:
            mixture.submit_many(100)
            mixture.wait_submitted()
        c[1].kill()
    c[2].start()
    for mixture in mixtures:
        mixture.check(c)
    equal(c.leader().id, 3, "the leader")
