"""Tests Kafka Connect, Kafka Streams and MirrorMaker 2 against three members."""

import collections
import json
import pathlib
import re
import time
import urllib.request

import pytest

import clients
from drivers import background, equal_records, finish, properties, start, text_of
from harness import Loss, becomes, equal, free_port, sound, wait
from importing import source_of, transact
from kafka_clusters import ODD, bootstrap, connect, lines
from kafka_groups import Group
from kafka_messages import call
from kafka_wire import LATEST, Connection, Record, numbered

pytestmark = pytest.mark.timeout(900)  # the first test of a program installs it
RECIPE = clients.HERE.parents[1] / "docs/examples/mirror-maker.properties"


def restart_members(c):
    for node in c.nodes:
        node.kill()
    c.start().ready()


def committed(c, group):
    """Returns the sum of its offsets. librdkafka's admin client may time out after restarts."""
    return sum(found[0] for found in Group(connect(c), group).fetch()[1].values())


def is_undecided(c, topic):
    """Returns true if the first partition has records of an open transaction."""
    k, places = connect(c), [{"name": topic, "partitions": [{"timestamp": LATEST}]}]
    end, stable = (call(k, "ListOffsets", 2, isolation_level=level, topics=places)
                   .topics[0].partitions[0].offset for level in (0, 1))
    return 0 <= stable < end


def put(url, settings):
    request = urllib.request.Request(url, json.dumps(settings).encode(),
                                     {"Content-Type": "application/json"}, method="PUT")
    return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30)


@pytest.mark.parametrize("mode", ["Standalone", "Distributed"])
def test_connect_copies_a_file_through_restarts(t, mode):
    c = start(t)[0]
    rest = f"http://127.0.0.1:{free_port()}"
    converter = "org.apache.kafka.connect.json.JsonConverter"
    connectors = {"source": {"connector.class": "FileStreamSource", "file": "in", "topic": "a"},
                  "sink": {"connector.class": "FileStreamSink", "file": "out", "topics": "a"}}
    storage = ({"offset_storage_file_filename": "offsets"} if mode == "Standalone" else
               {f"{kind}_storage_topic": kind for kind in ("config", "offset", "status")})
    files = [properties(
        t, "worker", bootstrap_servers=bootstrap(c), listeners=rest, key_converter=converter,
        value_converter=converter, group_id="workers", offset_flush_interval_ms=1000,
        plugin_discovery="service_load", consumer_session_timeout_ms=6000, **storage)]
    if mode == "Standalone":
        files += [properties(t, name, name=name, **s) for name, s in connectors.items()]
    copy = pathlib.Path(t.dir, "out")

    def check_copy(first):
        with open(f"{t.dir}/in", "a") as file:
            file.write(lines(100, first))
        wait(lambda: lines(1, first + 99) in copy.read_text(), 60, "the last line", 0.1, Loss)
        # A worker without a coordinator restarts its tasks, which may repeat lines.
        got = copy.read_text().splitlines()
        equal(list(dict.fromkeys(got)), lines(first + 100).splitlines(), "the copy")
        wait(lambda: committed(c, "connect-sink") == connect(c).offset("a")[1], 20, "the commit")
        return got

    worker = background(t, "connect", *clients.connect(f"cli.Connect{mode}"), *files)
    for name, settings in connectors.items() if mode == "Distributed" else ():
        wait(lambda: put(f"{rest}/connectors/{name}/config", settings), 60, "the worker", 0.5)
    check_copy(0)
    restart_members(c)
    check_copy(100)
    finish(worker)
    before = copy.read_text().splitlines()
    restart_members(c)
    background(t, "connect", *worker.args)
    equal(check_copy(200)[len(before):], lines(100, 200).splitlines(), "the lines of a new worker")


def word_count(c, state, *settings):
    return background(c.test, "streams", *clients.java(clients.HERE / "WordCount.java"),
                      f"bootstrap.servers={bootstrap(c)}", "application.id=words",
                      f"state.dir={state}", "commit.interval.ms=500", "session.timeout.ms=6000",
                      *settings)


def test_streams_counts_through_restarts_and_restores_its_state(t):
    c, reference = start(t)
    reference.create("lines", 2)
    consumer = reference.consumer(reference.create("counts", 2))
    counts, wanted = {}, collections.Counter()

    def newest():
        counts.update({r.key: int(r.value) for r in reference.poll(consumer, 100)})
        return counts

    def check_counts():
        text = [b"w%d w%d all" % (i % 7, i % 3) for i in range(100)]
        reference.write("lines", [Record(None, v, partition=i % 2) for i, v in enumerate(text)])
        wanted.update(b" ".join(text).split())
        becomes(newest, wanted, 40, "the counts")
        # Records that are not committed would count again after a restart.
        becomes(lambda: committed(c, "words"), wanted[b"all"] * 4, 20, "the commits")

    process = word_count(c, "first")
    check_counts()
    restart_members(c)
    check_counts()
    finish(process)
    changelog = next(name for name in connect(c).topics() if name.endswith("-changelog"))
    equal(connect(c).set(changelog, max_compaction_lag_ms=1), 0, "the change of the changelog")
    becomes(lambda: sum(len(connect(c).read(changelog, 0, p)) for p in (0, 1)), len(wanted), 20,
            "the records of the compacted changelog")
    restart_members(c)
    word_count(c, "second")
    check_counts()


def kill_leader(c):
    (leader := c.leader()).kill()
    leader.start()
    c.ready()


def test_streams_counts_exactly_once_through_kills_of_itself_and_the_members(t):
    """Without a cache, each word has an output. So its counts must be 1, 2, 3 and so on."""
    c, reference = start(t)
    reference.create("lines", 2)
    consumer = reference.consumer(reference.create("counts", 2), isolation_level="read_committed")
    counts, wanted, processes = collections.Counter(), collections.Counter(), []

    def newest():
        for r in reference.poll(consumer, 1000):
            counts[r.key] += 1
            sound(int(r.value) == counts[r.key], f"output {counts[r.key]} of its word is {r}")
        return counts

    def has_undecided_output():
        text = [b"w%d w%d all" % (i % 7, i % 3) for i in range(10)]
        reference.write("lines", [Record(None, v, partition=i % 2) for i, v in enumerate(text)],
                        enable_idempotence=True)
        wanted.update(b" ".join(text).split())
        return is_undecided(c, "counts")

    def restart_streams(state):
        for process in processes:
            process.kill()
            process.wait()
        processes.append(word_count(c, state, "processing.guarantee=exactly_once_v2",
                                    "statestore.cache.max.bytes=0", "commit.interval.ms=2000"))

    restart_streams("first")
    for fault in (lambda: kill_leader(c), lambda: restart_streams("first"),
                  lambda: restart_members(c), lambda: restart_streams("second")):
        wait(has_undecided_output, 90, "an open transaction", 0.3)
        fault()
        becomes(newest, wanted, 90, "the counts")
        changelog = next(name for name in connect(c).topics() if name.endswith("-changelog"))
        equal(connect(c).set(changelog, max_compaction_lag_ms=1), 0, "the change of the changelog")
    becomes(lambda: committed(c, "words") >= wanted[b"all"] * 4, True, 20, "the commits")


def test_a_source_of_connect_writes_each_line_once_through_kills(t):
    c, reference = start(t)
    consumer = reference.consumer(reference.create("a"), isolation_level="read_committed")
    rest, source, got = f"http://127.0.0.1:{free_port()}", pathlib.Path(t.dir, "in"), []
    converter = "org.apache.kafka.connect.storage.StringConverter"
    command = *clients.connect("cli.ConnectDistributed"), properties(
        t, "worker", bootstrap_servers=bootstrap(c), listeners=rest, key_converter=converter,
        value_converter=converter, group_id="workers", plugin_discovery="service_load",
        exactly_once_source_support="enabled", scheduled_rebalance_max_delay_ms=0,
        **{f"{kind}_storage_topic": kind for kind in ("config", "offset", "status")})

    def copy():
        got.extend(reference.poll(consumer, 1000))
        return text_of(got)

    def has_undecided_output():
        with open(source, "a") as file:
            file.write(lines(10, len(source.read_text().splitlines())))
        return is_undecided(c, "a")

    def restart_worker():
        worker.kill()
        worker.wait()
        background(t, "connect", *command)

    worker = background(t, "connect", *command)
    wait(lambda: put(f"{rest}/connectors/source/config", {
        "connector.class": "FileStreamSource", "file": "in", "topic": "a",
        "exactly.once.support": "required", "transaction.boundary": "interval",
        "transaction.boundary.interval.ms": 3000}), 120, "the worker", 0.5)
    for fault in (lambda: kill_leader(c), lambda: restart_members(c), restart_worker):
        wait(has_undecided_output, 90, "an open transaction", 0.3)
        fault()
        becomes(copy, source.read_text(), 120, "the committed lines")


def test_mirror_maker_copies_topics_and_translates_positions(t):
    (c, new), old = start(t), source_of(t, "kafka")
    place = old.module.TopicPartition
    # Kafka may refuse the first batch of a new topic, which only idempotence keeps in order.
    plain = old.write(old.create("plain", 2, retention_ms=10**13),
                      numbered(2000, partitions=2) + ODD, enable_idempotence=True)
    for cut in old.admin.delete_records([place("plain", 0, 100)]).values():
        cut.result()
    plain = [r._replace(offset=r.offset - 100 * (r.partition == 0)) for r in plain
             if r.partition or r.offset >= 100]
    old.create("keyed", cleanup_policy="compact", segment_ms=100, min_cleanable_dirty_ratio=0.01)
    now_ms = int(time.time() * 1000)
    kept = old.write("keyed", [Record(b"k%d" % (i % 5), b"%d" % i, (), now_ms) for i in range(50)]
                     + [Record(b"k0", None, (), now_ms)])[-5:]
    kept += old.write("keyed", [Record(b"last", b"begins a segment", (), now_ms + 1000)])
    becomes(lambda: old.read("keyed", 6), kept, 30, "the records after Kafka's compaction")
    transact(old, old.create("txns"), (numbered(3, 100), "abort"), (numbered(4), "commit"))

    def commit(group, keyed, *offsets):
        consumer = old.module.Consumer(old.options(group_id=group))
        consumer.commit(offsets=[place("keyed", 0, keyed), *(
            place("plain", p, n) for p, n in enumerate(offsets))], asynchronous=False)
        consumer.close()

    commit("done", 52, 1000 + len(ODD), 1000)
    commit("lagging", 48, 600, 990)
    commit("connect-sink", 52, 1000 + len(ODD), 1000)
    recipe = RECIPE.read_text()
    for name, client in (("kafka", old), ("replog", new)):
        recipe, n = re.subn(rf"(?<=\n{name}.bootstrap.servers = ).*", bootstrap(client.c), recipe)
        equal(n, 1, f"the addresses of {name} in the recipe")
    pathlib.Path(t.dir, RECIPE.name).write_text(
        recipe + "sync.topic.configs.interval.seconds=5\nrefresh.topics.interval.seconds=5\n")
    mirror = background(t, "mirror", *clients.connect("mirror.MirrorMaker"), RECIPE.name)
    becomes(lambda: [connect(c).offset(topic)[1] for topic in ("keyed", "plain", "txns")],
            [6, 900 + len(ODD), 4], 60, "the ends of the copies")
    equal_records(new.read("plain", len(plain)), plain, "the plain topic")
    equal(new.read("keyed", 6), [r._replace(offset=i) for i, r in enumerate(kept)], "without gaps")
    equal((connect(c).settings("plain")[1]["retention.ms"],
           connect(c).settings("keyed")[1]["cleanup.policy"]), (str(10**13), "compact"),
          "the settings")
    equal([r.value for r in new.read("txns", 4)], [r.value for r in numbered(4)], "only commits")
    for group in ("done", "connect-sink"):
        becomes(lambda: new.committed(group), [6, 900 + len(ODD), 1000], 30, f"the group {group}")
    # A group with lag gets an earlier position, or none at all for a partition.
    wait(lambda: Group(connect(c), "lagging").offsets(), 30, "a position of a group with lag")
    got, exact = Group(connect(c), "lagging").offsets(), {"keyed": 2, "plain": 500, "plain#1": 990}
    sound(all(got[log] <= exact[log] for log in got), f"the positions {got} skip no record")

    old.write("plain", numbered(20, 2000, partitions=2))
    commit("lagging", 52, 1010 + len(ODD), 1010)
    becomes(lambda: new.committed("lagging"), [6, 910 + len(ODD), 1010], 30, "after catching up")
    equal(Connection(old.c.nodes[0].kafka_port).set("plain", retention_ms=10**14), 0, "a change")
    becomes(lambda: connect(c).settings("plain"), (0, {"retention.ms": str(10**14)}), 30,
            "the changed setting")
    finish(mirror)
    written = new.write("plain", numbered(2, 3000, partitions=2))
    equal_records(new.read("plain", 2, group="lagging"), written, "the records after the move")
