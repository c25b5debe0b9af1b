"""Tests that the clients seek and delete consumers with members that cannot prepare that."""

from client_driver import LANGUAGES, Driver
from harness import Test, equal
from operations import takes_part
from versions import Version, current, for_releases, install


@for_releases(min_level=2, max_level=4)
def seeks_and_deletions_outlast_a_leader_of(t: Test, old: Version) -> None:
    c = old.cluster(3)
    clients = [Driver(t, language, c.endpoints) for language in LANGUAGES]
    logs = ["-", "named"] if old.level >= 4 else ["-"]
    for log in logs[1:]:
        clients[0].call("create-log", log)
    for log in logs * 2:
        places = []
        for client, name in zip(clients, LANGUAGES):
            client.call("use", log)
            client.call("create-consumer", name, 0)
            places.append((name, client.append(("put", b"k", b"v"))[0]))
        leader = c.leader()
        leader.kill()
        for client, place in zip(clients, places):
            client.send("seek", *place)
        equal({client.receive()[1] for client in clients}, {("ok",)}, "the seeks")
        equal([row[:2] for row in clients[0].rows("consumers")], sorted(places), "the positions")
        for client, name in zip(clients, LANGUAGES):
            client.call("delete-consumer", name)
        equal(clients[0].rows("consumers"), [], "the consumers")
        leader.start()
        takes_part(c, leader)
        if log == logs[-1]:
            install(leader, current(t))
            takes_part(c, leader)
