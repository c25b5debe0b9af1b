"""Tests the current clients of Kafka against three members: records, offsets and new topics."""

import concurrent.futures
import json
import random
import re

import pytest

from drivers import (LIMIT_S, Confluent, Franz, KafkaJS, KafkaPython, equal_records, java_tool,
                     start, text_of)
from harness import check, equal, wait
from kafka_clusters import ODD, connect, consumed, kafka_cluster, lines
from kafka_kept import Table, batches
from kafka_wire import CODECS, PAST, Record, numbered

pytestmark = pytest.mark.timeout(900)  # the first test of a client installs it
each_client = pytest.mark.parametrize("kind", [Confluent, KafkaPython, Franz, KafkaJS])


def check_round_trip(client, reference, topic, records, **settings):
    """Lets both clients write the records, and read all."""
    records = list(filter(client.can_write, records))
    written = [r for writer in (client, reference)
               for r in writer.write(topic, records, **settings)]
    equal([r.offset for r in written], list(range(len(written))), "the acknowledged offsets")
    for read in (reference.read, client.read):
        equal(read(topic, len(written)), written, f"the records of {read.__qualname__}")


@each_client
def test_all_bytes_return_unchanged(t, kind):
    c, reference = start(t)
    check_round_trip(kind(c), reference, reference.create("a"),
                     [*ODD, Record(b"large", random.randbytes(300_000))])


@each_client
def test_each_codec_works(t, kind):
    c, reference = start(t)
    for codec in kind.codecs:
        check_round_trip(kind(c), reference, reference.create(codec), numbered(300, size=500) + ODD,
                         codec=codec)


def test_franz_go_repeats_batches_after_lost_replies(t):
    c, reference = start(t)
    records = [Record(b"%d" % i, random.randbytes(500)) for i in range(400)]
    written = Franz(c).write(reference.create("a"), records, lossy=True)
    equal((reference.ends("a"), reference.read("a", 400)), ([400], written), "the records")


def test_javas_console_tools_keep_nulls_and_headers(t):
    c, reference = start(t)
    text = "a:1,a:2\tkey\tvalue\nb:NIL\tNIL\t\nc:\t\tNIL\n"
    java_tool(c, "ConsoleProducer", "--topic", "a", *(f"--reader-property={p}" for p in (
        "parse.key=true", "parse.headers=true", "null.marker=NIL")), stdin=text)
    equal([r[:3] for r in reference.read("a", 3)],
          [(b"key", b"value", (("a", b"1"), ("a", b"2"))), (None, b"", (("b", None),)),
           (b"", None, (("c", b""),))], "the records")
    equal(java_tool(c, "consumer.ConsoleConsumer", "--topic", "a", "--partition", 0, "--offset",
                    "earliest", "--max-messages", 3, *(f"--formatter-property={p}" for p in (
                        "print.key=true", "print.headers=true", "null.literal=NIL"))),
          text, "the lines")


def test_java_uses_each_codec(t):
    c, reference = start(t)
    text = lines(5000)
    reference.create("a")
    for codec in CODECS:
        java_tool(c, "ConsoleProducer", "--topic", "a", "--compression-codec", codec, stdin=text)
        reference.write("a", [Record(None, line) for line in text.encode().splitlines()], codec)
    equal(text_of(reference.read("a", 40000)), text * 8, "the values")
    equal(java_tool(c, "consumer.ConsoleConsumer", "--topic", "a", "--partition", 0, "--offset", 0,
                    "--max-messages", 40000), text * 8, "the lines")


def test_java_reads_kept_records_with_each_codec(t):
    c, wanted = kafka_cluster(t), []
    for codec in range(5):
        table = Table(c, f"t{codec}").write([*range(300), *range(1, 300, 2)], codec,
                                            lambda: b"%d" % random.getrandbits(64) * 20).settle()
        equal(batches(connect(c), table.topic)[0][0], codec, "the codec")
        wanted += [f"Offset:{r.offset}\t{r.value.decode()}" for r in table.kept()]
    text = java_tool(c, "consumer.ConsoleConsumer", "--include", "t.", "--from-beginning",
                     "--max-messages", len(wanted), "--formatter-property=print.offset=true")
    equal(sorted(text.splitlines()), sorted(wanted), "the lines")


def test_javas_producers_get_the_offsets_of_their_records(t):
    c, reference = start(t)
    events = map(json.loads, java_tool(
        c, "VerifiableProducer", "--topic", reference.create("a", 3), "--max-messages", 5000,
        "--repeating-keys", 7).splitlines())
    equal(sorted((r.partition, r.offset, r.value.decode()) for r in reference.read("a", 5000)),
          sorted((e["partition"], e["offset"], e["value"]) for e in events
                 if e["name"] == "producer_send_success"), "the records")
    out = java_tool(c, "ProducerPerformance", "--topic", reference.create("b", 4), "--num-records",
                    50000, "--record-size", 1000, "--throughput", -1)
    equal((re.findall(r"(\d+) records sent", out)[-1], sum(reference.ends("b"))), ("50000", 50000),
          "the sent and the stored records")


def test_concurrent_producers_get_dense_offsets(t):
    reference = start(t)[1]
    reference.create("a")
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        shares = list(pool.map(lambda i: reference.write(
            "a", numbered(2000, 2000 * i), batch_num_messages=7, enable_idempotence=i > 1),
            range(4)))
    for offsets in ([r.offset for r in share] for share in shares):
        equal(offsets, sorted(offsets), "the order of one producer")
    written = sorted(sum(shares, []), key=lambda r: r.offset)
    equal([r.offset for r in written], list(range(8000)), "the acknowledged offsets")
    equal(reference.read("a", 8000), written, "the records")


def test_a_request_has_many_partitions(t):
    c, reference = start(t)
    records = numbered(4900, partitions=49)
    equal(Franz(c).write(reference.create("a", 50), records[:2450])
          + KafkaJS(c).write("a", records[2450:]), records, "the acknowledgements")
    equal(reference.ends("a"), [100] * 49 + [0], "the ends")
    equal_records(KafkaPython(c).read("a", 4900), records, "the records")


def test_only_producers_create_topics(t):
    c, reference = start(t)
    consumer = reference.module.Consumer(reference.options(group_id="unused"))
    equal((consumer.list_topics("a", LIMIT_S).topics["a"].error.name(), reference.partitions("a")),
          ("UNKNOWN_TOPIC_OR_PART", []), "the topic after the request of a consumer")
    KafkaPython(c).write("a", numbered(5))
    equal(reference.read("a", 5), numbered(5), "the records")


def test_records_without_acknowledgement_arrive(t):
    c, reference = start(t)
    records = numbered(2000, size=100)
    KafkaPython(c).write(reference.create("a"), records, acks=0, enable_idempotence=False)
    equal(reference.read("a", 2000), records, "the records")


def test_consumers_seek_by_time_and_by_offset(t):
    c, reference = start(t)
    reference.create("a")
    written = [r for base, codec in ((0, None), (100, "zstd")) for r in reference.write(
        "a", [Record(None, bytes(200), (), PAST + base + ms) for ms in (10, 20, 20, 50, 30, 60)],
        codec, linger_ms=200)]
    consumer, place = reference.consumer("a"), reference.module.TopicPartition
    equal([consumer.offsets_for_times([place("a", 0, PAST + ms)], LIMIT_S)[0].offset
           for ms in (0, 20, 25, 55, 61, 125, 160, 161)],
          [0, 1, 3, 5, 6, 9, 11, reference.module.OFFSET_END], "the offsets of times")
    equal([consumed(c, "a", "-o", start, "-f", "%o ") for start in (f"s@{PAST + 125}", -2)],
          ["9 10 11 ", "10 11 "], "the offsets of kcat")
    equal(reference.read("a", 4, start=8), written[8:], "from the middle of a batch")
    equal(reference.refusal(lambda: reference.read("a", 1, start=13, auto_offset_reset="error")),
          "_AUTO_OFFSET_RESET", "after the end")
    equal(reference.read("a", 12, start=13, auto_offset_reset="earliest"), written, "after a reset")


def test_a_fetch_below_the_size_of_a_batch_advances(t):
    c, reference = start(t)
    written = reference.write(reference.create("a", 3), numbered(12, size=100_000, partitions=3))
    got = KafkaPython(c).read("a", 12, fetch_max_bytes=1000, max_partition_fetch_bytes=1000)
    equal_records(got, written, "the records")


def test_an_idle_consumer_waits_in_one_fetch(t):
    reference, counts = start(t)[1], []

    def count(text):
        counts.append(sum(b["req"]["Fetch"] for b in json.loads(text)["brokers"].values()))

    consumer = reference.consumer(reference.create("a"), fetch_wait_max_ms=290_000, stats_cb=count,
                                  socket_timeout_ms=300_000, statistics_interval_ms=200)
    wait(lambda: not reference.poll(consumer) and sum(map(bool, counts)) > 10, 20, "the statistics")
    check(counts[-1] < 5, f"{counts[-1]} fetches of an empty topic")
    equal(reference.write("a", numbered(1)), reference.take(consumer, 1), "the record")


def test_clients_report_what_is_refused(t):
    reference = start(t)[1]
    reference.create("a")
    one_batch = {"message_max_bytes": 20_000_000, "batch_size": 9_000_000, "linger_ms": 60_000,
                 "batch_num_messages": 300_000, "queue_buffering_max_messages": 300_000}
    for what, records in (("a large key", [Record(random.randbytes(100_000), b"v")]),
                          ("a value that expands", [Record(None, bytes(11_000_000))]),
                          ("many records", [Record(None, b"")] * 270_000)):
        equal(reference.refusal(lambda r=records: reference.write("a", r, "zstd", **one_batch)),
              "MSG_SIZE_TOO_LARGE", what)
    producer = reference.producer(**one_batch)
    huge, large = ([Record(b"k", random.randbytes(n), offset=0)] for n in (8_000_000, 1_048_000))
    equal(reference.refusal(lambda: reference.write("a", huge, producer=producer)),
          "MSG_SIZE_TOO_LARGE", "a huge value")
    equal((reference.write("a", large, producer=producer), reference.read("a", 1)), (large, large),
          "the next record")
    equal([reference.refusal(lambda n=name: reference.create(n)) for name in ("x" * 249, "a/b")],
          ["TOPIC_EXCEPTION"] * 2, "the names")
