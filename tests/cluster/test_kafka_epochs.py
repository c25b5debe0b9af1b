"""Tests leader epochs, hints and topic ids on the wire."""

import io

import kafka_wire as wire
from harness import check, equal
from kafka_clusters import connect, kafka_cluster, restore_in_place
from kafka_consumers import Consumer, settle
from kafka_epochs import FENCED_EPOCH, UNKNOWN_EPOCH, epoch_end, leader_epoch, one
from kafka_messages import call, send
from kafka_transactions import Producer, stable_offset
from kafka_wire import batch, numbered
from operations import change

OLD_GENERATION, UNKNOWN_MEMBER, UNSUPPORTED_VERSION, UNKNOWN_TOPIC_ID = 22, 25, 35, 100


def fetch(k, epoch):
    topics = one("a", current_leader_epoch=epoch, partition_max_bytes=1 << 20)
    return call(k, "Fetch", 12, replica_id=-1, topics=topics).responses[0].partitions[0]


def stamps(data):
    stream = io.BytesIO(data)
    while stream.tell() < len(data):
        yield int.from_bytes(wire.unpack("qy", stream)[1][:4], "big", signed=True)


def commit(k, offset, epoch, **member):
    """Returns the error, or else the offset and the epoch that the group has afterwards."""
    reply = call(k, "OffsetCommit", 9, group_id="g", **member,
                 topics=one("a", committed_offset=offset, committed_leader_epoch=epoch))
    (found,) = call(k, "OffsetFetch", 7, group_id="g",
                    topics=[{"name": "a", "partitions": [0]}]).topics[0].partitions
    return reply.topics[0].partitions[0].error_code or (found.committed_offset,
                                                        found.committed_leader_epoch)


def identity(member):
    return {"member_id": member.id, "generation_id_or_member_epoch": member.epoch}


def describe(k, **topic):
    return call(k, "Metadata", 12, topics=[topic]).topics[0]


def fetch_by_id(k, topic_id, **session):
    """Returns the session, and the error and the size of the records of partitions 0 and 1."""
    topics = [{"topic_id": topic_id, "partitions": [
        {"partition_index": i, "partition_max_bytes": 1 << 20} for i in (0, 1)]}]
    reply = call(k, "Fetch", 13, replica_id=-1, topics=topics, **session)
    equal({topic.topic_id for topic in reply.responses}, {topic_id}, "the ids in the reply")
    return reply.session_id, [(p.error_code, bool(p.records))
                              for topic in reply.responses for p in topic.partitions]


def test_a_fetch_by_id_never_reads_a_topic_that_was_created_again(t):
    c = kafka_cluster(t)
    k, in_session = connect(c).create("a", 2), connect(c)
    old = describe(k, name="a").topic_id
    session, answers = fetch_by_id(in_session, old, session_epoch=0)
    equal(answers, [(0, False)] * 2, "the empty topic")
    equal(k.delete("a"), 0, "the deletion")
    k.create("a", 2)
    for record in numbered(2, partitions=2):
        k.write("a", [record])
    gone = [(UNKNOWN_TOPIC_ID, False)] * 2
    equal(fetch_by_id(in_session, old, session_id=session, session_epoch=1)[1], gone, "a session")
    equal(fetch_by_id(k, old)[1], gone, "the old id")
    new = describe(k, name="a").topic_id
    equal(c[1].stop(), 0, "the exit status")
    c[1].start()
    c.leader()
    equal(fetch_by_id(connect(c), new)[1], [(0, True)] * 2, "the new id, as the first request")
    equal(fetch_by_id(connect(c), bytes(16))[1], gone, "no id")


def test_a_new_creation_fences_the_old_epoch_and_id(t):
    k = connect(kafka_cluster(t)).create("a").create("other")
    old, old_id, other = leader_epoch(k, "a"), describe(k, name="a").topic_id, describe(
        k, name="other")
    equal(describe(k, topic_id=old_id).name, "a", "the topic with that id")
    equal(k.delete("a"), 0, "the deletion")
    k.create("a").write("a", numbered(2))
    k.write("a", numbered(3, 2), codec=1)
    new = leader_epoch(k, "a")
    equal(list(stamps(fetch(k, new).records)), [new, new], "a plain and a packed batch")
    equal([fetch(k, epoch).error_code for epoch in (old, new + 1, -1, 0)],
          [FENCED_EPOCH, UNKNOWN_EPOCH, 0, 0], "fetches with other epochs, and with none")
    equal([epoch_end(k, "a", epoch) for epoch in (old, new, new + 1)], [(0, 0), (0, 5), (0, -1)],
          "the ends of the epochs")
    equal([commit(k, 4, epoch) for epoch in (old, new, -1, 0)], [FENCED_EPOCH] + [(4, new)] * 3,
          "the committed offsets")
    equal(describe(k, topic_id=old_id).error_code, UNKNOWN_TOPIC_ID, "the old id")
    equal(describe(k, name="other"), other, "another topic")


def test_a_commit_for_a_deleted_topic_does_not_reach_its_successor(t):
    k = connect(kafka_cluster(t)).create("a")
    settle(member := Consumer(k, "g", "m", ["a"]))
    equal((k.delete("a"), k.try_create("a")[0]), (0, 0), "replacing the topic")
    for when in ("before", "during"):
        equal((commit(k, 9, -1, **identity(member)), stable_offset(k, "g", "a"), member.beat()),
              (FENCED_EPOCH, (0, -1), 0), f"a commit {when} the revocation")
    equal((settle(member), commit(k, 1, -1, **identity(member))[0]), ([1], 1), "the new topic")


def test_a_transaction_gets_its_offset_or_an_error_while_its_topic_is_replaced(t):
    k = connect(kafka_cluster(t)).create("a")
    settle(member := Consumer(k, "g", "m", ["a"]))
    old, p = leader_epoch(k, "a"), Producer(k).init()
    equal((k.delete("a"), k.try_create("a")[0]), (0, 0), "replacing the topic")

    def transact(epoch):
        reply = p.call("TxnOffsetCommit", 5, group_id="g", **identity(member),
                       topics=one("a", committed_offset=9, committed_leader_epoch=epoch))
        p.commit()
        return reply.topics[0].partitions[0].error_code, stable_offset(k, "g", "a")[1]

    equal([transact(epoch) for epoch in (-1, old, leader_epoch(k, "a"))],
          [(OLD_GENERATION, -1), (OLD_GENERATION, -1), (0, 9)], "the errors and the offsets")


def test_a_committed_offset_has_an_epoch_only_where_that_does_no_harm(t):
    def fetched(version, software=None, topics=({"name": "a", "partitions": [0]},)):
        client, asked = connect(c), {"group_id": "g", "topics": topics and list(topics)}
        if software:
            call(client, "ApiVersions", 3, client_software_name=software,
                 client_software_version="2.2.0")
        reply = (call(client, "OffsetFetch", version, **asked) if version < 8 else
                 call(client, "OffsetFetch", version, groups=[asked]).groups[0])
        return reply.topics[0].partitions[0].committed_leader_epoch

    k = connect(c := kafka_cluster(t)).create("a")
    k.write("a", numbered(3))
    epoch = leader_epoch(k, "a")
    equal([commit(k, offset, -1) for offset in (4, -1, 0, 3)],
          [(4, -1), (-1, -1), (0, epoch), (3, epoch)], "offsets outside and within the partition")
    equal([fetched(7, "librdkafka"), fetched(7, "ClickHouse"), fetched(9, topics=None)], [-1] * 3,
          "for old versions of librdkafka, and for tools")
    equal([fetched(9, "librdkafka"), fetched(7, "apache-kafka-java")], [epoch] * 2, "for others")


def test_a_restore_ends_the_epoch_at_its_offset(t):
    c = kafka_cluster(t)
    k = connect(c).create("a")
    k.write("a", numbered(3))
    c.cli("backup", backup := f"{t.dir}/backup").ok()
    c[1].kill()
    k = connect(c.start())  # in a term that the backup lacks
    old, old_id = leader_epoch(k, "a"), describe(k, name="a").topic_id
    settle(member := Consumer(k, "g", "m", ["a"]))
    restore_in_place(c, backup).write("a", numbered(9, 3))
    c.stop()
    k = connect(c.start())
    equal((fetch(k, old).error_code, epoch_end(k, "a", old)), (FENCED_EPOCH, (0, 3)), "the epoch")
    member.k = k
    equal([member.beat(), commit(k, 7, -1), member.join()], [UNKNOWN_MEMBER, UNKNOWN_MEMBER, 0],
          "a member that the backup lacks")
    equal([commit(k, offset, old, **identity(member)) for offset in (3, 2, 4)],
          [(3, new := leader_epoch(k, "a")), (2, new), FENCED_EPOCH], "its commits with that epoch")
    equal(stable_offset(k, "g", "a"), (0, 2), "the offset after the refusal")
    equal(describe(k, name="a").topic_id, old_id, "the id")


def test_an_old_leader_names_its_successor(t):
    c = kafka_cluster(t, 3)
    k, successor = connect(c).create("a"), c.others(c.leader())[0]
    k.write("a", numbered(2))
    old = leader_epoch(k, "a")
    change(c, "lead", successor.id)
    hint = {"leader_id": successor.id, "leader_epoch": leader_epoch(k, "a")}
    check(hint["leader_epoch"] > old, "the epoch rises")
    reply = call(k, "Produce", 10, acks=-1, topic_data=one("a", records=batch(numbered(1))))
    for answer in (reply.responses[0].partitions[0], fetch(k, old)):
        equal((answer.error_code, answer.current_leader), (wire.NOT_LEADER, hint), "the hint")
    equal([(b.node_id, b.port) for b in reply.node_endpoints],
          [(successor.id, successor.kafka_port)], "the address")
    equal(epoch_end(connect(c), "a", old), (0, 2), "an election changes no record")


def test_a_stopping_leader_sends_a_waiting_consumer_to_its_successor(t):
    c = kafka_cluster(t, 3)
    k, old = connect(c).create("a"), c.leader()
    receive = send(k, "Fetch", 12, max_wait_ms=60_000, min_bytes=1, topics=one("a"))
    equal(old.stop(), 0, "the exit status")
    (answer,) = receive().responses[0].partitions
    equal((answer.error_code, answer.current_leader and answer.current_leader.leader_id),
          (wire.NOT_LEADER, c.leader().id), "the answer")


def test_clients_that_break_with_a_new_topic_id_get_no_ids_and_no_partitions(t):
    k = connect(kafka_cluster(t))
    for name, version, highest in (
            ("librdkafka", "2.4.0", 9), ("librdkafka", "2.3.0", 12), ("librdkafka", "2.10.0", 12),
            ("librdkafka", "2.40.0", 12), ("confluent-kafka-go", "2.8.0", 9),
            ("confluent-kafka-python", "1.7.0-rdkafka-2.8.0", 9), ("a" * 500, "2.8.0", 12),
            ("confluent-kafka-python", "2.8.0-rdkafka-2.12.0", 12),
            ("karafka", "v2.4.18-rdkafka-ruby-v0.19.1-librdkafka-v2.8.0", 9),
            ("karafka", "v2.5.0-rdkafka-ruby-v0.22.0-librdkafka-v2.11.0", 12),
            ("apache-kafka-java", "2.8.0", 12)):
        apis = call(k, "ApiVersions", 3, client_software_name=name, client_software_version=version)
        equal([api.max_version for api in apis.api_keys if api.api_key == wire.METADATA], [highest],
              f"the version of Metadata for {name} {version}")
        equal(Consumer(k, "g", "m", ["a"]).join(), UNSUPPORTED_VERSION if highest < 10 else 0,
              f"KIP-848 for {name} {version}")
