"""Tests batches that are damaged under a right CRC, and batches with some invalid records."""

import kafka_wire as wire
import zstd_versions as zstd
from harness import check, equal, sound
from kafka_clusters import connect, kafka_cluster
from kafka_codecs import GZIP, ZSTD
from kafka_kept import batches
from kafka_messages import call
from kafka_wire import CORRUPT, INVALID_RECORD, Record
from log_events import check_unlogged


def test_a_refusal_lists_exactly_the_invalid_records(t):
    k = connect(kafka_cluster(t)).create("table", cleanup_policy="compact").create("plain")

    def refusal(topic, records, codec):
        data = wire.batch([r._replace(offset=i) for i, r in enumerate(records)], codec)
        reply = call(k, "Produce", 9, acks=-1, topic_data=[
            {"name": topic, "partitions": [{"partition_index": 0, "records": data}]}])
        (p,) = reply.responses[0].partitions
        return p.error_code, [e.batch_index for e in p.record_errors]
    good, keyless = Record(b"k", b"v" * 2000), Record(None, b"v")
    odd = Record(b"k", b"v", (("\udcff", b"v"),))
    for codec in (0, GZIP):
        records = [good, keyless, good, odd, keyless, good]
        equal(refusal("table", records, codec), (INVALID_RECORD, [1, 3, 4]), "a compacted topic")
        equal(refusal("plain", records, codec), (INVALID_RECORD, [3]), "a plain topic")
    equal(refusal("table", [keyless] * 5000, GZIP), (INVALID_RECORD, [*range(5000)]), "many")
    equal((k.read("table"), k.read("plain")), ([], []), "the stored records")


def test_members_with_both_versions_of_zstd_agree_on_damaged_frames(t):
    c = kafka_cluster(t, 3, calm=True)
    for node, version in zip(c.nodes, (zstd.OLD, zstd.NEW, zstd.NEW)):
        node.stop()
        zstd.give(node, version)
        node.start()
        c.ready()
    frames = list(zstd.flips(zstd.texts(4)))
    meanings = [(zstd.meaning(zstd.OLD, f, 4), zstd.meaning(zstd.NEW, f, 4)) for f in frames]
    check(any(old != new for old, new in meanings), "the libraries differ in some frames")
    answers = []
    for leader in (1, 2):
        c.cli("member", "lead", leader).ok()
        k = connect(c).create(topic := f"t{leader}", cleanup_policy="compact")
        answers.append([k.produce(topic, wire.sealed(f, 4, ZSTD))[0] for f in frames])
        stored = [m for m, error in zip(meanings, answers[-1]) if not error]
        sound(all(old == new for old, new in stored), "a stored frame has two meanings")
        check(len(stored) > 100 and CORRUPT in answers[-1], "both answers occur")
        wanted = [r[:2] for old, _ in stored if old for r in old]
        got = [r[:2] for _, records in batches(k, topic) for r in records]
        sound(set(wanted) <= set(got) and len(got) == 4 * len(stored), "the records differ")
    equal(answers[0], answers[1], "the answers of both leaders")
    c.wait_equal()
    c.cli("verify").ok()
    for node in c.nodes:
        check_unlogged([node], "batch_invalid", "batch_undecodable", "store_disk_full")
