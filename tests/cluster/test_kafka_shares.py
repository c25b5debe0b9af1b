"""Share groups, request by request. test_kafka_share_clients.py has real clients."""

import time

from harness import becomes, check, equal, paused, wait
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import LZ4
from kafka_messages import call
from kafka_shares import (ACCEPT, GROUP_RESOURCE, INVALID_RECORD_STATE, INVALID_SESSION_EPOCH,
                          REJECT, RELEASE, RENEW, SESSION_NOT_FOUND, Sharer, configure,
                          share_offsets, topic_id, try_configure)
from kafka_transactions import Producer
from kafka_wire import NOT_LEADER, PAST, Connection, Record
from user_sites import CLUSTER_DENIED, Site

INVALID_CONFIG, INVALID_REQUEST, NON_EMPTY_GROUP, GROUP_ID_NOT_FOUND = 40, 42, 68, 69
TOPIC_DENIED, GROUP_DENIED = 29, 30


def write(k, first, count, topic="jobs", keys=1, partition=0, **fields):
    k.write(topic, [Record(b"k%d" % (i % keys), b"v%d" % i, (), PAST, i, partition)
                    for i in range(first, first + count)], **fields)


def begin(t, count, settings=None, size=1, **options):
    """Returns the cluster, a connection, and two consumers of a topic with that many records."""
    c = kafka_cluster(t, size)
    k = connect(c).create("jobs")
    configure(k, "g", settings)
    write(k, 0, count, **options)
    return c, k, Sharer(connect(c), "g", "jobs"), Sharer(connect(c), "g", "jobs")


def once(*offsets):
    return dict.fromkeys(offsets, 1)


def test_each_kind_of_acknowledgement(t):
    _, k, a, b = begin(t, 5)
    equal(a.take(), once(0, 1, 2, 3, 4), "the first deliveries")
    equal((a.records[0, 3].value, b.fetch()), (b"v3", {}), "a value, and the other's records")
    equal(b.acknowledge({0: ACCEPT}), INVALID_RECORD_STATE, "the record of another consumer")
    equal(a.acknowledge({4: ACCEPT, 5: ACCEPT}), INVALID_REQUEST, "a record beyond the end")
    equal(a.acknowledge({0: ACCEPT, 1: RELEASE, 2: REJECT, 3: ACCEPT}), 0, "the error")
    equal(a.acknowledge({3: ACCEPT, 4: ACCEPT}), INVALID_RECORD_STATE, "a second acceptance")
    equal(share_offsets(k, "g"), {("jobs", 0): (1, 2)}, "the start and the lag")
    equal(b.take(), {1: 2}, "the released record")
    equal(b.fetch({1: ACCEPT}), {}, "the rest")
    a.settle([4])
    equal(share_offsets(k, "g"), {("jobs", 0): (5, 0)}, "the start and the lag")


def test_the_start_follows_the_setting_or_an_operator(t):
    c = kafka_cluster(t)
    k = connect(c).create("jobs")
    write(k, 0, 2)
    k.write("jobs", [Record(b"k", b"new", (), int(time.time() * 1000), 2)])
    configure(k, "aged", {"share.auto.offset.reset": "by_duration:PT1H"})
    latest, aged = Sharer(connect(c), "latest", "jobs"), Sharer(connect(c), "aged", "jobs")
    equal((latest.fetch(), aged.take()), ({}, once(2)), "the first deliveries")
    receive = latest.begin_fetch(max_wait_ms=60000)
    write(k, 3, 1)
    equal(latest.deliveries(receive()), once(3), "the record that a waiting fetch gets")

    def alter(offset):
        return call(k, "AlterShareGroupOffsets", 0, group_id="latest", topics=[{
            "name": "jobs", "partitions": [{"start_offset": offset}]}]).error_code

    latest.beat()
    equal(alter(1), NON_EMPTY_GROUP, "the error with a member")
    latest.beat(-1)
    equal((alter(1), latest.take()), (0, once(1, 2, 3)), "the deliveries after a change")
    deleted = call(k, "DeleteShareGroupOffsets", 0, group_id="latest", topics=[{"name": "jobs"}])
    equal((deleted.responses[0].error_code, share_offsets(k, "latest")), (0, {}), "the deletion")


def test_a_record_ends_after_its_last_delivery_which_it_has_alone(t):
    _, k, a, _ = begin(t, 2, {"share.delivery.count.limit": 3})
    for wanted in {0: 1, 1: 1}, {0: 2, 1: 2}, {0: 3}, {1: 3}:
        equal(a.take(), wanted, "the deliveries")
        a.settle(wanted, RELEASE)
    equal((a.fetch(), share_offsets(k, "g")), ({}, {("jobs", 0): (2, 0)}), "the end")


def test_a_lock_ends_with_its_time_or_its_session_unless_it_is_renewed(t):
    c, _, a, b = begin(t, 2, {"share.record.lock.duration.ms": 2000})
    equal(a.take(), once(0, 1), "the first deliveries")
    equal(wait(lambda: a.settle([1], RENEW) or b.fetch(max_wait_ms=100), 10, "an expiry", 0),
          {0: 2}, "the record without a renewal")
    equal(a.acknowledge({0: ACCEPT}), INVALID_RECORD_STATE, "a late acceptance")
    configure(b.k, "g", {"share.record.lock.duration.ms": 600000})
    equal(a.acknowledge({}, epoch=-1), 0, "the end of a session")
    equal(a.acknowledge({1: ACCEPT}, epoch=5), SESSION_NOT_FOUND, "the ended session")
    equal(b.take(), {1: 2}, "the released record")
    b.k.close()
    a = Sharer(connect(c), "g", "jobs")
    equal(a.take(), {0: 3, 1: 3}, "the records of a closed connection")
    equal(a.begin_fetch(epoch=99)().error_code, INVALID_SESSION_EPOCH, "a wrong epoch")


def test_whole_batches_and_exact_limits(t):
    _, k, a, b = begin(t, 60, {"share.partition.max.record.locks": 100}, codec=LZ4)
    for first in 60, 120, 180:
        write(k, first, 60, codec=LZ4)
    equal(a.take(max_records=10), once(*range(60)), "a whole batch")
    equal(b.take(max_records=10, share_acquire_mode=1), once(*range(60, 70)), "an exact limit")
    equal(b.take(), once(*range(70, 100)), "the records up to the limit of locks")
    receive = b.begin_fetch(max_wait_ms=60000)
    a.settle(range(60))
    equal(b.deliveries(receive()), once(*range(100, 180)), "the records after an acceptance")


def test_aborted_dropped_and_compacted_records(t):
    c, k, a, _ = begin(t, 2, {"share.isolation.level": "read_committed"})
    configure(k, "dirty")
    producer = Producer(connect(c), "p")
    equal((producer.try_init(), producer.try_produce("jobs", [Record(b"k", b"aborted")])), (0, 0),
          "the errors of the transaction")
    write(k, 3, 1)
    becomes(lambda: len(k.read("jobs")), 4, 10, "the records in the store")
    equal(Sharer(connect(c), "dirty", "jobs").take(), once(0, 1, 2, 3), "uncommitted records")
    equal(a.take(), once(0, 1), "the records before the transaction")
    equal((producer.try_end(False), a.take()), (0, once(3)), "the records after its abort")
    a.settle([0, 1, 3], RELEASE)
    equal(k.cut("jobs", 1), (0, 1), "the truncation")
    equal(a.take(), {1: 2, 3: 2}, "the records after it")

    k.create("keys", cleanup_policy="compact")
    keys = [b"a", b"b", b"c", b"c", b"c"]
    k.write("keys", [Record(key, b"v", offset=i) for i, key in enumerate(keys)])
    a = Sharer(connect(c), "g", "keys")
    a.settle(a.take(), RELEASE)
    c.cli("--log", "keys", "truncate", "--upto", c.status()["commit_seq"]).ok()
    becomes(lambda: [r.offset for r in k.read("keys")], [0, 1, 4], 20, "the kept records")
    equal(a.take(), {0: 2, 1: 2, 4: 2}, "the kept records, again")
    equal(Sharer(connect(c), "dirty", "keys").take(), once(0, 1, 4), "those of a new queue")
    a.settle([0, 1, 4])
    equal(share_offsets(k, "g")["keys", 0], (5, 0), "the start and the lag")


def test_a_new_partition_loses_no_record_before_its_first_fetch(t):
    c = kafka_cluster(t)
    k = connect(c).create("jobs", 2)
    write(k, 0, 1, partition=1)
    equal(Sharer(k, "g", "jobs").fetch(), {}, "the records of the first partition")
    c.cli("topic", "set", "jobs", "--partitions", 3).ok()
    write(k, 0, 2, partition=2)
    c.stop()
    sharer = Sharer(connect(c.start()), "g", "jobs", 3)
    sharer.take()
    equal(sorted(sharer.records), [(2, 0), (2, 1)], "the records")


def test_a_consumer_that_closes_causes_no_backoff(t):
    _, _, a, b = begin(t, 2, {"replog.share.backoff.ms": "1h"})
    a.take()
    equal(a.acknowledge({0: RELEASE}, epoch=-1), 0, "the error")
    equal(b.take(), {1: 2}, "the record that it has only held")


def test_a_backoff_and_the_order_of_keys_outlast_a_restart(t):
    c, _, a, _ = begin(t, 6, {"replog.share.ordered": "true", "replog.share.backoff.ms": "0,1h"},
                       keys=2)
    equal(a.take(), once(0, 1), "the first record of each key")
    equal(a.fetch({0: RELEASE, 1: ACCEPT}), {0: 2, 3: 1}, "the next ones")
    a.settle([0], RELEASE)
    c.stop()
    a = Sharer(connect(c.start()), "g", "jobs")
    equal(a.take(), once(3), "the deliveries after the restart")
    equal((a.fetch({3: ACCEPT}), a.fetch({5: ACCEPT})), (once(5), {}), "the rest of the other key")


def test_dead_letters_wait_for_their_topic(t):
    c, k, a, _ = begin(t, 3, {"share.delivery.count.limit": 2})
    name = "errors.deadletterqueue.topic.name"
    equal(try_configure(k, "g", {name: "dead"})[0], INVALID_CONFIG, "a missing topic")
    configure(k.create("dead"), "g", {name: "dead"})
    a.take()
    a.settle([0], REJECT)
    letter, = wait(lambda: k.read("dead"), 10, "a letter")
    equal((letter.value, dict(letter.headers)["__dlq.errors.offset"]), (None, b"0"), "the letter")

    configure(k, "g", {"errors.deadletterqueue.copy.record.enable": "true"})
    equal(k.delete("dead"), 0, "the deletion")
    equal(a.fetch({1: RELEASE, 2: REJECT}), {1: 2}, "the last delivery")
    a.settle([1], RELEASE)
    wait(lambda: "dead_letters_failed" in c[1].log(), 10, "the warning")
    c.stop()
    k = connect(c.start())
    becomes(lambda: share_offsets(k, "g"), {("jobs", 0): (1, 2)}, 10, "the waiting letters")
    k.create("dead")
    becomes(lambda: [(r.key, r.value, dict(r.headers)["__dlq.errors.delivery.count"])
                     for r in k.read("dead")],
            [(b"k0", b"v1", b"2"), (b"k0", b"v2", b"1")], 10, "the copies")
    becomes(lambda: share_offsets(k, "g"), {("jobs", 0): (3, 0)}, 10, "the start and the lag")


def test_a_letter_that_its_topic_would_refuse_blocks_nothing(t):
    c = kafka_cluster(t)
    k = connect(c).create("jobs").create("dead", cleanup_policy="compact", max_message_bytes=2000)
    configure(k, "g", {"errors.deadletterqueue.topic.name": "dead",
                       "errors.deadletterqueue.copy.record.enable": "true"})
    k.write("jobs", [Record(None, bytes(5000), offset=0), Record(None, b"small")])
    a = Sharer(k, "g", "jobs")
    a.settle(a.take(), REJECT)
    becomes(lambda: [(r.key, r.value) for r in k.read("dead")],
            [(b"jobs@0", b""), (b"jobs@1", b"small")], 20, "the letters")


def test_a_failover_keeps_acceptances_counts_and_members(t):
    c, _, a, _ = begin(t, 4, size=3)
    a.beat()
    a.take()
    equal(a.acknowledge({0: RELEASE, 1: ACCEPT, 3: REJECT}), 0, "the error")
    (old := c.leader()).kill()
    leader = c.leader()
    a.k = Connection(next(n for n in c.others(old) if n is not leader).kafka_port)
    becomes(lambda: a.k.metadata()[1], leader.id, 10, "the leader that a follower knows")
    refused = a.begin_fetch(epoch=0)().responses[0].partitions[0]
    equal((refused.error_code, refused.current_leader.leader_id), (NOT_LEADER, leader.id),
          "the answer of a follower")
    a.k = connect(c)
    becomes(lambda: a.beat().error_code, 0, 10, "the error of the member's heartbeat")
    equal(a.acknowledge({2: ACCEPT}), SESSION_NOT_FOUND, "the old session")
    a.epoch = 0
    equal(a.take(), {0: 2, 2: 1}, "the unfinished records")


def test_a_leader_without_a_majority_delivers_nothing(t):
    """A fetch with acknowledgements needs no read index, unless they leave nothing to commit."""
    c, _, a, b = begin(t, 9, size=3)
    followers, limit = c.others(c.leader()), {"max_records": 1, "share_acquire_mode": 1}
    equal((a.take(**limit), b.take(**limit)), (once(0), once(1)), "the first deliveries")
    with paused(followers):
        replies = [each.begin_fetch({0: ACCEPT}, **limit) for each in (b, a)]
        for p in (receive().responses[0].partitions[0] for receive in replies):
            equal((p.acknowledge_error_code, p.acquired_records), (NOT_LEADER, []), "an answer")


def test_java_gets_no_lost_broker_once_there_is_a_new_leader(t):
    """Its share consumer would keep fetching from that broker."""
    c = kafka_cluster(t, 3)
    (old := c.leader()).kill()
    for node in c.others(old):
        call(k := Connection(node.kafka_port), "ApiVersions", 3,
             client_software_name="apache-kafka-java", client_software_version="4")
        reply = wait(lambda: (m := call(k, "Metadata", 12, topics=[])).controller_id
                     not in (-1, old.id) and m, 20, "a new leader")
        equal({b.node_id for b in reply.brokers}, {n.id for n in c.others(old)}, "the brokers")


def test_members_get_all_partitions_and_groups_have_one_type(t):
    def assigned(reply):
        return [p for t in reply.assignment.topic_partitions for p in t.partitions]

    _, k, a, b = begin(t, 1, {"share.session.timeout.ms": 3000})
    equal([assigned(a.beat()), assigned(b.beat()), a.beat().assignment], [[0], [0], None],
          "the assignments")
    equal((k.grow("jobs", 2), assigned(a.beat())), (0, [0, 1]), "those of a wider topic")

    def members():
        a.beat()
        group = call(k, "ShareGroupDescribe", 1, group_ids=["g"]).groups[0]
        return [m.member_id for m in group.members]

    becomes(members, [a.id], 20, "the members after a timeout")
    equal([(g.group_id, g.group_type, g.group_state) for g in call(k, "ListGroups", 5).groups],
          [("g", "share", "Stable")], "the list")
    commit = {"generation_id_or_member_epoch": -1, "topics": [{"name": "jobs", "partitions": [{}]}]}
    for group, error in ("g", GROUP_ID_NOT_FOUND), ("plain", 0):
        reply = call(k, "OffsetCommit", 9, group_id=group, **commit)
        equal(reply.topics[0].partitions[0].error_code, error, f"a commit in {group}")
    equal(Sharer(k, "plain", "jobs").beat().error_code, GROUP_ID_NOT_FOUND, "the other type")
    for error in NON_EMPTY_GROUP, 0:
        equal(call(k, "DeleteGroups", 2, groups_names=["g"]).results[0].error_code, error, "delete")
        a.beat(-1)


def test_any_member_changes_and_describes_settings(t):
    def own(k):
        found = call(k, "DescribeConfigs", 4, resources=[
            {"resource_type": GROUP_RESOURCE, "resource_name": "g"}]).results[0].configs
        return {c.name: c.value for c in found if c.config_source == 8}

    c = kafka_cluster(t, 3)
    one, other = (Connection(node.kafka_port) for node in c.others(c.leader()))
    configure(one, "g", {"replog.share.backoff.ms": "1s,5000"})
    for name, value in (("share.delivery.count.limit", 1), ("share.auto.offset.reset", "first"),
                        ("replog.share.backoff.ms", "1,,2"), ("share.unknown", 1)):
        error, text = try_configure(one, "g", {"replog.share.ordered": "true", name: value})
        check(error == INVALID_CONFIG and name in text, f"{name}={value}: {error}, {text}")
    equal(try_configure(other, "g", {"share.auto.offset.reset": None}), (0, None), "a default")
    equal(own(one), {"replog.share.backoff.ms": "1s,5000"}, "the settings")


def test_consumers_and_dead_letters_need_their_rights(t):
    def errors(group, topic):
        sharer = Sharer(k, group, "jobs")
        sharer.topic, sharer.topic_id = topic, ids[topic]
        reply = sharer.begin_fetch()()
        return (sharer.beat().error_code,
                reply.error_code or reply.responses[0].partitions[0].error_code)

    site = Site(t, 1, ["--plaintext-logins", "kafka_listen"], None).start("jobs", "dead", "secret")
    site.add("ann", "--operation read --topic jobs --group g")
    site.add("root", "--operation describe --topic secret")
    k = site.kafka(site.c[1], "ann")
    ids = {"jobs": topic_id(k, "jobs"), "secret": topic_id(site.kafka(site.c[1], "root"), "secret")}
    equal([errors("g", "jobs"), errors("g", "secret"), errors("other", "jobs")],
          [(0, 0), (TOPIC_DENIED,) * 2, (GROUP_DENIED,) * 2], "the errors")
    letters = {"errors.deadletterqueue.topic.name": "dead"}
    copies = {"errors.deadletterqueue.copy.record.enable": "true"}
    for settings, error, right in ((letters, GROUP_DENIED, "alter-configs --group g"),
                                   (letters, TOPIC_DENIED, "write --topic dead"),
                                   (copies, CLUSTER_DENIED, "alter-configs --cluster")):
        equal(try_configure(k, "g", settings)[0], error, f"the error without {right}")
        site.acl(f"add ann --operation {right}").ok()
        becomes(lambda s=settings, e=error: try_configure(k, "g", s)[0] == e, False, 10, right)
    equal(try_configure(k, "g", letters | copies)[0], 0, "the error with all rights")
